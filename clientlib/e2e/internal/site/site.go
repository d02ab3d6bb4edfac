// Package site runs a cluster as an operator installs it: from the files of `pegasus-onebox init`,
// on test hosts with names. A test calls netlab.Isolate, New and Deploy, and then runs commands on
// the operator's workstation or on a host. tools.go lists the commands that are stand-ins.
package site

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
)

// Cluster is the cluster's name, and the workstation's folder with the files of init.
const Cluster = "mine"

// Options describes a site. By default it has three IPv4 hosts, and requires TLS and logins.
type Options struct {
	Hosts     int
	Plain     bool   // without --secure
	Flags     string // further flags of init
	Family    netlab.Family
	ByAddress bool // hosts are named by their IP addresses
	// Meta and Replica are settings for every server of that kind, as for Host.Set.
	Meta, Replica string
	Env           []string // further variables for the servers
}

// Site is the operator's workstation and the hosts.
type Site struct {
	Options
	// Hosts are in the order of their addition. A test removes those that are gone for good.
	Hosts []*Host
	// Dir is the working directory of the workstation.
	Dir string
	// ShellFile configures the shell, and every client that connects from now on.
	ShellFile string
	Load      *Load

	t        *testing.T
	machines []*netlab.Machine // unused ones

	mu    sync.Mutex // guards named and the hosts' servers, which the tools use too
	named map[string]*Host
}

const maxMachines = 9

// New creates the hosts db1, db2 and so on, with the programs but without a configuration.
func New(t *testing.T, o Options) *Site {
	t.Helper()
	s := &Site{Options: o, Dir: t.TempDir(), t: t, named: map[string]*Host{}}
	s.machines = netlab.NewMachines(t, maxMachines, cmp.Or(o.Family, netlab.IPv4))
	s.ShellFile, s.Load = s.Path(Cluster, onebox.ShellFile), &Load{site: s}
	s.installTools()
	for range cmp.Or(o.Hosts, 3) {
		s.AddHost()
	}
	return s
}

// Deploy runs init, starts the servers, and creates the tables of the load: temp for native
// clients, and the Redis database db0.
func (s *Site) Deploy() {
	s.t.Helper()
	s.Init()
	s.Launch()
	replicas := fmt.Sprint("-r ", min(3, len(s.Hosts)))
	s.Shell("create temp -p 8", replicas)
	s.Shell("create db0 -p 4 -e redis.layout=spread", replicas)
}

// Launch follows the instructions of init, and waits for the replica servers.
func (s *Site) Launch() {
	s.t.Helper()
	var metas []string
	for _, h := range s.Hosts {
		h.Install()
		if h.Has(Meta) {
			h.Start(Meta)
			metas = append(metas, h.Address(Meta))
		}
		h.Start(Replica)
	}
	if s.Plain {
		s.Write(s.ShellFile, fmt.Sprintf("[[clusters]]\nname = %q\nmetas = [\"%s\"]\n", Cluster, strings.Join(metas, `", "`)))
	} else {
		s.Await("pegasus-shell --cluster-secret mine/cluster.secret user add admin --new-password-file mine/admin.password")
	}
	s.AwaitAlive(s.Hosts...)
}

// Init runs init for all Hosts, with the site's flags and further ones, and returns its output.
func (s *Site) Init(flags ...string) string {
	s.t.Helper()
	return s.Run("pegasus-onebox init --redis --cluster", Cluster, fmt.Sprint("--secure=", !s.Plain), s.Flags,
		strings.Join(flags, " "), strings.Join(names(s.Hosts), " "))
}

func names(hosts []*Host) (list []string) {
	for _, h := range hosts {
		list = append(list, h.Name)
	}
	return list
}

// With returns the hosts on which a server of that kind runs.
func (s *Site) With(r Role) []*Host {
	return slices.DeleteFunc(slices.Clone(s.Hosts), func(h *Host) bool { return h.PID(r) == 0 })
}

// Path returns the path of a file on the workstation.
func (s *Site) Path(elements ...string) string {
	return filepath.Join(s.Dir, filepath.Join(elements...))
}

// Read returns the contents of a file.
func (s *Site) Read(path string) string {
	s.t.Helper()
	text, err := os.ReadFile(path)
	testenv.Must(s.t, err)
	return string(text)
}

