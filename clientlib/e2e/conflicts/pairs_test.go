package conflicts

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/engine/redis/redistest"
	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// pairsAtATime is the number of pairs without a bulk load that run concurrently.
const pairsAtATime = 8

// clusters are shared by all pairs. The second receives the duplications.
type clusters struct {
	here, there     *fixture.World
	port, portThere string
	admin           admin.Admin
}

func startClusters(t *testing.T) *clusters {
	backups := fmt.Sprintf("[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", t.TempDir())
	start := func() (*fixture.World, string) {
		w := fixture.Start(t, onebox.Options{
			Steady: true, Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}},
			MetaExtra: backups, ReplicaExtra: "[backup]\narchive_interval = \"1s\"\n" + backups,
		})
		ports, err := w.Cluster.Redis()
		testenv.Must(t, err)
		return w, ports[0]
	}
	c := &clusters{}
	c.here, c.port = start()
	c.there, c.portThere = start()
	c.admin = admin.New(c.here.Cluster.Connect())
	// A table has one duplication for each cluster name.
	c.here.Script(t, "name the target", fmt.Sprintf("pegasus-shell add_cluster first 2 %s --own_id 1; pegasus-shell add_cluster second 3 %[1]s", c.there.Cluster.Metas()[0]))
	return c
}

// pair is a table with a writer, on which two operations overlap.
type pair struct {
	*testing.T
	*clusters
	writer   writer
	original string // the table's first name
	id       int32  // and its ID before the operations
	copies   int

	// The backup that restores read, the table's name in it, and its content.
	sourceBackup int64
	source       string
	sourceSpan   span

	// The expected effects of the operations.
	dropped bool
	loaded  int
	targets []string
}

func newPair(t *testing.T, c *clusters, name string) *pair {
	p := &pair{T: t, clusters: c, original: name}
	p.rename(name)
	p.run("create %s -p 2 -r 1", name)
	p.id = p.info().AppID
	p.writer.start(t, c.port)
	testenv.Eventually(t, "the first writes", func() bool { return p.writer.done.Load() >= coldKeys })
	return p
}

func (p *pair) name() string       { return *p.writer.table.Load() }
func (p *pair) rename(name string) { p.writer.table.Store(&name) }

func (p *pair) freshName() string {
	p.copies++
	return fmt.Sprint(p.original, "_copy", p.copies)
}

func (p *pair) shell(format string, args ...any) *command {
	return startShell(p.T, p.here, fmt.Sprintf(format, args...))
}

func (p *pair) run(format string, args ...any) {
	p.Helper()
	p.shell(format, args...).succeeds(p.T)
}

func (p *pair) table(name string) (proto.AppInfo, bool) {
	tables, err := p.admin.ListTables(p.Context(), proto.AppAvailable, "", proto.PMTInvalid)
	testenv.Must(p.T, err)
	if at := slices.IndexFunc(tables, func(a proto.AppInfo) bool { return a.AppName == name }); at >= 0 {
		return tables[at], true
	}
	return proto.AppInfo{}, false
}

func (p *pair) info() proto.AppInfo {
	info, found := p.table(p.name())
	if !found {
		p.Fatalf("there is no table %s", p.name())
	}
	return info
}

// read returns the content of a table in the first cluster, once it serves.
func (p *pair) read(table string) (records map[string]string, loaded int) {
	conn := redistest.Dial(p.T, p.port)
	testenv.Succeeds(p.T, "a scan of "+table, func() (err error) {
		records, loaded, err = read(conn, table)
		return err
	})
	return records, loaded
}

// checkCopy checks that a restored table is one state of the original, and drops it. Its settings
// are cleared first, since its content must not depend on them.
func (p *pair) checkCopy(table string, want span) {
	p.Helper()
	testenv.Must(p.T, p.admin.ClearEnvs(p.Context(), table, "replica"))
	if records, _ := p.read(table); !want.matches(records) {
		p.Errorf("table %s is not the state after %d to %d writes: %v", table, want.least, want.most, records)
	}
	testenv.Must(p.T, p.admin.DropTable(p.Context(), table, 1))
}

