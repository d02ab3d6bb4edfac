// Package keymoves tests that Redis keys stay whole when they move or expire: every type and size
// class, in every layout, through every tool and background task, under concurrent writes. It has
// no code besides the tests, and uses only the shell, the admin API and the Redis port.
package keymoves

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// move leaves the keys of a world in w.table, which may be another table than before.
type move struct {
	name string
	run  func(*world)
}

var moves = []move{
	{"duplication", switchOver},
	{"default_ttl", defaultTTL},
	{"copy_data", copying(copyData)},
	{"export", copying(exportAndImport)},
	{"rdb_file", copying(throughRDBFile)},
	{"live_redis", throughLiveRedis},
	{"dump", copying(dumpAndRestore)},
	{"backup", backUpAndRestore},
	{"split", split},
	{"merge", merge},
	{"set_layout", changeLayout},
	{"flush", flush},
}

// sideBySide is the number of scenarios that run at a time. They mostly wait for jobs.
const sideBySide = 5

// TestKeysStayWhole runs each move on a new table of each layout. `make faults` repeats that with
// more seeds and keys of ten times the size, and sends the same keys through all moves in turn.
func TestKeysStayWhole(t *testing.T) {
	testenv.Program(t, "redis-server")
	near, nearCluster := startSite(t, "near")
	far, farCluster := startSite(t, "far")
	near.shell.Succeeds(t, "pegasus-shell add_cluster far 2 --own_id 1 "+farCluster.Metas()[0])
	far.shell.Succeeds(t, "pegasus-shell add_cluster near 1 --own_id 2 "+nearCluster.Metas()[0])

	var running sync.WaitGroup
	defer running.Wait()
	turns, seeds := make(chan struct{}, sideBySide), testenv.Rand(t)
	scenario := func(name, layout string, scale int, moves ...move) {
		random := rand.New(rand.NewPCG(seeds.Uint64(), 0))
		turns <- struct{}{}
		running.Go(func() {
			defer func() { <-turns }()
			t.Run(name+"/"+layout, func(t *testing.T) {
				w := &world{T: t, random: random, sites: [2]*site{near, far}, socket: redistest.Start(t)}
				w.table, w.redis = near.create(t, layout), dial(t, "unix", w.socket)
				w.keys = w.addKeys(w.table, scale, func(*key) bool { return true })
				for _, m := range moves {
					t.Logf("%s of %s, layout %s", m.name, w.table.name, w.table.layout)
					m.run(w)
					w.settle()
				}
			})
		})
	}
	eachMove := func(suffix string, scale int) {
		for _, m := range moves {
			for _, layout := range layouts {
				scenario(m.name+suffix, layout, scale, m)
			}
		}
	}
	// A split leaves stale records in both halves, which a later duplication must not send.
	scenario("split-duplication", "none", 1, move{"split", split}, move{"split", split}, move{"duplication", switchOver})
	eachMove("", 1)
	if os.Getenv("PEGASUS_FAULTS_SECONDS") == "" {
		return
	}
	eachMove("-large", 10)
	for round := range 3 {
		for _, layout := range layouts {
			chain := slices.Clone(moves)
			seeds.Shuffle(len(chain), func(i, j int) { chain[i], chain[j] = chain[j], chain[i] })
			scenario(fmt.Sprint("chain-", round), layout, 1, chain...)
		}
	}
}

// underWrites runs a move that clients must not notice.
func (w *world) underWrites(run func()) {
	busy, _ := halves(w.random, lasting(w.keys))
	defer w.write(w.table, busy)()
	run()
}

func (w *world) setLayout(layout string) {
	w.table.run(w.T, "set_layout TABLE "+layout+" --yes")
	w.table.layout = layout
}

// changeLayout goes on by each distance in layouts, so that the scenarios cover every pair.
func changeLayout(w *world) {
	w.allowLayoutChange()
	for distance := 1; distance < len(layouts); distance++ {
		if distance > 1 {
			w.verify(w.table)
		}
		w.underWrites(func() { w.setLayout(layouts[(slices.Index(layouts, w.table.layout)+distance)%len(layouts)]) })
	}
}

func split(w *world) {
	if w.table.layout == "single" {
		w.allowLayoutChange()
	}
	w.underWrites(func() {
		if w.table.layout == "single" {
			w.table.shell.Fails(w.T, "pegasus-shell split "+w.table.name+" --yes", "single")
			w.setLayout("none")
		}
		w.table.run(w.T, "split TABLE --wait --yes")
	})
}

func merge(w *world) {
	config, err := w.table.client.QueryConfig(w.Context(), w.table.name)
	w.must(err)
	if config.PartitionCount == 1 {
		split(w)
	}
	w.underWrites(func() { w.table.run(w.T, "merge TABLE --yes") })
}

