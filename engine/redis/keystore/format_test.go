package keystore

import (
	"fmt"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

func TestDueEntriesFollowTheirKey(t *testing.T) {
	for i := range 100 {
		w := Tx{hash: fmt.Append(nil, "key", i)}
		raw := w.at(w.hash).dueEntry(markDue, int64(i)<<30)
		if hash, _ := engine.KeyHash(raw); hash != proto.KeyHash(w.hash) || dueTime(raw) != int64(i)<<30 {
			t.Fatalf("%q has the hash %x, its key %x", raw, hash, proto.KeyHash(w.hash))
		}
	}
}

// The extended head is a storage format.
func TestExtendedHeadFormat(t *testing.T) {
	const text = "\x02\x04" + "\x01\x01\x06" + "\x04\x02\xd0\x0f" + "\x05\x01\x02" + "\x06\x00" + "\x07\x00" + "\x40\x01a" + "\x41\x01b"
	h := parseHead([]byte(text + "\x7f\x01x")) // and a hint of a later release
	if h.kind != KindSorted || h.count != 3 || h.expiresAt != 1000 || h.generation != 1 || !h.dropped || string(h.encode()) != text {
		t.Errorf("%+v, encoded as %q", h, h.encode())
	}
	for _, bad := range []string{text + "\x3f\x00", text + "\x01\x05x", text + "\x01", "\x02\x01", "\x02\x09", "\x02"} {
		if h := parseHead([]byte(bad)); h.kind != KindForeign {
			t.Errorf("%q is accepted", bad)
		}
	}
}
