package keymoves

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

var layouts = []string{"none", "slots", "single", "spread"}

// site is a cluster that scenarios share.
type site struct {
	name   string // in the other cluster's list of clusters
	client *clientlib.Client
	shell  *testcluster.Shell
	redis  string
}

func startSite(t *testing.T, name string) (*site, *testcluster.Cluster) {
	c := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 2, Redis: true, Sync: "os"})
	return siteOf(c, name), c
}

func siteOf(c *testcluster.Cluster, name string) *site {
	ports, err := c.Redis()
	c.Must(err)
	return &site{name: name, client: c.Connect(), shell: c.Shell(), redis: ports[0]}
}

// table is a table with a connection for the test's goroutine.
type table struct {
	*site
	*conn
	name, layout string
	duplicated   bool // it has received a duplication, so its layout must stay
}

var tablesNamed atomic.Int32

func newTableName() string { return fmt.Sprint("t", tablesNamed.Add(1)) }

func (s *site) create(t *testing.T, layout string) *table {
	t.Helper()
	name := newTableName()
	options := map[string]string{
		"none": "-p 2", "slots": "-p 2 -e redis.layout=slots", "single": "-e redis.layout=single", "spread": "-p 2 -e redis.layout=spread",
	}[layout]
	s.shell.Succeeds(t, "pegasus-shell create "+name+" -r 1 "+options)
	return s.open(t, name, layout)
}

func (s *site) open(t *testing.T, name, layout string) *table {
	t.Helper()
	c := dial(t, "tcp", s.redis)
	testenv.Succeeds(t, "table "+name+" at the Redis port", func() error { return failure(c.do(cmd("SELECT", name))) })
	c.table = name
	return &table{site: s, conn: c, name: name, layout: layout}
}

// run runs a shell command with the table as the current one. TABLE stands for its name.
func (tb *table) run(t *testing.T, line string, texts ...string) string {
	t.Helper()
	return tb.shell.Succeeds(t, "pegasus-shell -t "+tb.name+" "+strings.ReplaceAll(line, "TABLE", tb.name), texts...)
}

func (tb *table) removeDefaultTTL(t *testing.T) {
	t.Helper()
	tb.run(t, "del_app_envs default_ttl")
	testenv.Eventually(t, "the removal of the setting", func() bool {
		reply, err := tb.transaction(cmd("SET", "probe", ""), cmd("TTL", "probe"), cmd("DEL", "probe"))
		return err == nil && reply.At(1).Int() == -1
	})
}

// store runs commands that begin with DEL, so that they can be repeated after a timeout.
func (c *conn) store(t *testing.T, commands []command) {
	t.Helper()
	testenv.Succeeds(t, "storing a key", func() error {
		for i, r := range c.pipeline(commands...) {
			if errorCode(r) == "TRYAGAIN" || timedOut(r) {
				return failure(r)
			} else if r.IsError() {
				t.Fatalf("%v: %s", commands[i], r.Text)
			}
		}
		return nil
	})
}

// checkKeys runs the job check_keys, which must find nothing.
func (tb *table) checkKeys(t *testing.T) {
	t.Helper()
	ctx, a := testcluster.Context(t), admin.New(tb.client)
	job, err := a.CheckKeys(ctx, tb.name)
	testenv.Eventually(t, "the end of check_keys", func() bool {
		if err == nil {
			job, err = a.Job(ctx, job.ID)
		}
		return err != nil || job.IsEnded()
	})
	if err != nil || job.Status != "done" {
		t.Fatalf("check_keys %s: %v %s: %s", tb.name, err, job.Status, job.Reason)
	}
}

// world is a scenario: keys in a table, and a real Redis that gets the same writes.
type world struct {
	*testing.T
	random *rand.Rand
	sites  [2]*site
	table  *table
	socket string // of Redis
	redis  *conn
	keys   []*key
	sets   int // calls of generateKeys
}

