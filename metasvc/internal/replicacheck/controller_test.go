package replicacheck

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/health/integrity"
	"pegasus/netcore/proto"
)

type record struct {
	value  string
	expire uint32
}

// server holds a replica of the only partition.
type server struct {
	name     string
	records  map[string]record
	corrupt  bool // its files
	known    bool // that they are
	old      bool // takes no orders
	absent   bool // from the group, for the first half of a run
	rebuilds int
	// lagging and ahead count the digests that it takes at an earlier decree, or with a clock by
	// which more has expired. Both lack a record.
	lagging, ahead int
}

// world is a partition whose servers answer orders at the next tick.
type world struct {
	Controller
	servers []*server // the primary first
	ballot  proto.Ballot
	now     int64
	orders  []func()
	err     error
}

func newWorld(servers, records int) *world {
	w := &world{ballot: 1}
	all := map[string]record{}
	for i := range records {
		all[fmt.Sprint("k", i)] = record{value: fmt.Sprint(i)}
	}
	for i := range servers {
		w.servers = append(w.servers, &server{name: string(rune('A' + i)), records: maps.Clone(all)})
	}
	return w
}

func (s *server) id() proto.NodeID { return proto.NodeID{s.name[0]} }

func (w *world) Now() (mono, unix int64) { return w.now, w.now / 1e9 }
func (w *world) Frozen() bool            { return false }

func (w *world) Partition(proto.GPID) (Partition, bool) {
	p := Partition{Name: "t.0", Ballot: w.ballot, Wanted: len(w.servers), MinWritable: 2}
	for _, s := range w.servers {
		if !s.absent {
			p.Members = append(p.Members, Member{ID: s.id(), Name: s.name, Available: true, TakesOrders: !s.old})
		}
	}
	return p, true
}

func (w *world) index(id proto.NodeID) int {
	return slices.IndexFunc(w.servers, func(s *server) bool { return s.id() == id })
}

func (w *world) HandOver(_ proto.GPID, to proto.NodeID) {
	w.orders = append(w.orders, func() {
		i := w.index(to)
		w.servers[0], w.servers[i] = w.servers[i], w.servers[0]
		w.ballot++
	})
}

func (w *world) Order(to proto.NodeID, o *proto.IntegrityOrder) {
	s := w.servers[w.index(to)]
	if s.old {
		w.err = errors.New("an order was sent to an earlier release")
	}
	w.orders = append(w.orders, func() {
		result := proto.IntegrityResult{Round: o.Round}
		switch {
		case o.Ballot != w.ballot:
		case o.Task == proto.IntegrityVerify:
			s.known = s.corrupt
			w.report(s, result)
		case o.Task == proto.IntegrityDigest:
			result.Digest = s.digest(o)
			w.report(s, result)
		case o.Task == proto.IntegrityQuarantine:
			if source := w.servers[0]; source.corrupt || source == s {
				w.err = fmt.Errorf("%s was replaced without an intact source", s.name)
			}
			s.records, s.corrupt, s.known = maps.Clone(w.servers[0].records), false, false
			s.rebuilds++
			w.ballot += 2
			w.report(s)
		}
	})
}

func (s *server) digest(o *proto.IntegrityOrder) proto.ContentDigest {
	b := integrity.NewBuilder(o.Filter, func(key []byte) string { return string(key) })
	for key, r := range s.records {
		if key != "k0" || s.lagging+s.ahead == 0 {
			b.Add(integrity.Record{Key: []byte(key), Value: []byte(r.value), Expire: r.expire})
		}
	}
	d := b.Digest()
	if s.lagging > 0 {
		s.lagging, d.Decree = s.lagging-1, -1
	}
	if s.ahead > 0 {
		s.ahead, d.Clock = s.ahead-1, o.Time+1
	}
	return d
}

func (w *world) report(s *server, results ...proto.IntegrityResult) {
	r := &proto.IntegrityReport{Results: results}
	if s.known {
		r.Damaged = []proto.ReplicaDamage{{Reason: "bad block", Keys: "keys of " + s.name}}
	}
	w.Report(w, s.id(), r)
}

// run lets a minute pass, with a job if there is one, and returns its summary or why it waits.
func (w *world) run(job *Job) (text string) {
	for _, s := range w.servers {
		w.report(s)
	}
	for tick := range 600 {
		for _, s := range w.servers {
			if s.absent && tick == 300 {
				s.absent = false
				w.ballot++
			}
		}
		w.now += int64(100 * time.Millisecond)
		orders := w.orders
		w.orders = nil
		for _, carryOut := range orders {
			carryOut()
		}
		w.Tick(w)
		if job != nil {
			var done bool
			if done, text = w.Check(w, proto.GPID{}, job); done {
				text, _ = job.Summary()
			}
		}
	}
	return text + w.Lost(proto.GPID{})
}

