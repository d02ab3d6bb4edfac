package duplicate

import (
	"fmt"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/proto"
)

// keysByRemainder returns a raw key for each remainder of the hash by four.
func keysByRemainder() (keys [4][]byte) {
	for i, missing := 0, len(keys); missing > 0; i++ {
		key := engine.AppendKey(nil, fmt.Append(nil, i), nil)
		if at := proto.RawKeyHash(key) % 4; keys[at] == nil {
			keys[at] = key
			missing--
		}
	}
	return keys
}

// Partition 0 was split twice, last at decree 5, and still holds a key of each of the four.
func TestCopySendsOtherPartitionsKeysOnlyIfTheirWritesAreMissing(t *testing.T) {
	store := mem.New(mem.Options{})
	var b engine.BatchBuilder
	for _, key := range keysByRemainder() {
		b.Put(key, 0, engine.Timetag(10, 1, false), []byte("v"))
	}
	if err := store.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name      string
		confirmed proto.Decree
		d         proto.TableDuplication
		want      int64
	}{
		{"first copy", -1, proto.TableDuplication{Partitions: 2}, 1},
		{"gap after the split", 5, proto.TableDuplication{Partitions: 1}, 1},
		{"gap after the split, without receipts", 5, proto.TableDuplication{Partitions: 1, HoldBack: 1}, 4},
		{"gap before the split", 4, proto.TableDuplication{Partitions: 1}, 4},
		{"added after the first split", 4, proto.TableDuplication{Partitions: 2}, 2},
		{"added during the first split", 4, proto.TableDuplication{Partitions: 1, Halved: []byte{1}}, 2},
	} {
		c.d.Copy, c.d.Confirmed = true, []proto.Decree{c.confirmed}
		p := part(&Position{}, 9)
		p.Store, p.Partitions, p.SplitAt, p.Until = store, 4, 5, 20
		r := Begin(fakeLog{}, &c.d, &proto.AppInfo{}, 1, 100, []Part{p})
		r.Read(t.Context(), 1, confirmed(1e15))
		if r.parts[0].err != nil || r.parts[0].copied != c.want {
			t.Errorf("%s: %d records are sent, want %d; error %v", c.name, r.parts[0].copied, c.want, r.parts[0].err)
		}
	}
}

func TestRestartedCopyKeepsItsScope(t *testing.T) {
	p, c := part(&Position{}, 9), &partitionStream{confirmed: 4}
	p.Partitions, p.SplitAt = 2, 5
	p.fillGap(c, errGap)
	p.fillGap(c, errGap)
	if c.scope != 0 {
		t.Errorf("the scope is %d, although writes from before the split are missing", c.scope)
	}
}

func TestRolledBackReceiverGetsWritesFromBeforeTheSplit(t *testing.T) {
	for reason, want := range map[error]int32{errRolledBack: 0, errTableReplaced: 2} {
		p, c := part(&Position{}, 9), &partitionStream{confirmed: 9}
		p.Partitions, p.SplitAt = 2, 5
		p.fillGap(c, reason)
		if c.scope != want {
			t.Errorf("%v: the scope is %d, want %d", reason, c.scope, want)
		}
	}
}

func TestLogOmitsKeysThatMovedBeforeTheDuplication(t *testing.T) {
	w := &work{part: Part{SplitAt: 5}}
	r := &Round{dup: &proto.TableDuplication{Partitions: 1, Halved: []byte{1}}}
	for remainder, key := range keysByRemainder() {
		if got := r.skipsInLog(w, 5, key); got != (remainder%2 == 1) {
			t.Errorf("a key of partition %d of 4 is skipped: %v", remainder, got)
		}
	}
}

// Loaded records are older than the writes that have arrived.
func TestIngestionRepeatsTheWholeCopy(t *testing.T) {
	pos, d := &Position{}, &proto.TableDuplication{ID: 3, Copy: true, Confirmed: []proto.Decree{5}}
	r := Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, 100, []Part{part(pos, 9)})
	pos.streams[3].whole, r.parts[0].err = 50, errIngested
	r.End(200)
	if !pos.streams[3].copying || pos.streams[3].since != 0 {
		t.Errorf("%+v", pos.streams[3])
	}
}