// addKeys stores a key of each type and class in a table and in Redis.
func (w *world) addKeys(tb *table, scale int, accept func(*key) bool) []*key {
	keys := slices.DeleteFunc(generateKeys(w.random, w.sets, scale), func(k *key) bool { return !accept(k) })
	w.sets++
	// The keys that expire soon come last, so that they are alive when the move begins.
	slices.SortStableFunc(keys, func(a, b *key) int {
		return strings.Count(a.class.name, "fleeting") - strings.Count(b.class.name, "fleeting")
	})
	for _, k := range keys {
		w.reset(tb, k)
	}
	return keys
}

func (w *world) reset(tb *table, k *key) {
	commands := k.create()
	tb.store(w.T, commands)
	w.redis.store(w.T, commands)
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) read(c *conn, k *key) state {
	w.Helper()
	s, err := c.read(k.name)
	w.must(err)
	return s
}

// background repeats an action until stop is called, and at least once. It is paced, so that
// scenarios can run side by side.
func (w *world) background(action func() error) (stop func()) {
	const pace = 10 * time.Millisecond
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			if err := action(); err != nil {
				w.Error(err)
				return
			}
			select {
			case <-done:
				return
			case <-time.After(pace):
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(done)
		running.Wait()
	})
	w.Cleanup(stop)
	return stop
}

// write changes keys in turn until stop is called.
func (w *world) write(tb *table, keys []*key) (stop func()) {
	here, redis, turn := tb.open(w.T, tb.name, tb.layout).conn, dial(w.T, "unix", w.socket), 0
	return w.background(func() error {
		turn++
		return w.change(here, redis, keys[turn%len(keys)])
	})
}

// change makes a random write in a table and in Redis, and compares the replies.
func (w *world) change(here, redis *conn, k *key) error {
	c := k.change()
	got := here.do(c)
	switch {
	case timedOut(got):
		w.Logf("%v: %s; only the form of the key is checked", c, got.Text)
		k.loose = true
		return nil
	case k.loose && errorCode(got) == "NOGROUP": // the stream has gone as a whole
		return nil
	case k.loose:
		if got.IsError() {
			return fmt.Errorf("%v: %s", c, got.Text)
		}
		_, err := here.read(k.name)
		return err
	}
	if want := redis.do(c); render(got) != render(want) {
		return fmt.Errorf("%v: got %.200q %q, Redis answers %.200q", c, render(got), got.Text, render(want))
	}
	if k.history != nil {
		s, err := redis.read(k.name)
		k.history[s.digest()] = true
		return err
	}
	return nil
}

// difference returns how a key differs from that in Redis.
func (w *world) difference(tb *table, k *key) error {
	got, err := tb.read(k.name)
	if err != nil || k.loose {
		return err
	}
	want := w.read(w.redis, k)
	if k.history[got.digest()] {
		return nil
	}
	return got.differs(k.name, want)
}

// verify compares all keys and the list of their names with Redis, and runs check_keys.
func (w *world) verify(tb *table) {
	w.Helper()
	for _, k := range w.keys {
		if k.fleeting {
			testenv.Eventually(w, "the expiry of "+k.name, func() bool { return w.read(tb.conn, k).absent() && w.read(w.redis, k).absent() })
		}
	}
	var differences []error
	var live []string
	for _, k := range w.keys {
		if err := w.difference(tb, k); err != nil && len(differences) < 5 {
			differences = append(differences, err)
		}
		if render(tb.do(cmd("EXISTS", k.name))) == "1" {
			live = append(live, k.name)
		}
	}
	w.must(errors.Join(differences...))
	listed := renderEach(tb.do(cmd("KEYS", "*")).Items)
	slices.Sort(listed)
	slices.Sort(live)
	if !slices.Equal(listed, live) {
		w.Fatalf("KEYS lists %q, want %q", listed, live)
	}
	tb.checkKeys(w.T)
}

// settle verifies the result of a move, makes the table equal to Redis where the move was free to
// differ, and shows that every key can still be written.
func (w *world) settle() {
	w.Helper()
	w.verify(w.table)
	for _, k := range lasting(w.keys) {
		k.history = nil
		if k.loose || w.difference(w.table, k) != nil {
			w.reset(w.table, k)
		}
		w.must(w.change(w.table.conn, w.redis, k))
		w.must(w.difference(w.table, k))
	}
}
