package faults

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// remedyScenario causes problems on a cluster of its own, and follows their remedies.
type remedyScenario struct {
	name  string
	kinds []*problem.Kind
	run   func(*operator)
	// isolated scenarios run on test hosts.
	isolated bool
}

func scenarioOf(name string, run func(*operator), kinds ...*problem.Kind) remedyScenario {
	return remedyScenario{name: name, kinds: kinds, run: run}
}

var remedyScenarios = []remedyScenario{
	scenarioOf("expired certificate", remedyExpiredCertificate, problem.CertificateExpired),
	scenarioOf("hung member", remedyHungMember, problem.WritesStalled, problem.ReadsFailing),
	scenarioOf("hung and full disk", remedyHungAndFullDisk, problem.DiskStalled, problem.DiskFull),
	scenarioOf("damaged files", remedyDamagedFiles, problem.Corruption, problem.DataLost),
	scenarioOf("lost servers", remedyLostServers, problem.PartitionUnreadable, problem.PartitionUnwritable, problem.PartitionDead),
	scenarioOf("failed disks", remedyFailedDisks, problem.DiskFailed),
	scenarioOf("divergent replicas", remedyDivergentReplicas, problem.ReplicaMismatch),
	scenarioOf("lost meta majority", remedyLostMetaMajority, problem.NoMetaLeader),
	{name: "firewall", kinds: []*problem.Kind{problem.ForwardingFailing}, run: remedyFirewall, isolated: true},
}

func TestEveryCriticalProblemHasARemedyScenario(t *testing.T) {
	for _, k := range problem.Catalogue() {
		covers := func(s remedyScenario) bool { return slices.Contains(s.kinds, k) }
		if k.Severity == proto.SeverityCritical && !slices.ContainsFunc(remedyScenarios, covers) {
			t.Errorf("%s is critical, and no entry of remedyScenarios causes it", k.Name)
		}
	}
}

// Each scenario must see its problems in health with their remedies, run every command that these
// name, and end with a healthy cluster that serves all records.
func TestRemedies(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	for _, s := range remedyScenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			if s.isolated && !netlab.Isolate(t) {
				return
			}
			o := &operator{t: t}
			s.run(o)
			o.awaitHealthy()
			for _, k := range s.kinds {
				if !slices.Contains(o.seen, k) {
					t.Errorf("the scenario has not caused %s", k.Name)
				}
				for _, named := range namedCommand.FindAllStringSubmatch(k.Remedy, -1) {
					if !o.hasRun(named[1]) {
						t.Errorf("the remedy of %s names %s, which the scenario has not run", k.Name, named[0])
					}
				}
			}
		})
	}
}

var namedCommand = regexp.MustCompile("`([^`]+)`")

// operator knows a cluster through the shell, and remembers the problems and commands so far.
type operator struct {
	*world
	t        *testing.T
	shell    *testcluster.Shell
	seen     []*problem.Kind
	commands []string
}

// remedyRecords fill about 20 blocks of a store.
const remedyRecords = 500

func remedyKey(i int) []byte { return fmt.Appendf(nil, "k%03d", i) }

// start starts a cluster, by default with one meta server. Its table has one partition, with a
// replica on each server.
func (o *operator) start(options onebox.Options) {
	o.t.Helper()
	options.Metas = max(options.Metas, 1)
	options.Tables = []onebox.Table{{Name: table, Partitions: 1, Replicas: options.Replicas}}
	o.use(testcluster.Start(o.t, options))
}

// use writes the records to a new cluster.
func (o *operator) use(c *testcluster.Cluster) {
	o.t.Helper()
	o.world, o.shell = &world{Cluster: c, t: o.t, client: c.Connect()}, c.Shell()
	o.PlanFailovers(o.Names(onebox.Replica)...)
	for i := range remedyRecords {
		o.write(i)
	}
}

