package shard

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/format/archive"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// increment is an INCR by one that has an ID, and its original reply.
type increment struct {
	id    proto.WriteID
	key   string
	reply proto.IncrResponse
}

func (w *increment) args(b []byte) []byte { return fixture.IncrArgs(w.key, "s", 1)(w.id.Append(b)) }

// caller sends a request to the primary of a partition.
type caller func(code proto.Code, g proto.GPID, hash uint64, args func([]byte) []byte) proto.Reply

// caller retries until a primary accepts the request or answers that it has expired.
func (g *group) caller() caller {
	c := g.client()
	return func(code proto.Code, p proto.GPID, hash uint64, args func([]byte) []byte) (r proto.Reply) {
		g.t.Helper()
		testenv.Eventually(g.t, "a primary answers", func() bool {
			var err error
			r, err = c.once(g.primary(p).opts.Listen, code, p, hash, args)
			return err == nil && (r.Code() == proto.ErrOK || r.Code() == proto.ErrExpired)
		})
		return r
	}
}

// newIncrement executes the first write of a client, in a table with one partition.
func newIncrement(t *testing.T, call caller, client uint64, key string) *increment {
	t.Helper()
	w := &increment{key: key, id: proto.WriteID{Client: client, Seq: 1, Issued: time.Now().UnixMicro()}}
	g, hash := fixture.PartOf(1, 1, key)
	r := call(proto.CodeIncr, g, hash, w.args)
	if r.Code() != proto.ErrOK || w.reply.DecodeResult(r.Body) != nil {
		t.Fatalf("incr %s: %v, %q", key, r.Code(), r.Body)
	}
	w.id.Repeat = true
	return w
}

// repeat sends the write again, and checks the reply and that the counter is still 1.
func (w *increment) repeat(t *testing.T, call caller, partitions int32, want proto.ErrCode) {
	t.Helper()
	g, hash := fixture.PartOf(1, partitions, w.key)
	var got proto.IncrResponse
	switch r := call(proto.CodeIncr, g, hash, w.args); {
	case r.Code() != want:
		t.Errorf("the repeat for %s got %v, want %v", w.key, r.Code(), want)
	case want != proto.ErrOK:
	case got.DecodeResult(r.Body) != nil || got.NewValue != w.reply.NewValue || got.Decree != w.reply.Decree:
		t.Errorf("the repeat for %s got %+v, the original %+v", w.key, got, w.reply)
	}
	var m proto.ReadResponse
	if err := m.DecodeResult(call(proto.CodeGet, g, hash, fixture.KeyArgs(w.key, "s")).Body); err != nil || string(m.Value) != "1" {
		t.Errorf("%s is %q, %v; want 1", w.key, m.Value, err)
	}
}

// handOver makes a secondary the primary of a partition.
func (g *group) handOver(p proto.GPID, to *groupNode) {
	g.t.Helper()
	testenv.Eventually(g.t, "the primary hands over", func() bool {
		return fixture.Get(g.meta, func() bool {
			c := g.meta.Parts[p]
			if c.Primary != to.id {
				g.meta.Group.Sessions[c.Primary].Send(proto.PeerProposal, &proto.Proposal{
					App: g.meta.Apps[p.App], Config: c, Type: proto.CTUpgradeToPrimary, Node: to.id, Settings: g.meta.Group.Settings[p.App],
				})
			}
			return c.Primary == to.id
		})
	})
}

// addClients makes the receipt table of a replica too large to be saved or loaded in one turn.
func addClients(n *Node) {
	onPartition(n, part0, func(p *partition) any {
		for client := range uint64(5000) {
			p.receipts.Table.NoteLocal("", &proto.WriteID{Client: 1000 + client, Seq: 1}, nil)
		}
		return nil
	})
}

func receiptFiles(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, datadir.ReplicasDir, "*", "rdb", datadir.ReceiptsFile))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestReceiptsSurviveAChangeOfPrimaryAndAMove(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, noFailover, func(o *Options) {
		o.DataDirs = append(o.DataDirs, datadir.Spec{Tag: "other", Path: t.TempDir()})
		o.LogDir = o.DataDirs[0].Path
	})
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	call := g.caller()
	w := newIncrement(t, call, 1, "n")
	first := g.primary(part0)
	g.handOver(part0, g.secondary(part0))
	w.repeat(t, call, 1, proto.ErrOK)

	g.full(1, 1, 2)
	tag := func() string { return onPartition(first.node, part0, func(p *partition) string { return p.dir.Tag }) }
	from, to := tag(), "other"
	if from == to {
		to = "disk1"
	}
	if code, hint := first.migrate(from, to); code != proto.ErrOK {
		t.Fatal(code, hint)
	}
	testenv.Eventually(t, "the replica has moved", func() bool { return tag() == to })
	g.handOver(part0, first)
	w.repeat(t, call, 1, proto.ErrOK)
}

