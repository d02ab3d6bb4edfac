package archive

import (
	"strings"
	"testing"
	"time"

	"pegasus/consensus/mutlog"
	format "pegasus/engine/format/archive"
	"pegasus/netcore/proto"
)

// fakeLog has a partition from a decree on.
type fakeLog struct{ first proto.Decree }

func (fakeLog) Pin(string, proto.GPID, proto.Decree, int64) (*mutlog.Pin, error) {
	return nil, mutlog.ErrNotInLog
}
func (fakeLog) TakeKept(proto.GPID, int64) *mutlog.Pin          { return nil }
func (l fakeLog) First(proto.GPID) proto.Decree                 { return l.first }
func (fakeLog) ReadSeveral([]mutlog.Wanted) *mutlog.MultiReader { return nil }

// A new primary continues the archive if it is of its own history and the log has the next
// mutations. Otherwise it starts a new chain, so that a gap is not mistaken for a period without
// writes.
func TestFound(t *testing.T) {
	old := format.Chain{Begun: 100, First: 1}
	for _, c := range []struct {
		name                                  string
		chain                                 format.Chain
		archived, inherited, committed, first proto.Decree
		goesOn                                bool
	}{
		{"nothing is archived", format.Chain{}, 0, 12, 15, 1, false},
		{"the log has the rest", old, 10, 12, 15, 5, true},
		{"the log begins with it", old, 10, 12, 15, 11, true},
		{"the log has lost some", old, 10, 12, 15, 12, false},
		{"the log has nothing", old, 10, 12, 15, 0, false},
		{"nothing is missing", old, 15, 15, 15, 0, true},
		{"a stale replica was made primary by force", old, 20, 12, 25, 1, false},
	} {
		p := Part{Position: &Position{}, Committed: c.committed, Inherited: c.inherited, Now: 5000}
		p.found(fakeLog{c.first}, lookup{chain: c.chain, last: format.Span{First: 1, Last: c.archived, Until: 4000}})
		want := state{chain: format.Chain{Begun: 5000, First: c.committed + 1}, last: format.Span{First: c.committed + 1, Last: c.committed}, afterGap: !c.chain.IsZero()}
		if c.goesOn {
			want = state{chain: c.chain, last: format.Span{First: 1, Last: c.archived, Until: 4000}}
		}
		if p.state != want {
			t.Errorf("%s: %+v, want %+v", c.name, p.state, want)
		}
	}
}

// A chain begins where this server became the primary, or heard that the table is archived, if the
// log has everything since: a backup that was made before the first segment can be continued.
func TestBeginsAtMark(t *testing.T) {
	mark := format.Chain{Begun: 3000, First: 8}
	for _, c := range []struct {
		name    string
		first   proto.Decree // in the log
		splitAt proto.Decree
		want    format.Chain
	}{
		{"the log has it", 5, 0, mark},
		{"the log begins with it", 8, 0, mark},
		{"the log has lost some", 9, 0, format.Chain{Begun: 5000, First: 16}},
		{"the log has nothing", 0, 0, format.Chain{Begun: 5000, First: 16}},
		{"split since", 5, 8, format.Chain{Begun: 5000, First: 16}},
	} {
		p := Part{Position: &Position{}, Committed: 15, Inherited: 7, Now: 5000, SplitAt: c.splitAt}
		log := fakeLog{c.first}
		p.Mark(fakeLog{1}, p.GPID, 3456, 7, 0)
		p.Mark(fakeLog{1}, p.GPID, 4444, 9, 0) // it is there already
		p.BackedUp(4545, 10)                   // which needs no new one
		p.found(log, lookup{})
		if p.chain != c.want || p.last.Last != c.want.First-1 || p.LastError() != "" {
			t.Errorf("%s: %+v", c.name, p.Position)
		}
	}
}

// A backup of before counts, too, while the log has what was written since.
func TestBeginsAtBackup(t *testing.T) {
	for first, want := range map[proto.Decree]format.Chain{5: {Begun: 3000, First: 8}, 9: {Begun: 4000, First: 13}} {
		p := Part{Position: &Position{}, Committed: 15, Inherited: 7, Now: 5000}
		p.BackedUp(2000, 5)
		p.BackedUp(3456, 7)
		p.Forget(fakeLog{first}, p.GPID) // the table is not archived
		p.Mark(fakeLog{first}, p.GPID, 4444, 12, 0)
		p.found(fakeLog{first}, lookup{})
		if p.chain != want {
			t.Errorf("the log begins with %d: %+v, want %+v", first, p.chain, want)
		}
	}
}

// An archive that cannot be continued, as after a recall, is reported.
func TestGapIsTold(t *testing.T) {
	p := Part{Position: &Position{}, Committed: 15, Inherited: 15, Now: 5000}
	p.found(fakeLog{0}, lookup{chain: format.Chain{Begun: 100, First: 1}, last: format.Span{First: 1, Last: 10}})
	if !strings.Contains(p.NewError(), "ends at decree 10") {
		t.Errorf("%+v", p.Position)
	}
}

// The last mutations of a dropped table are awaited until they are archived or time out.
func TestLeave(t *testing.T) {
	pos := Position{state: state{chain: format.Chain{Begun: 100, First: 1}, last: format.Span{First: 1, Last: 10, Until: 4000}}}
	pos.Leave(99)
	if left, _ := pos.Left(1); left {
		t.Error("left before anybody knew what is missing")
	}
	pos.End(5000, 12)
	if now, last := pos.End(6000, 13); now != 5000 || last != 12 {
		t.Errorf("what is wanted is %d, %d now", now, last)
	}
	part := Part{Position: &pos, Now: 5000, Committed: 10, Last: true}
	if !part.due(time.Hour) {
		t.Error("nothing is done, though the last segment does not say until when there is nothing else")
	}
	pos.last = format.Span{First: 11, Last: 12, Until: 4999}
	if left, _ := pos.Left(1); left {
		t.Error("left without the last moment")
	}
	whole := pos
	whole.last.Until = 5000
	if left, all := whole.Left(1); !left || !all || whole.Leaving() {
		t.Errorf("%v, %v: %+v", left, all, whole)
	}
	if left, all := pos.Left(99); !left || all {
		t.Errorf("after the time is up: %v, %v", left, all)
	}
}

// Mutations that the log lost before they were archived are reported, and end the chain.
func TestGap(t *testing.T) {
	pos := Position{state: state{chain: format.Chain{Begun: 100, First: 1}, last: format.Span{First: 1, Last: 10}}}
	w := &partitionRound{part: Part{Position: &pos, Committed: 30, Now: 5000}, from: pos.state, err: errGap}
	w.end(fakeLog{20})
	if pos.chain != (format.Chain{Begun: 5000, First: 31}) || !strings.Contains(pos.NewError(), "a backup is needed") || pos.NewError() != "" {
		t.Errorf("%+v", pos)
	}
}

// Of several segments that were on their way only those count that follow without a gap.
func TestSegmentLost(t *testing.T) {
	pos := Position{state: state{chain: format.Chain{Begun: 100, First: 1}, last: format.Span{First: 1, Last: 10}}}
	w := &partitionRound{part: Part{Position: &pos, Committed: 50, Now: 5000}, from: pos.state, written: []format.Span{{First: 31, Last: 50}, {First: 11, Last: 20}}}
	w.end(fakeLog{1})
	if pos.last.Last != 20 {
		t.Errorf("archived up to %d", pos.last.Last)
	}
}
