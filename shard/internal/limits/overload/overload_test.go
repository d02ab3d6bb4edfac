package overload

import (
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

const ms = time.Millisecond

// server feeds a Queues with the activity of single rounds.
type server struct {
	Queues
	samples []Sample
	loads   []Load
}

// place is a table on a loop. Table 1 is named "a", table 2 "b", and so on.
type place struct{ loop, table int }

type activity map[place]Counters

func newServer(loops, tables int) *server {
	s := &server{samples: make([]Sample, loops)}
	for i := range s.samples {
		for id := range tables {
			s.samples[i].Tables = append(s.samples[i].Tables, Table{ID: int32(id + 1), Name: string(rune('a' + id))})
		}
	}
	s.run(time.Second, nil)
	return s
}

// run lets a round of a given length pass, and returns the problem or nil.
func (s *server) run(length time.Duration, a activity) *proto.Problem {
	for i := range s.samples {
		s.samples[i].At += length
		for j := range s.samples[i].Tables {
			t := &s.samples[i].Tables[j]
			c := a[place{i, int(t.ID)}]
			t.Counters = Counters{t.Used + c.Used, c.Queued, t.Waits + c.Waits, t.Waited + c.Waited, t.Shed + c.Shed, t.Late + c.Late}
		}
	}
	var list []proto.Problem
	if s.loads, list = s.Observe(s.samples); len(list) == 0 {
		return nil
	}
	return &list[0]
}

// repeat runs rounds of one second. It returns a character for each, '!' if it had a problem, and
// the last problem.
func (s *server) repeat(rounds int, a activity) (history string, last *proto.Problem) {
	for range rounds {
		if last = s.run(time.Second, a); last != nil {
			history += "!"
		} else {
			history += "."
		}
	}
	return history, last
}

var (
	flood = Counters{Used: 900 * ms, Queued: 60, Waits: 30, Waited: 60 * time.Second, Shed: 4, Late: 4}
	light = Counters{Used: 100 * ms, Waits: 1000, Waited: 1000 * ms}
)

func TestWhichLoadIsAnOverload(t *testing.T) {
	for name, c := range map[string]struct {
		Counters
		want string
	}{
		"long delays":              {flood, "..!!!!"},
		"a queue that stands":      {Counters{Used: time.Second, Queued: 60}, "...!!!"},
		"short timeouts":           {Counters{Used: time.Second, Waits: 5000, Waited: 5000 * 20 * ms, Shed: 900, Late: 900}, "..!!!!"},
		"a benchmark":              {Counters{Used: time.Second, Queued: 5000, Waits: 50000, Waited: 50000 * 100 * ms}, "......"},
		"a few starved scans":      {Counters{Used: time.Second, Queued: 3, Waits: 2, Waited: 3 * time.Second}, "......"},
		"a few expired requests":   {Counters{Waits: 100, Shed: 3, Late: 3}, "......"},
		"clients that disconnect":  {Counters{Waits: 100, Shed: 500}, "......"},
		"a long queue that drains": {Counters{Queued: 100, Waits: 400, Waited: 400 * 250 * ms}, "......"},
	} {
		if got, _ := newServer(1, 1).repeat(6, activity{{0, 1}: c.Counters}); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestStarvedProcessIsNotOverloaded(t *testing.T) {
	s := newServer(1, 1)
	for range 5 {
		stalled := s.run(10*time.Second, activity{{0, 1}: {Queued: 500, Waits: 100, Waited: 1000 * time.Second, Shed: 200, Late: 200}})
		caughtUp := s.run(time.Second, activity{{0, 1}: {Waits: 500, Waited: 5000 * time.Second}})
		if calm, _ := s.repeat(3, activity{{0, 1}: light}); stalled != nil || caughtUp != nil || calm != "..." {
			t.Fatalf("during the stall %v, after it %v, then %s", stalled, caughtUp, calm)
		}
	}
}

func TestOverloadOutlastsPausesAndEnds(t *testing.T) {
	s := newServer(1, 1)
	s.repeat(3, activity{{0, 1}: flood})
	for range 3 {
		pause, _ := s.repeat(4, nil)
		if burst, _ := s.repeat(1, activity{{0, 1}: flood}); pause+burst != "!!!!!" {
			t.Fatalf("the entry flaps: %s", pause+burst)
		}
	}
	if got, _ := s.repeat(6, nil); got != "!!!!.." {
		t.Errorf("after the flood: %s", got)
	}
	if want := (Load{ID: 1, Name: "a"}); s.loads[0] != want {
		t.Errorf("an idle table has %+v", s.loads[0])
	}
}

func TestProblemNamesTheCause(t *testing.T) {
	victim := Counters{Used: 10 * ms, Queued: 20, Waits: 20, Waited: 20 * time.Second}
	paced := flood
	paced.Used = 200 * ms
	for name, c := range map[string]struct {
		activity
		want string
	}{
		"a flood": {activity{{0, 1}: light, {0, 2}: flood},
			"table b uses 90 % of the request time (queue delay 2s, 60 queued, 4.0 shed per second)"},
		"a busy table on another loop": {activity{{1, 1}: {Used: 3 * time.Second}, {0, 2}: flood},
			"table b uses 100 % of the request time (queue delay 2s, 60 queued, 4.0 shed per second)"},
		"a flood that is held below a busy table": {activity{{0, 1}: {Used: 800 * ms}, {0, 2}: paced},
			"table b uses 20 % of the request time (queue delay 2s, 60 queued, 4.0 shed per second)"},
		"a few costly requests": {activity{{0, 1}: victim, {0, 2}: {Used: 990 * ms}},
			"table b uses 99 % of the request time (queue delay 0s, 0 queued, 0.0 shed per second); " +
				"also affected: a (queue delay 1s, 20 queued, 0.0 shed per second)"},
		"jobs that have not ended": {activity{{0, 2}: {Queued: 60}},
			"table b has the longest queue (queue delay 5s, 60 queued, 0.0 shed per second)"},
	} {
		if _, p := newServer(2, 2).repeat(6, c.activity); p == nil || p.Name != "overloaded" || p.AppID != 2 || p.Detail != c.want {
			t.Errorf("%s: %+v, want %s", name, p, c.want)
		}
	}
}

func TestManyAffectedTablesAreCounted(t *testing.T) {
	a := activity{}
	for table := range 6 {
		a[place{0, table + 1}] = flood
	}
	if _, p := newServer(1, 6).repeat(3, a); !strings.HasSuffix(p.Detail, ", 2 more") {
		t.Error(p.Detail)
	}
}

func TestNamedTableChangesOnlyForAClearlyLargerOne(t *testing.T) {
	s, more := newServer(1, 2), flood
	s.repeat(3, activity{{0, 1}: flood})
	more.Used = flood.Used * 5 / 4
	if _, p := s.repeat(10, activity{{0, 1}: flood, {0, 2}: more}); p.AppID != 1 {
		t.Errorf("with similar shares: %s", p.Detail)
	}
	more.Used = flood.Used * 2
	if _, p := s.repeat(10, activity{{0, 1}: flood, {0, 2}: more}); p.AppID != 2 {
		t.Errorf("with twice the share: %s", p.Detail)
	}
}

func TestDroppedTableEndsTheOverload(t *testing.T) {
	s := newServer(1, 2)
	s.repeat(3, activity{{0, 2}: flood})
	s.samples[0].Tables = s.samples[0].Tables[:1]
	if p := s.run(time.Second, nil); p != nil || len(s.loads) != 1 {
		t.Errorf("problem %v, loads %v", p, s.loads)
	}
}

func TestResetCountersAreNoOverload(t *testing.T) {
	s := newServer(1, 1)
	s.repeat(2, activity{{0, 1}: flood})
	s.samples[0].Tables[0].Counters = Counters{}
	if got, _ := s.repeat(3, activity{{0, 1}: light}); got != "..." || s.loads[0].ShedPerSec > 4 {
		t.Errorf("%s, %+v", got, s.loads[0])
	}
}

func TestSilentLoopRepeatsNoRound(t *testing.T) {
	s := newServer(1, 1)
	s.repeat(2, activity{{0, 1}: flood})
	for range window {
		if _, list := s.Observe(s.samples); len(list) > 0 {
			t.Fatal(list)
		}
	}
}

func TestWhichUsageExhaustsMemory(t *testing.T) {
	for name, c := range map[string]struct {
		Usage
		rounds int
		want   string
	}{
		"refusals":                          {Usage{Held: 60 << 20, Refused: 5}, 4, "..!!!!!!.."},
		"reads that wait for the budget":    {Usage{Held: 60 << 20, Waiting: 9}, 4, "..!!!!!!.."},
		"reads that wait for their client":  {Usage{Held: 8 << 20, Waiting: 9}, 10, ".........."},
		"slow readers":                      {Usage{Held: 48 << 20, Backpressure: true}, 4, "..!!!!!!.."},
		"fast readers":                      {Usage{Held: 20 << 20, Backpressure: true}, 10, ".........."},
		"a short burst":                     {Usage{Held: 60 << 20, Refused: 500}, 2, ".........."},
		"a full budget that refuses nobody": {Usage{Held: 64 << 20}, 10, ".........."},
	} {
		var w Memory
		got, refused := "", uint64(0)
		for i := range 10 {
			var u Usage
			if i < c.rounds {
				u = c.Usage
			}
			refused += u.Refused
			u.Kind, u.Limit, u.Refused = "replies", 64<<20, refused
			list := w.Observe([]Usage{{Kind: "scripts", Limit: 1 << 20}, u})
			if len(list) == 1 && list[0].Name == "memory_exhausted" && list[0].Subject == "replies" {
				got += "!"
			} else {
				got += "."
			}
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
