package replicacheck

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// keyCluster is a table whose partitions have their primaries on two servers in turn.
type keyCluster struct {
	KeyScheduler
	now       int64
	count     int
	splitting bool
	moved     string // if set, the primary of all partitions
}

func (c *keyCluster) round(j *KeyJob) (*KeyRound, []*KeyStep) {
	r := c.Round(j)
	for i := range c.count {
		p := KeyPartition{GPID: proto.GPID{App: 1, Part: int32(i)}, Table: "t", Count: c.count, Splitting: c.splitting, Primary: c.moved}
		if p.Primary == "" {
			p.Primary = fmt.Sprint("server", i%2)
		}
		r.Visit(c.now, p)
	}
	return r, r.Start(c.now)
}

// step runs the only step that is due.
func (c *keyCluster) step(t *testing.T, j *KeyJob, run func(*KeyWalk)) {
	t.Helper()
	_, steps := c.round(j)
	if len(steps) != 1 {
		t.Fatalf("%d steps, want 1", len(steps))
	}
	run(&steps[0].Walks[0])
	c.Finish(c.now, steps[0])
}

func wantSummary(t *testing.T, j *KeyJob, want string, wantFailed bool) {
	t.Helper()
	if text, failed := j.Summary(); text != want || failed != wantFailed {
		t.Errorf("got  %s (failed: %v)\nwant %s (failed: %v)", text, failed, want, wantFailed)
	}
}

func torn(names ...string) (keys []MalformedKey) {
	for _, name := range names {
		keys = append(keys, MalformedKey{Table: "t", Name: name, Problem: "torn"})
	}
	return keys
}

func TestServerRunsOneStepAndRestsAsLong(t *testing.T) {
	c, first, second := &keyCluster{count: 4}, NewKeyJob(false), NewKeyJob(false)
	_, steps := c.round(first)
	if len(steps) != 2 || len(steps[0].Walks) != 2 {
		t.Fatalf("want a step of two walks for each server: %+v", steps)
	}
	if r, more := c.round(second); len(more) > 0 || !strings.Contains(r.Waiting, "another job") {
		t.Errorf("a second job starts %d steps and waits for %q", len(more), r.Waiting)
	}
	c.now = 300
	steps[0].Walks[0].Scanned(nil, 1, nil)
	c.Finish(c.now, steps[0])
	c.now = 599
	if r, more := c.round(first); len(more) > 0 || r.Waiting != "" || r.Left != 3 || r.All != 4 {
		t.Errorf("during the rest: %d steps, %+v", len(more), r)
	}
	c.now = 600
	if _, more := c.round(first); len(more) != 1 || len(more[0].Walks) != 1 || more[0].Walks[0].GPID.Part != 2 {
		t.Errorf("after the rest: %+v", more)
	}
}

func TestRepairContinuesOnNewPrimary(t *testing.T) {
	c, j := &keyCluster{count: 1}, NewKeyJob(true)
	c.step(t, j, func(w *KeyWalk) {
		w.Scanned([]byte("cursor"), 5, torn("a", "b"))
		w.Settle("")
		w.Err = errors.New("connection reset")
	})
	if r, steps := c.round(j); len(steps) > 0 || r.Waiting != "partition 0 of table t: connection reset" {
		t.Errorf("after the error: %d steps, waiting for %q", len(steps), r.Waiting)
	}
	c.now, c.moved = repeatEvery, "other"
	c.step(t, j, func(w *KeyWalk) {
		if w.Primary != "other" || string(w.From) != "cursor" || len(w.Pending) != 1 {
			t.Fatalf("the walk continues as %+v", w)
		}
		w.Settle("ERR no")
		w.Scanned(nil, 2, nil)
	})
	if r, _ := c.round(j); r.Left != 0 {
		t.Errorf("%d partitions are left", r.Left)
	}
	wantSummary(t, j, `keys checked: 7; 1 repaired: "a" in t (torn); 1 malformed: "b" in t (torn; not repaired: ERR no)`, true)
}

func TestSplitRestartsTableAndKeepsRepairs(t *testing.T) {
	c, j := &keyCluster{count: 1, moved: "server"}, NewKeyJob(true)
	_, late := c.round(j)
	c.count, c.splitting = 2, true
	if r, steps := c.round(j); len(steps) > 0 || !strings.Contains(r.Waiting, "being split") {
		t.Errorf("during the split: %d steps, waiting for %q", len(steps), r.Waiting)
	}
	late[0].Walks[0].Scanned(nil, 10, torn("a"))
	late[0].Walks[0].Settle("")
	c.Finish(c.now, late[0])
	c.splitting = false
	_, steps := c.round(j)
	for i := range steps[0].Walks {
		steps[0].Walks[i].Scanned(nil, 5, nil)
	}
	c.Finish(c.now, steps[0])
	wantSummary(t, j, `keys checked: 10; 1 repaired: "a" in t (torn); all are well formed`, false)
}

func TestTimeoutDoublesUntilStepSucceeds(t *testing.T) {
	c, j := &keyCluster{count: 1}, NewKeyJob(false)
	for i, want := range []time.Duration{minStepTimeout, 2 * minStepTimeout, 4 * minStepTimeout, minStepTimeout} {
		_, steps := c.round(j)
		if steps[0].Timeout != want {
			t.Errorf("step %d has %v, want %v", i, steps[0].Timeout, want)
		}
		steps[0].TimedOut = i < 2
		c.Finish(c.now, steps[0])
	}
}

func TestFindingsAreQuotedAndBounded(t *testing.T) {
	c, j := &keyCluster{count: 1}, NewKeyJob(false)
	long := strings.Repeat("x", nameShown)
	c.step(t, j, func(w *KeyWalk) {
		found := torn("\x1b[2J\n\"\xff", long+"y", "", "4", "5", "6", "7", "8", "9", "10")
		found[2].Problem = "line\nbreak"
		w.Scanned(nil, 20, found)
	})
	wantSummary(t, j, `keys checked: 20; 10 malformed: "\x1B[2J\n\"\xFF" in t (torn), "`+long+`"... in t (torn), "" in t (line\nbreak), `+
		`"4" in t (torn), "5" in t (torn), "6" in t (torn), "7" in t (torn), "8" in t (torn), and 2 more in the log of the meta leader`, true)
}