// writeWithHistory changes keys while they are copied. A copy must be one of their states.
func (w *world) writeWithHistory(keys []*key) (stop func()) {
	for _, k := range keys {
		k.history = map[uint64]bool{w.read(w.redis, k).digest(): true}
	}
	return w.write(w.table, keys)
}

func backUpAndRestore(w *world) {
	busy, _ := halves(w.random, lasting(w.keys))
	stop := w.writeWithHistory(busy)
	w.table.run(w.T, "backup --table TABLE --provider local --wait")
	stop()
	name := newTableName()
	w.table.run(w.T, "restore --table TABLE --provider local --wait -n "+name)
	w.table = w.table.open(w.T, name, w.table.layout)
}

// copying returns a move into a table of a random layout that is in use. Some keys change in the
// source meanwhile. Of the others, half replace keys of the target while a client reads them, and
// some of the rest are written in the target too.
func copying(run func(w *world, from, to *table)) func(*world) {
	return func(w *world) {
		from, to := w.table, w.table.create(w.T, layouts[w.random.IntN(len(layouts))])
		w.Logf("into %s, layout %s", to.name, to.layout)
		busy, quiet := halves(w.random, lasting(w.keys))
		present := slices.DeleteFunc(quiet, func(k *key) bool { return w.read(w.redis, k).absent() })
		replaced, others := halves(w.random, present)
		contested, _ := halves(w.random, others)
		for _, k := range contested {
			k.loose = true
		}
		own := w.addKeys(to, 1, func(k *key) bool { return k.class.name == "tagged" })
		for _, stop := range []func(){w.watchReplacement(to, replaced), w.writeWithHistory(busy), w.write(to, slices.Concat(own, contested))} {
			defer stop()
		}
		run(w, from, to)
		w.table, w.keys = to, append(w.keys, own...)
	}
}

// watchReplacement stores decoys of keys in a table, and reads them until stop is called. Each read
// must find the whole decoy or the whole key.
func (w *world) watchReplacement(tb *table, keys []*key) (stop func()) {
	var before, after []state
	for _, k := range keys {
		tb.store(w.T, k.decoy().fill())
		before, after = append(before, w.read(tb.conn, k)), append(after, w.read(w.redis, k))
	}
	reader, i := tb.open(w.T, tb.name, tb.layout), 0
	return w.background(func() error {
		i = (i + 1) % len(keys)
		got, err := reader.read(keys[i].name)
		if err != nil || slices.Equal(got, before[i]) {
			return err
		}
		if err := got.differs(keys[i].name, after[i]); err != nil {
			return fmt.Errorf("a reader saw neither the old key nor the new one: %w", err)
		}
		return nil
	})
}

func copyData(w *world, from, to *table) { from.run(w.T, "copy_data -a "+to.name) }

// allowLayoutChange replaces a table whose layout must stay by a copy, as the manual says.
func (w *world) allowLayoutChange() {
	if w.table.duplicated {
		w.table.shell.Fails(w.T, "pegasus-shell set_layout "+w.table.name+" "+layouts[(slices.Index(layouts, w.table.layout)+1)%len(layouts)]+" --yes", "copy_data")
		copying(copyData)(w)
		w.settle()
	}
}

func exportAndImport(w *world, from, to *table) {
	formats := []string{"csv", "jsonl", "parquet"}
	file := filepath.Join(w.TempDir(), "keys."+formats[w.random.IntN(len(formats))])
	from.run(w.T, "export "+file)
	to.run(w.T, "import "+file)
}

func throughRDBFile(w *world, from, to *table) {
	file := filepath.Join(w.TempDir(), "dump.rdb")
	from.run(w.T, "redis_export "+file)
	to.run(w.T, "redis_import "+file)
}

// needsNewerRedis reports a key that the Redis of the tests cannot hold.
func needsNewerRedis(k *key) bool { return k.class.name == "field-expiry" }

func throughLiveRedis(w *world) {
	var leftOut []*key
	w.keys = slices.DeleteFunc(w.keys, func(k *key) bool {
		if needsNewerRedis(k) {
			w.table.store(w.T, []command{cmd("DEL", k.name)})
			leftOut, k.loose = append(leftOut, k), true
		}
		return needsNewerRedis(k)
	})
	socket := redistest.Start(w)
	w.must(failure(dial(w, "unix", socket).do(cmd("CONFIG", "SET", "repl-diskless-sync-delay", 0))))
	copying(func(w *world, from, to *table) {
		from.run(w.T, "redis_export unix://"+socket)
		to.run(w.T, "redis_import --no_follow unix://"+socket)
	})(w)
	w.keys = append(w.keys, leftOut...)
}

