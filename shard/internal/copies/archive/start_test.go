package archive

import (
	"testing"
	"time"

	format "pegasus/engine/format/archive"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

func splitPart(index, partitions int32) Part {
	return Part{
		Position: &Position{}, GPID: proto.GPID{App: 1, Part: index}, Provider: "p", Committed: 30, Inherited: 30, Now: 5000,
		SplitAt: 20, Partitions: partitions, Initial: 2, Continuous: true,
	}
}

func TestChainContinuesAcrossASplitOnlyIfNoSplitIsMissing(t *testing.T) {
	old := format.Chain{Begun: 100, First: 1}
	for _, c := range []struct {
		name               string
		last               format.Span
		partitions         int32
		continuous, goesOn bool
	}{
		{"the first split", format.Span{Last: 10}, 4, true, true},
		{"the second split", format.Span{Last: 10, Partitions: 4}, 8, true, true},
		{"the split is archived", format.Span{Last: 25, Partitions: 4}, 4, true, true},
		{"the first of two is not archived", format.Span{Last: 10}, 8, true, false},
		{"an earlier release went past it", format.Span{Last: 25}, 4, true, false},
		{"before the gate", format.Span{Last: 10}, 4, false, false},
	} {
		p := splitPart(0, c.partitions)
		p.Continuous = c.continuous
		p.found(fakeLog{1}, lookup{chain: old, last: c.last})
		if (p.chain == old) != c.goesOn || p.afterGap == c.goesOn {
			t.Errorf("%s: %+v", c.name, p.state)
		}
	}
}

// The chain has only an empty segment, which ends after the decrees that the primary inherited.
func TestPrimaryContinuesItsOwnChainAfterASplit(t *testing.T) {
	p, old := splitPart(0, 4), format.Chain{Begun: 100, First: 11}
	p.Inherited, p.Committed = 3, 10
	p.start(old, false)
	last := p.last
	Begin(fakeLog{1}, &objstore.Backups{}, []Part{p})
	p.Committed = p.SplitAt
	p.Resign()
	p.found(fakeLog{1}, lookup{chain: old, last: last})
	if p.chain != old {
		t.Errorf("%+v", p.state)
	}
}

func TestFirstChainStartsWithTheOldestUsableDecree(t *testing.T) {
	for _, c := range []struct {
		name              string
		index, partitions int32
		first             proto.Decree // in the log
		enabledHere       bool
		want              format.Chain
	}{
		{"the whole log", 0, 4, 1, false, format.Chain{Begun: format.FromCreation, First: 1}},
		{"a part of the log", 0, 4, 7, false, format.Chain{Begun: 1000, First: 7}},
		{"the log may have two splits", 0, 8, 7, false, format.Chain{Begun: 1000, First: 21}},
		{"a child", 2, 4, 21, false, format.Chain{Begun: format.FromCreation, First: 21}},
		{"a child that has lost writes", 2, 4, 22, false, format.Chain{Begun: 1000, First: 22}},
		{"this primary saw the setting", 0, 4, 1, true, format.Chain{Begun: 5000, First: 31}},
	} {
		p, log := splitPart(c.index, c.partitions), fakeLog{c.first}
		p.enabledHere = c.enabledHere
		var l lookup
		if d := p.oldestUsable(log); d > 0 {
			l.oldest = format.Chain{Begun: 1000, First: d}
		}
		p.found(log, l)
		if p.chain != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, p.chain, c.want)
		}
	}
}

func TestNextSplitWaitsForAWorkingArchiveOnly(t *testing.T) {
	p := splitPart(0, 4)
	if !p.DelaysSplit() {
		t.Error("the next split does not wait for the record of the last")
	}
	p.trouble = "the provider is down"
	if p.DelaysSplit() {
		t.Error("a stalled archive delays the split")
	}
	p.trouble, p.last.Partitions = "", 4
	if p.DelaysSplit() {
		t.Error("the split waits although the last one is archived")
	}
}

func TestForcedPrimaryDoesNotContinueABackupOfLostWrites(t *testing.T) {
	for decree, want := range map[proto.Decree]format.Chain{30: {Begun: format.FromCreation, First: 1}, 31: {Begun: 4000, First: 31}} {
		p := splitPart(0, 4)
		p.Mark(fakeLog{1}, p.GPID, 4000, 30, 0)
		l := lookup{oldest: format.Chain{Begun: 1000, First: 1}, checkpoints: []format.Base{{Decree: decree, Time: time.UnixMicro(3000)}}}
		p.found(fakeLog{1}, l)
		if p.chain != want {
			t.Errorf("a backup of decree %d: %+v, want %+v", decree, p.chain, want)
		}
	}
}

// The chain ends at decree 20, before the writes that the forced primary lacks.
func TestForcedPrimaryEndsAChainThatLeadsToLostWrites(t *testing.T) {
	old := format.Chain{Begun: 2000, First: 1}
	for backup, want := range map[format.Base]format.Chain{
		{Decree: 30, Time: time.UnixMicro(3000)}: old,
		{Decree: 31, Time: time.UnixMicro(3000)}: {Begun: 4000, First: 31},
		{Decree: 31, Time: time.UnixMicro(1000)}: old,
	} {
		p := splitPart(0, 2)
		p.SplitAt = 0
		p.Mark(fakeLog{1}, p.GPID, 4000, 30, 0)
		p.found(fakeLog{1}, lookup{chain: old, last: format.Span{First: 1, Last: 20}, checkpoints: []format.Base{backup}})
		if p.chain != want {
			t.Errorf("a backup %+v: %+v, want %+v", backup, p.chain, want)
		}
	}
}

func TestChainThatAdjoinsABackupBeginsAtItsTime(t *testing.T) {
	p := splitPart(0, 4)
	p.found(fakeLog{0}, lookup{checkpoints: []format.Base{{Decree: 29, Time: time.UnixMicro(1000)}, {Decree: 30, Time: time.UnixMicro(2000)}}})
	if want := (format.Chain{Begun: 2000, First: 31}); p.chain != want || p.afterGap {
		t.Errorf("%+v, want %+v", p.state, want)
	}
}