// Each server has its own key, so the snapshot is encrypted anew on its way.
func TestReceiptsSurviveACopyByCheckpoint(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1}, smallLog, noFailover, func(o *Options) { o.Encrypt = true })
	g.meta.GroupTable(1, 1, 2)
	g.meta.With(func() { g.meta.Group.Settings[1] = proto.TableSettings{AppID: 1, MinReplicas: 1} })
	g.full(1, 1, 1)
	call := g.caller()
	w := newIncrement(t, call, 1, "n")
	addClients(g.primary(part0).node)
	g.outgrow(2 << 20)
	learner := g.add(1)
	g.full(1, 1, 2)
	if learner.stat(installs) == 0 {
		t.Fatal("the learner has installed no checkpoint")
	}
	g.handOver(part0, learner)
	w.repeat(t, call, 1, proto.ErrOK)
	newIncrement(t, call, 2, "later") // the horizon has not been raised

	onPartition(learner.node, part0, func(p *partition) any { p.receipts.fileTicks = min(p.receipts.fileTicks, 1); return nil })
	testenv.Eventually(t, "the snapshot is removed", func() bool { return len(receiptFiles(t, learner.dir)) == 0 })
}

func TestReceiptsSurviveASplitOnEveryMember(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{2, 1}, noFailover)
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	call := g.caller()
	halves := map[proto.GPID]*increment{}
	for i := 1; len(halves) < 2; i++ {
		key := fmt.Sprint("n", i)
		if half, _ := fixture.PartOf(1, 2, key); halves[half] == nil {
			halves[half] = newIncrement(t, call, uint64(i), key)
		}
	}
	addClients(g.primary(part0).node)
	g.split()
	for half, w := range halves {
		w.repeat(t, call, 2, proto.ErrOK)
		g.handOver(half, g.secondary(half))
		w.repeat(t, call, 2, proto.ErrOK)
	}
}

// split splits table 1, which has one partition.
func (g *group) split() {
	g.t.Helper()
	g.meta.With(func() {
		app, c := g.meta.Apps[1], g.meta.Parts[part0]
		app.PartitionCount, app.InitPartitionCount, c.Partitions = 2, 1, 1
		g.meta.Apps[1], g.meta.Parts[part0] = app, c
		for s := range g.meta.GreetedSessions {
			s.Send(proto.PeerAssign, &proto.Assignments{Revision: 1, Partitions: []proto.PartitionConfig{c}})
			s.Send(proto.PeerAssign, &proto.Assignments{Revision: 1, Apps: []proto.AppInfo{app}})
		}
	})
	testenv.Eventually(g.t, "the child is registered", func() bool {
		return fixture.Get(g.meta, func() bool {
			c := g.meta.Parts[part0]
			if c.Partitions == 1 {
				g.meta.Group.Sessions[c.Primary].Send(proto.PeerProposal, &proto.Proposal{
					App: g.meta.Apps[1], Config: c, Type: proto.CTRegisterChild, Node: c.Primary, Settings: g.meta.Group.Settings[1],
				})
			}
			return c.Partitions == 2
		})
	})
	g.full(1, 2, 2)
}

func TestReceiptsSurviveRestartsAndReopening(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	c.Table(2, 1, nil)
	c.Dial().Put(2, 1, "without", "an ID", "v")
	w := newIncrement(t, c.Dial().Call, 1, "n")
	addClients(c.Node)
	for shards := 2; shards <= 3; shards++ {
		c.Stop()
		if files := receiptFiles(t, c.Dir); len(files) != 2 {
			t.Errorf("snapshots %q; want one also for table 2, whose horizon would rise without it", files)
		}
		c.startAgain(shards)
		w.repeat(t, c.Dial().Call, 1, proto.ErrOK)
	}
	c.Meta.SetStatus(1, proto.AppDropped)
	testenv.Eventually(t, "the replica is closed", func() bool {
		return onPartition(c.Node, part0, func(p *partition) bool { return p == nil })
	})
	c.Meta.SetStatus(1, proto.AppAvailable)
	c.Served(1, 1)
	w.repeat(t, c.Dial().Call, 1, proto.ErrOK)
	newIncrement(t, c.Dial().Call, 2, "later") // the horizon has not been raised
}

