package localread

import "testing"

func TestKeyIsDirtyUntilItsLastWriteIsCommitted(t *testing.T) {
	var k DirtyKeys
	k.Mark(8, 3)
	k.Mark(8, 5)
	if !k.WrittenAfter(8, 4) || k.WrittenAfter(8, 5) {
		t.Error("the key is not dirty exactly up to decree 5")
	}
	falsePositives := 0
	for i := range uint64(10_000) {
		if k.WrittenAfter(16+8*i, 4) { // the keys of one of eight partitions
			falsePositives++
		}
	}
	if falsePositives > 40 {
		t.Errorf("one write makes %d of 10,000 other keys dirty", falsePositives)
	}
	k.MarkAll(7)
	if !k.WrittenAfter(1, 6) || k.WrittenAfter(1, 7) {
		t.Error("not all keys are dirty exactly up to decree 7")
	}
}

func TestLoadKeepsTheChangesThatOvertookIt(t *testing.T) {
	var in Intents
	in.Set(1, Locks{})
	in.Set(2, Locks{Hashes: []uint64{21, 30}})
	if !in.Block(99) {
		t.Error("a key is free before the load")
	}
	in.Load(map[uint32]Locks{1: {All: true}, 2: {Hashes: []uint64{20}}, 3: {Hashes: []uint64{30}}})
	in.Set(2, Locks{Hashes: []uint64{22}})
	for hash, want := range map[uint64]bool{20: false, 21: false, 22: true, 30: true, 99: false} {
		if in.Block(hash) != want {
			t.Errorf("hash %d: blocked is not %v", hash, want)
		}
	}
	in.Set(1, Locks{All: true})
	if !in.Block(99) {
		t.Error("the lock of the whole partition leaves a key free")
	}
}

func TestTermsAndUsageSurviveTheirEncoding(t *testing.T) {
	want := Terms{Settled: 1 << 41, Horizon: 1<<41 + 9, Partitions: 8}
	encoded := want.Append(nil)
	if got, ok := ParseTerms(encoded, 8); !ok || got != want {
		t.Errorf("%+v, %v", got, ok)
	}
	if _, ok := ParseTerms(encoded, 4); ok {
		t.Error("the terms hold for another partition count")
	}
	if _, ok := ParseTerms(encoded[:termsLen-1], 8); ok {
		t.Error("truncated terms hold")
	}
	if got := ParseUsage(Usage{3, 4}.Append(nil)); got != (Usage{3, 4}) {
		t.Errorf("%+v", got)
	}
}

func TestOnlyAStepOfTheClockBreaksPromises(t *testing.T) {
	const lease = 450
	var p Promises
	var running []Terms
	now := int64(1)
	for ; now < 100_000; now += 100 {
		wall := 5000 + now*13/12 // the fastest that a clock is slewed
		if p.Broken(wall, now) {
			t.Fatalf("broken at %d", now)
		}
		running = append(running[max(len(running)-3, 0):], p.Promise(wall, wall, now, now+lease))
		for _, terms := range running {
			if !p.Broken(terms.Horizon+1, now) || !p.Broken(terms.Settled-1, now) {
				t.Fatalf("at %d, a step out of %+v breaks nothing", now, terms)
			}
		}
	}
	if p.Broken(0, now+lease) {
		t.Error("a promise outlasts its lease")
	}
}
