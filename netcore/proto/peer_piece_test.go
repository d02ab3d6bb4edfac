package proto

import (
	"bytes"
	"testing"
)

func TestJoinedMessageHasTheDigestOfItsBatch(t *testing.T) {
	var j ReplJoiner
	for _, m := range []*ReplMessage{
		{Type: ReplPrepare, Batch: bytes.Repeat([]byte("abc"), 100)},
		{Type: ReplPrepare, Batch: bytes.Repeat([]byte("de"), 500), HasChecksum: true, Primary: NodeID{1}, Secondaries: []NodeID{{2}, {3}}},
	} {
		const piece = 64
		if _, err := j.Add(AppendReplPiece(nil, &ReplMessage{Batch: make([]byte, 99)}, 0, 50), 1<<20); err != nil { // is replaced
			t.Fatal(err)
		}
		var got *ReplMessage
		for from := 0; got == nil; from += piece {
			var err error
			if got, err = j.Add(AppendReplPiece(nil, m, from, min(from+piece, len(m.Batch))), 1<<20); err != nil {
				t.Fatal(err)
			}
		}
		if len(m.Batch)-got.Digest.Len > piece {
			t.Errorf("the digest covers %d of %d bytes", got.Digest.Len, len(m.Batch))
		}
		var before HistoryChecksum
		if before.NextWith(1, 2, 3, got.Batch, got.Digest) != before.Next(1, 2, 3, m.Batch) {
			t.Error("the digest changes the history checksum")
		}
	}
}