// startAgain starts a stopped node on other ports, and waits until it serves table 1.
func (c *cluster) startAgain(shards int) {
	c.T.Helper()
	base := heldport.Take(c.T, shards+1)
	c.Opts.Listen, c.Opts.ShardPort, c.Opts.Shards = fmt.Sprint("127.0.0.1:", base), base+1, shards
	c.Start()
	c.Served(1, 1)
}

func TestRepeatExpiresWithoutAValidSnapshot(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(file string, older []byte) error{
		"missing":  func(file string, _ []byte) error { return os.Remove(file) },
		"outdated": func(file string, older []byte) error { return os.WriteFile(file, older, 0o644) },
		"damaged": func(file string, _ []byte) error {
			b, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			b[len(b)-10] ^= 1
			return os.WriteFile(file, b, 0o644)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1)
			c.Table(1, 1, nil)
			newIncrement(t, c.Dial().Call, 1, "earlier")
			c.Stop()
			file := receiptFiles(t, c.Dir)[0]
			older, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			c.startAgain(1)
			w := newIncrement(t, c.Dial().Call, 2, "n")
			c.Stop()
			if err := spoil(file, older); err != nil {
				t.Fatal(err)
			}
			c.startAgain(1)
			w.repeat(t, c.Dial().Call, 1, proto.ErrExpired)
		})
	}
}

func TestReceiptsSurviveACrashAsFarAsTheLogReaches(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	saved := newIncrement(t, c.Dial().Call, 1, "in the snapshot")
	c.Stop()

	meta, dir := c.Meta, c.Dir
	addr, kill := fixture.StartChild(t, meta, dir, 1)
	fixture.WaitServed(t, addr, 1)
	cl := fixture.DialNode(t, addr)
	// The log shows that the first write was committed; consensus has to decide the last one.
	writes := []*increment{saved, newIncrement(t, cl.Call, 2, "first"), newIncrement(t, cl.Call, 3, "last")}
	kill()

	addr, kill = fixture.StartChild(t, meta, dir, 1)
	fixture.WaitServed(t, addr, 1)
	for _, w := range writes {
		w.repeat(t, fixture.DialNode(t, addr).Call, 1, proto.ErrOK)
	}
	kill()

	// Another number of shards makes the start flush the store and drop the log.
	addr, kill = fixture.StartChild(t, meta, dir, 2)
	fixture.WaitServed(t, addr, 1)
	kill()
	addr, _ = fixture.StartChild(t, meta, dir, 2)
	fixture.WaitServed(t, addr, 1)
	writes[1].repeat(t, fixture.DialNode(t, addr).Call, 1, proto.ErrExpired)
}

func TestSavedReceiptsAreEncryptedAndTiedToTheUser(t *testing.T) {
	t.Parallel()
	const secret = "a value that a reply reveals"
	for _, encrypt := range []bool{false, true} {
		t.Run(fmt.Sprint("encrypt=", encrypt), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1, Guarded(t, access.Required), func(o *Options) { o.Encrypt = encrypt })
			c.Table(1, 1, nil)
			c.InstallACL(fixture.ACLSnapshot(t, 1))
			as := func(user string) *fixture.Client {
				cl, err := c.DialAs(user, user)
				if err != nil {
					t.Fatal(err)
				}
				return cl
			}
			cl := as("writer")
			cl.Put(1, 1, "k", "", secret)
			id := proto.WriteID{Client: 1, Seq: 1, Issued: time.Now().UnixMicro()}
			swap := func(cl *fixture.Client) proto.Reply {
				_, hash := fixture.PartOf(1, 1, "k")
				return cl.Call(proto.CodeCheckAndSet, part0, hash, func(b []byte) []byte { return fixture.CasArgs("k", "", secret, "new")(id.Append(b)) })
			}
			if r := swap(cl); !bytes.Contains(r.Body, []byte(secret)) {
				t.Fatalf("%v, %q", r.Code(), r.Body)
			}
			c.Stop()
			content, err := os.ReadFile(receiptFiles(t, c.Dir)[0])
			if err != nil || bytes.Contains(content, []byte(secret)) == encrypt {
				t.Errorf("the file has %q, %v", content, err)
			}
			c.startAgain(1)
			id.Repeat = true
			if r := swap(as("root")); bytes.Contains(r.Body, []byte(secret)) {
				t.Error("another user got the reply")
			}
			if r := swap(as("writer")); !bytes.Contains(r.Body, []byte(secret)) {
				t.Errorf("the repeat got %v, %q", r.Code(), r.Body)
			}
		})
	}
}