func (o *operator) write(i int) {
	o.t.Helper()
	testenv.Succeeds(o.t, "a write", func() error {
		tb, err := o.client.OpenTable(o.t.Context(), table)
		if err != nil {
			return err
		}
		return tb.Set(o.t.Context(), remedyKey(i), sortKey, remedyValue(i))
	})
}

// health returns the output of the command, and its lines for one kind of problem.
func (o *operator) health(k *problem.Kind) (out string, entries []string) {
	out, _ = o.shell.Try(o.t, "pegasus-shell --timeout 3s health") // it fails whenever it lists a problem
	return out, regexp.MustCompile(`(?m)^`+string(k.Severity)+` +`+k.Name+` .*$`).FindAllString(out, -1)
}

// sees waits until health prints an entry with all the texts, and its remedy.
func (o *operator) sees(k *problem.Kind, texts ...string) (entry string) {
	o.t.Helper()
	testenv.Succeeds(o.t, "health to list "+k.Name, func() error {
		out, entries := o.health(k)
		for _, entry = range entries {
			if strings.Contains(out, k.Remedy) && !slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(entry, s) }) {
				return nil
			}
		}
		return fmt.Errorf("no entry with %q and its remedy:\n%s", texts, out)
	})
	o.seen = append(o.seen, k)
	return entry
}

// seesNo waits until health prints the list, without a kind of problem.
func (o *operator) seesNo(k *problem.Kind) {
	o.t.Helper()
	testenv.Succeeds(o.t, k.Name+" to disappear", func() error {
		if out, entries := o.health(k); len(entries) > 0 || !strings.Contains(out, "[summary]") {
			return fmt.Errorf("health prints:\n%s", out)
		}
		return nil
	})
}

// awaitHealthy waits until the cluster serves every record, takes a write, and lists no problem.
func (o *operator) awaitHealthy() {
	o.t.Helper()
	o.shell.AwaitSuccess(o.t, "pegasus-shell health")
	client := o.Connect() // new connections must work too
	for i := range remedyRecords {
		testenv.Succeeds(o.t, "a read", func() error {
			tb, err := client.OpenTable(o.t.Context(), table)
			if err != nil {
				return err
			}
			got, err := tb.Get(o.t.Context(), remedyKey(i), sortKey)
			if err == nil && !slices.Equal(got, remedyValue(i)) {
				o.t.Fatalf("record %s is %q", remedyKey(i), got)
			}
			return err
		})
	}
	o.write(0)
	o.shell.AwaitSuccess(o.t, "pegasus-shell health")
}

// command returns the script for a command of a remedy, and notes it as run.
func (o *operator) command(format string, args ...any) string {
	line := fmt.Sprintf(format, args...)
	if !strings.HasPrefix(line, "pegasus-") {
		line = "pegasus-shell " + line
	}
	o.commands = append(o.commands, line)
	return line
}

// runs runs a command of a remedy, which must succeed.
func (o *operator) runs(format string, args ...any) string {
	o.t.Helper()
	return o.shell.Succeeds(o.t, o.command(format, args...))
}

// hasRun reports whether one command so far had all the words. Those in capitals are placeholders.
func (o *operator) hasRun(named string) bool {
	return slices.ContainsFunc(o.commands, func(line string) bool {
		return !slices.ContainsFunc(strings.Fields(named), func(word string) bool {
			return word != strings.ToUpper(word) && !slices.Contains(strings.Fields(line), word)
		})
	})
}

// reconfigure restarts a server with one line of its configuration replaced.
func (o *operator) reconfigure(server, key, value string) {
	o.t.Helper()
	o.Must(o.Kill(server))
	file := o.Named(server).Config()
	text, err := os.ReadFile(file)
	o.Must(err)
	o.Must(os.WriteFile(file, regexp.MustCompile(`(?m)^`+key+` = .*`).ReplaceAllLiteral(text, []byte(key+" = "+value)), 0o600))
	o.Must(o.Start(server))
}