// Write replaces a file in one step, and creates its directory.
func (s *Site) Write(path, text string) {
	s.t.Helper()
	testenv.Must(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	testenv.Must(s.t, os.WriteFile(path+".new", []byte(text), 0o600))
	testenv.Must(s.t, os.Rename(path+".new", path))
}

// Try runs a bash script on the workstation, and returns its output. The words are joined by
// spaces, without quoting.
func (s *Site) Try(words ...string) (string, error) {
	return s.execute(exec.Command, s.Dir, "", strings.Join(words, " "))
}

func (s *Site) execute(command func(string, ...string) *exec.Cmd, dir, host, script string) (string, error) {
	cmd := command("bash", "-eo", "pipefail", "-c", script)
	cmd.Dir = dir
	cmd.Env = []string{
		"PATH=" + strings.Join([]string{s.Path("tools"), filepath.Join(dir, programs), s.Path("tools", "programs"), os.Getenv("PATH")}, ":"),
		"HOME=" + s.Dir, "PEGASUS_SHELL_CONFIG=" + s.ShellFile, "SITE=" + s.Dir, "SITE_HOST=" + host,
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// Run is Try for a script that must succeed.
func (s *Site) Run(words ...string) string {
	s.t.Helper()
	s.t.Log("$", strings.Join(words, " "))
	out, err := s.Try(words...)
	testenv.Must(s.t, err)
	return out
}

// Shell runs a command of pegasus-shell, which must succeed.
func (s *Site) Shell(words ...string) string {
	s.t.Helper()
	return s.Run("pegasus-shell", strings.Join(words, " "))
}

// Await repeats a script until it succeeds with an output that matches all the patterns.
func (s *Site) Await(script string, patterns ...string) (out string) {
	s.t.Helper()
	s.t.Log("$", script)
	testenv.Succeeds(s.t, script, func() (err error) {
		out, err = s.Try(script)
		for _, pattern := range patterns {
			if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
				err = fmt.Errorf("no match for %q:\n%s", pattern, out)
			}
		}
		return err
	})
	return out
}

// AwaitProblem waits until the output of health matches the patterns, whatever its exit status.
func (s *Site) AwaitProblem(patterns ...string) string {
	s.t.Helper()
	return s.Await("pegasus-shell health || true", patterns...)
}

// AwaitAlive waits until the meta leader lists the replica servers of the hosts as alive.
func (s *Site) AwaitAlive(hosts ...*Host) {
	s.t.Helper()
	var patterns []string
	for _, h := range hosts {
		patterns = append(patterns, fmt.Sprintf(`(%s|%v)\]?:34801 +ALIVE`, h.Name, h.Machine.Addresses[0]))
	}
	s.Await("pegasus-shell nodes", patterns...)
}

// Leader waits until all running meta servers are live members, and returns the leader's host.
func (s *Site) Leader() (leader *Host) {
	s.t.Helper()
	client := s.Client()
	defer client.Close()
	testenv.Succeeds(s.t, "the meta group", func() error {
		members, err := admin.New(client).MetaMembers(s.t.Context())
		leader = nil
		for _, h := range s.With(Meta) {
			i := slices.IndexFunc(members, func(m admin.MetaMember) bool { return m.Address == h.Address(Meta) })
			if i < 0 || members[i].State != "alive" {
				return fmt.Errorf("%s is not alive in %+v: %v", h.Name, members, err)
			}
			if members[i].Leader {
				leader = h
			}
		}
		if leader == nil {
			return fmt.Errorf("no running server leads: %+v", members)
		}
		return nil
	})
	return leader
}

// RestartMetas restarts the meta servers one at a time.
func (s *Site) RestartMetas() {
	s.t.Helper()
	for _, h := range s.With(Meta) {
		h.Restart(Meta)
		s.Leader()
	}
}

// Client returns a new Go client with the settings of ShellFile, or with other meta addresses.
func (s *Site) Client(metas ...string) *clientlib.Client {
	s.t.Helper()
	return s.Dial(clientlib.Options{Metas: metas})
}

// Dial is Client with further options.
func (s *Site) Dial(o clientlib.Options) *clientlib.Client {
	s.t.Helper()
	c := s.target()
	o.Timeout, o.User, o.PasswordFile = testenv.Timeout, c.User, c.PasswordFile
	if len(o.Metas) == 0 {
		o.Metas = c.Metas
	}
	if c.Authorities != "" {
		o.TLSFiles = &clientlib.TLSFiles{Authorities: c.Authorities, Certificate: c.Certificate, Key: c.Key}
	}
	client, err := clientlib.Dial(o)
	testenv.Must(s.t, err)
	s.t.Cleanup(func() { _ = client.Close() }) // always nil
	return client
}

// Verify ends a procedure. It restarts the meta leader and drains a server under load, waits for
// health to pass, and checks the load's writes through every port of the running servers.
func (s *Site) Verify() {
	s.t.Helper()
	s.Load.Start()
	s.Leader().Restart(Meta)
	s.Leader()
	servers := s.With(Replica)
	s.AwaitAlive(servers...)
	drained := servers[len(servers)-1].Address(Replica)
	s.Shell("drain --yes --wait", drained)
	s.Shell("return_node", drained)
	s.Shell("rebalance --yes --wait") // gives every native port some partitions
	s.Await("pegasus-shell health")
	s.Load.Stop()
	s.Load.verify()
}
