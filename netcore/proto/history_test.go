package proto

import (
	"encoding/hex"
	"reflect"
	"slices"
	"testing"
)

// Stored checksums are continued by later releases, so the function must never change.
func TestHistoryChecksumIsFixed(t *testing.T) {
	got := HistoryChecksum{}.Next(3, 1, 1700000000000001, []byte("one")).Next(2, 2, 1700000000000002, nil)
	if got.String() != "2983c75dad0bbc2e@3" {
		t.Errorf("the checksum is %v", got)
	}
}

func TestHistoryChecksumCoversEveryInput(t *testing.T) {
	var none HistoryChecksum
	seen := map[uint64]int{}
	for i, c := range []HistoryChecksum{
		none.Next(1, 1, 1, []byte("a")), none.Next(2, 1, 1, []byte("a")), none.Next(1, 2, 1, []byte("a")),
		none.Next(1, 1, 2, []byte("a")), none.Next(1, 1, 1, []byte("b")), HistoryChecksum{1, 1}.Next(1, 1, 1, []byte("a")),
	} {
		later := c.Next(5, 5, 5, nil).Sum
		if j, ok := seen[later]; ok {
			t.Errorf("histories %d and %d have the same checksum", j, i)
		}
		seen[later] = i
	}
}

func TestReplMessageWithChecksum(t *testing.T) {
	m := ReplMessage{
		Type: ReplPong, GPID: GPID{App: 1}, Primary: NodeID{9}, Batch: []byte{7},
		HasChecksum: true, Trusted: true, Checksum: HistoryChecksum{Ballot: 3, Sum: 4},
	}
	b := AppendReplMessage(nil, &m)
	const want = "0300000000000000" + "0400000000000000" + "09000000000000000000000000000000" + "07"
	if got := hex.EncodeToString(b[ReplHeaderLen:]); got != want || b[1] != 14 {
		t.Errorf("flags %d, body %s", b[1], got)
	}
	var back ReplMessage
	if n, err := ParseReplMessage(b, &back); err != nil || n != ReplMessageLen(&m) || !reflect.DeepEqual(back, m) {
		t.Errorf("%d bytes are parsed as %+v, %v", n, back, err)
	}
	if _, n := GlanceRepl(b); n != len(b) {
		t.Errorf("a glance finds %d bytes of %d", n, len(b))
	}
	for n := range len(b) {
		if _, err := ParseReplMessage(b[:n], &back); err == nil {
			t.Errorf("the first %d bytes are accepted", n)
		}
	}
}

func TestResumptionOmitsLaterProposals(t *testing.T) {
	rs := Resumptions{{Ballot: 2, Decree: 1}, {Ballot: 9, Decree: 7, Proposed: 3}}
	if got := ParseResumptions(rs.Encode()); !slices.Equal(got, rs) {
		t.Errorf("parsed as %v", got)
	}
	if n := len(rs[:1].Encode()); n != resumptionLen {
		t.Errorf("a resumption without a checksum has %d bytes, which release 1.3.0 cannot parse", n)
	}
	for proposed, want := range map[Ballot]bool{3: false, 4: true} {
		if _, got := rs.Omits(5, 6, HistoryChecksum{Ballot: proposed}); got != want {
			t.Errorf("a mutation of ballot %d is omitted: %v", proposed, got)
		}
	}
}