var scenarios = []struct {
	name             string
	servers, records int
	prepare          func(s []*server)
	noJob            bool
	rebuilt          string
	text             string
}{
	{name: "equal", servers: 3, records: 10, prepare: func([]*server) {}, text: "agree on 10 records"},
	{name: "a secondary has another value", servers: 3, records: 10, rebuilt: "B", text: "in key k3)",
		prepare: func(s []*server) { s[1].records["k3"] = record{value: "x"} }},
	{name: "the primary has another expiry", servers: 3, records: 10, rebuilt: "A", text: "in key k3)",
		prepare: func(s []*server) { s[0].records["k3"] = record{"3", 9} }},
	{name: "values are swapped", servers: 3, records: 10, rebuilt: "C", text: "in keys k1, k2)",
		prepare: func(s []*server) { s[2].records["k1"], s[2].records["k2"] = s[2].records["k2"], s[2].records["k1"] }},
	{name: "a key is missing among many", servers: 3, records: 20_000, rebuilt: "C", text: "in key k777)",
		prepare: func(s []*server) { delete(s[2].records, "k777") }},
	{name: "everything is missing", servers: 3, records: 70_000, rebuilt: "B", text: "at least 1024 keys, among them k",
		prepare: func(s []*server) { clear(s[1].records) }},
	{name: "two of five", servers: 5, records: 10, rebuilt: "AB", text: "agree on 10 records",
		prepare: func(s []*server) { delete(s[0].records, "k1"); delete(s[1].records, "k1") }},
	{name: "a tie", servers: 2, records: 10, text: "in key k1; no majority", prepare: func(s []*server) { delete(s[1].records, "k1") }},
	{name: "a returning member breaks a tie", servers: 3, records: 10, rebuilt: "B", text: "in key k1; no majority",
		prepare: func(s []*server) { delete(s[1].records, "k1"); s[2].absent = true }},
	{name: "all differ", servers: 3, records: 10, text: "in keys k1, k2; no majority",
		prepare: func(s []*server) { delete(s[0].records, "k1"); delete(s[1].records, "k2") }},
	{name: "snapshots at other decrees", servers: 3, records: 10, text: "agree", prepare: func(s []*server) { s[1].lagging = 2 }},
	{name: "a clock is ahead", servers: 3, records: 10, text: "agree", prepare: func(s []*server) { s[1].ahead = 2 }},
	{name: "an earlier release", servers: 3, records: 10, text: "C runs a release that cannot", prepare: func(s []*server) { s[2].old = true }},
	{name: "the job finds corruption", servers: 3, records: 10, rebuilt: "A", text: "on A (corruption: bad block)",
		prepare: func(s []*server) { s[0].corrupt = true }},
	{name: "the source of a repair is corrupt too", servers: 3, records: 10, noJob: true, rebuilt: "AB",
		prepare: func(s []*server) { s[0].corrupt, s[1].corrupt, s[1].known = true, true, true }},
	{name: "all are corrupt", servers: 3, records: 10, noJob: true, text: "keys of A (on A)",
		prepare: func(s []*server) { s[0].corrupt, s[1].corrupt, s[2].corrupt, s[0].known = true, true, true, true }},
}

func runScenarios() error {
	for _, c := range scenarios {
		w, job := newWorld(c.servers, c.records), new(Job)
		servers := slices.Clone(w.servers)
		c.prepare(servers)
		if c.noJob {
			job = nil
		}
		text, rebuilt := w.run(job), ""
		for _, s := range servers {
			rebuilt += strings.Repeat(s.name, s.rebuilds)
		}
		if w.err != nil || rebuilt != c.rebuilt || !strings.Contains(text, c.text) || len(w.busy) > 0 {
			return fmt.Errorf("%s: %v, rebuilt %q, want %q; busy %v; got %q, want %q", c.name, w.err, rebuilt, c.rebuilt, w.busy, text, c.text)
		}
	}
	return nil
}

func TestChecksAndRepairs(t *testing.T) {
	t.Parallel()
	if err := runScenarios(); err != nil {
		t.Error(err)
	}
}

// A damaged secondary is better than none while the group could not take writes without it.
func TestRepairKeepsGroupWritable(t *testing.T) {
	t.Parallel()
	g := integrity.Group{Copies: []integrity.Copy{{Available: true, Verified: true}, {Available: true, Damaged: true}}, Wanted: 3, MinWritable: 2}
	if got := integrity.Repair(g); got.Step != integrity.Wait {
		t.Errorf("got %+v", got)
	}
}