// dumpAndRestore moves each key with DUMP and RESTORE, half of them by way of a real Redis.
func dumpAndRestore(w *world, from, to *table) {
	between := dial(w, "unix", redistest.Start(w))
	carry := func(name string, from, to *conn) {
		dump, err := from.transaction(cmd("PEXPIRETIME", name), cmd("DUMP", name))
		w.must(err)
		if dump.At(1).IsNull() {
			return
		}
		w.must(failure(dump.At(1)))
		to.store(w.T, []command{cmd("RESTORE", name, max(dump.At(0).Int(), 0), string(dump.At(1).Text), "REPLACE", "ABSTTL")})
	}
	for _, k := range w.keys {
		if w.random.IntN(2) == 0 || needsNewerRedis(k) {
			carry(k.name, from.conn, to.conn)
		} else {
			carry(k.name, from.conn, between)
			carry(k.name, between, to.conn)
		}
	}
}

// switchOver duplicates the table in both directions, and moves the writers to the other cluster.
func switchOver(w *world) {
	old, other := w.table, w.sites[0]
	if other == old.site {
		other = w.sites[1]
	}
	caughtUp := func(tb *table) {
		for _, k := range lasting(w.keys) {
			testenv.Succeeds(w, "the duplication to cluster "+tb.site.name, func() error { return w.difference(tb, k) })
		}
	}
	var active *table
	w.underWrites(func() {
		old.run(w.T, "add_dup TABLE "+other.name+" --wait")
		active = other.open(w.T, old.name, old.layout)
		active.run(w.T, "add_dup TABLE "+old.site.name+" --new_only")
	})
	caughtUp(active)
	w.table, active.duplicated = active, true
	w.underWrites(func() {
		for _, k := range w.keys {
			if k.fleeting { // both clusters now have due keys to reap
				w.reset(active, k)
			}
		}
		for _, k := range w.keys {
			if k.fleeting {
				testenv.Eventually(w, "the expiry of "+k.name, func() bool { return w.read(active.conn, k).absent() })
			}
		}
	})
	caughtUp(old)
	for _, k := range w.keys {
		if k.fleeting { // it is also absent before its writes arrive, so a string marks their end
			w.must(failure(active.do(cmd("SET", k.name, "end"))))
			testenv.Eventually(w, "the writes to "+k.name, func() bool { return render(old.do(cmd("TYPE", k.name))) == render(active.do(cmd("TYPE", k.name))) })
			w.must(failure(active.do(cmd("DEL", k.name))))
		}
	}
	w.verify(old)
	for _, tb := range []*table{old, active} {
		dups, err := admin.New(tb.client).Duplications(w.Context(), tb.name)
		w.must(err)
		tb.run(w.T, fmt.Sprint("remove_dup TABLE --yes ", dups[0].DupID))
	}
}

// loosen lets a move remove half of the keys while they are written. Every reply must be one that
// a whole or absent key would give.
func (w *world) loosen() (quiet []*key, stop func()) {
	busy, quiet := halves(w.random, lasting(w.keys))
	for _, k := range busy {
		k.loose = true
	}
	return quiet, w.write(w.table, busy)
}

// defaultTTL lets a compaction apply default_ttl, and a second one drop the expired records.
func defaultTTL(w *world) {
	quiet, stop := w.loosen()
	defer stop()
	ctx, a := testcluster.Context(w), admin.New(w.table.client)
	compact := func() {
		w.table.run(w.T, "start_manual_compact TABLE --bottommost")
		testenv.Eventually(w, "the compaction", func() bool {
			percent, err := a.ManualCompactProgress(ctx, w.table.name)
			w.must(err)
			return percent == 100
		})
	}
	for _, k := range quiet {
		// Earlier writes and copies decide whether a long string is one record or in chunks.
		if k.class.name == "sparse" || k.kind == "string" && w.redis.do(cmd("STRLEN", k.name)).Int() > keystore.ChunkAbove {
			w.reset(w.table, k)
		}
	}
	w.table.run(w.T, "set_app_envs default_ttl 1")
	compact()
	// Of the existing keys only strings of one record get the default. New keys of any type do.
	for _, k := range quiet {
		switch {
		case k.class.name == "small", k.class.name == "large", k.class.name == "binary":
			w.table.store(w.T, k.create())
		case k.kind != "string" || k.class.name == "sparse" || w.read(w.redis, k)[expiryProbe] != "-1":
			continue
		}
		w.redis.do(cmd("DEL", k.name))
	}
	for _, k := range quiet {
		if w.read(w.redis, k).absent() {
			testenv.Eventually(w, "the expiry of "+k.name, func() bool { return w.read(w.table.conn, k).absent() })
		}
	}
	compact()
	w.table.removeDefaultTTL(w.T)
	stop()
	for _, k := range w.keys {
		if k.loose { // it would otherwise expire during the comparison
			w.table.do(cmd("PERSIST", k.name))
		}
	}
}

func flush(w *world) {
	quiet, stop := w.loosen()
	defer stop()
	w.must(failure(w.table.do(cmd("FLUSHDB"))))
	for _, k := range quiet {
		w.redis.do(cmd("DEL", k.name))
	}
}