func TestArchivesAndRestoredTablesHaveNoReceipts(t *testing.T) {
	t.Parallel()
	root, folder := WithFolder(t)
	g := newGroup(t, []int{1}, noFailover, folder, func(o *Options) { o.Backup.ArchiveEvery = 50 * time.Millisecond })
	g.meta.GroupTable(1, 1, 1, map[string]string{"backup.archive": "folder"})
	g.full(1, 1, 1)
	call := g.caller()
	before := newIncrement(t, call, 1, "before")
	g.backUp(1, 1, 1000)
	after := newIncrement(t, call, 2, "after")
	// A repeat is replicated even if it changes nothing: its mutation has a receipt and no records.
	id := proto.WriteID{Client: 3, Seq: 1, Issued: time.Now().UnixMicro(), Repeat: true}
	_, hash := fixture.PartOf(1, 1, "k")
	if r := call(proto.CodeCheckAndSet, part0, hash, func(b []byte) []byte { return fixture.CasArgs("k", "", "absent", "v")(id.Append(b)) }); r.Code() != proto.ErrOK {
		t.Fatal(r.Code())
	}
	moment := time.UnixMicro(onPartition(g.nodes[0].node, part0, (*partition).Timestamp) + 1)
	testenv.Eventually(t, "the writes are archived", func() bool { return g.restorable(part0, 1000, moment) == nil })

	store, err := g.nodes[0].opts.Backup.Providers.Get("folder")
	if err != nil {
		t.Fatal(err)
	}
	var counts []uint32
	base := archive.Base{Decree: proto.Decree(after.reply.Decree) - 1, Time: time.UnixMicro(after.id.Issued)}
	err = archive.Replay(t.Context(), store, archive.Partition{Root: "r", GPID: part0}, base, moment, func(m *archive.Mutation) error {
		if engine.Receipts(m.Batch) != nil {
			t.Errorf("decree %d was archived with receipts", m.Decree)
		}
		n, err := engine.CheckBatch(m.Batch)
		counts = append(counts, n)
		return err
	})
	if err != nil || !slices.Equal(counts, []uint32{1, 0}) {
		t.Errorf("archived mutations with %v records, %v", counts, err)
	}
	err = filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Base(path) == datadir.ReceiptsFile {
			t.Errorf("the backup has %s", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}

	g.meta.GroupTable(2, 1, 1, restoreEnvs(1, 1, 1000, map[string]string{"restore.time": fmt.Sprint(moment.UnixMicro())}))
	g.full(2, 1, 1)
	restored := func(code proto.Code, _ proto.GPID, hash uint64, args func([]byte) []byte) proto.Reply {
		return call(code, proto.GPID{App: 2}, hash, args)
	}
	before.repeat(t, restored, 1, proto.ErrExpired)
	after.repeat(t, restored, 1, proto.ErrExpired)
}

func TestReceiptMetrics(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	call := c.Dial().Call
	w := newIncrement(t, call, 1, "n")
	w.repeat(t, call, 1, proto.ErrOK)
	w.id.Seq, w.id.Issued = 2, time.Now().Add(time.Hour).UnixMicro()
	w.repeat(t, call, 1, proto.ErrExpired)
	value := func(name string) float64 {
		_, text := c.Page("/metrics")
		v, _ := fixture.Sample(text, "pegasus_"+name+`{shard="0"}`)
		return v
	}
	testenv.Eventually(t, "the metrics show the receipt and both repeats", func() bool {
		return value("writes_expired_total") == 1 && value("writes_repeats_answered_total") == 1 &&
			value("receipts_clients") == 1 && value("receipts_bytes") > 0
	})
	c.Meta.SetStatus(1, proto.AppDropped)
	testenv.Eventually(t, "closing the replica frees its receipts", func() bool { return value("receipts_bytes") == 0 })
}