// checkTable stops the writer, and compares the table and its duplicates with the writes.
func (p *pair) checkTable() {
	if p.dropped {
		if _, found := p.table(p.name()); found {
			p.Error("the dropped table exists")
		}
		return
	}
	p.writer.advance(p.T)
	p.writer.stop()
	want := p.writer.since(p.writer.done.Load())
	if records, loaded := p.read(p.name()); !want.matches(records) || loaded != p.loaded {
		p.Errorf("after %d writes and %d loaded records, the table has %d loaded records and %v", want.least, p.loaded, loaded, records)
	}
	p.awaitTargets()
	testenv.Must(p.T, p.admin.DropTable(p.Context(), p.name(), 1))
}

// awaitTargets waits until the duplicates equal the table, whose writer has stopped.
func (p *pair) awaitTargets() {
	want := p.writer.since(p.writer.done.Load())
	conn := redistest.Dial(p.T, p.portThere)
	for _, target := range p.targets {
		testenv.Converges(p.T, "the duplicate to have the same records", func() error {
			records, loaded, err := read(conn, target)
			if err == nil && (!want.matches(records) || loaded != p.loaded) {
				err = fmt.Errorf("after %d writes, table %s has %d loaded records and %v", want.least, target, loaded, records)
			}
			return err
		})
	}
}

// obstacles has the command that a refusal or a wait names for a running operation.
var obstacles = map[conflict.Operation]string{
	conflict.Backup: "_job ", conflict.Restore: "_job ", conflict.BulkLoad: "job ", conflict.Split: "`restart_split",
	conflict.Merge: "`app ", conflict.LayoutChange: "`app ", conflict.Duplication: "`remove_dup ",
}

func (p *pair) overlap(first, second conflict.Operation) {
	if second == conflict.Restore && first != conflict.Restore {
		p.backUpSource()
	}
	finishFirst := p.hold(first)
	verdict := conflict.Between(first, second)
	c, checkSecond := p.start(second)
	switch verdict {
	case conflict.Refused:
		if out, _, err := c.await(p.T, ""); err == nil || !strings.Contains(out, obstacles[first]) {
			p.Errorf("want a refusal with %q, got %v:\n%s", obstacles[first], err, out)
		}
		finishFirst(false)
	case conflict.Waits:
		if out, ended, err := c.await(p.T, obstacles[first]); ended {
			p.Fatalf("want a wait, but the command has ended with %v:\n%s", err, out)
		}
		finishFirst(false)
		c.succeeds(p.T)
		checkSecond()
	default:
		c.succeeds(p.T)
		if second == conflict.Duplication && first != conflict.Restore {
			p.awaitDuplicate()
		}
		// The check of an archive takes a backup, which may have to wait.
		if second != conflict.Archive {
			checkSecond()
		}
		finishFirst(verdict == conflict.Ends)
		if second == conflict.Archive {
			checkSecond()
		}
	}
	p.checkTable()
}

// awaitDuplicate waits until the second duplication has delivered a record.
func (p *pair) awaitDuplicate() {
	testenv.Eventually(p.T, "the duplication to begin", func() bool {
		conn := redistest.Dial(p.T, p.portThere) // the table may have been replaced
		defer conn.Close()
		records, _, err := read(conn, p.original+"_second")
		return err == nil && records[marker] != ""
	})
}

func TestEachOperationDuringEachOther(t *testing.T) {
	t.Parallel()
	c := startClusters(t)
	// A cluster loads one table at a time, so the pairs with a bulk load take turns.
	loads, others := make(chan struct{}, 1), make(chan struct{}, pairsAtATime)
	var running sync.WaitGroup
	for first := range conflict.Count {
		for second := range conflict.Count {
			slots := others
			if first == conflict.BulkLoad || second == conflict.BulkLoad {
				slots = loads
			}
			name := strings.ReplaceAll(fmt.Sprintf("%v during %v", second, first), " ", "_")
			running.Go(func() {
				slots <- struct{}{}
				defer func() { <-slots }()
				t.Run(name, func(t *testing.T) { newPair(t, c, name).overlap(first, second) })
			})
		}
	}
	running.Wait()
}
