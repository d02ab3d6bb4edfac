package keystore

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

var allLayouts = []Layout{{}, {Single: true}, {BySlot: true}}

// recordsOf returns raw keys as a transaction builds them.
func recordsOf(l Layout, name string) [][]byte {
	k := (&Tx{hash: l.HashKey([]byte(name))}).at([]byte(name))
	all := [][]byte{k.home(), k.dueEntry(markNotice, 12345), (&Tx{hash: l.HashKey([]byte(ScriptsKey))}).raw([]byte(markScript + strings.Repeat("a", 40)))}
	if name != "" {
		all = append(all, k.home([]byte(markHead)), k.element([]byte("f")), k.element([]byte(markTagged)), k.element(nil))
		k.generation = 3
		all = append(all, k.List().slot(-1))
	}
	return all
}

func TestMovedRecordsAreWhereCommandsPutThem(t *testing.T) {
	for _, from := range allLayouts {
		for _, to := range allLayouts {
			for _, name := range []string{"foo", "db", "1968", "", "{t}a", "{db}", "{}", "\x00{\xff"} {
				want := recordsOf(to, name)
				for i, raw := range recordsOf(from, name) {
					hash, sort, _ := engine.SplitKey(raw)
					if got, err := from.Move(hash, sort, to); err != nil || !bytes.Equal(got, want[i]) {
						t.Errorf("%+v to %+v: %q: got %q, %v; want %q", from, to, raw, got, err, want[i])
					}
					if v, ok := from.View(hash, sort); !ok || v.Key != nil && string(v.Key) != name {
						t.Errorf("%+v: %q is viewed as %+v", from, raw, v)
					}
				}
				if hash := to.HashKey([]byte(name)); !to.Uses(hash) || name != "" && proto.RawKeyHash(want[1]) != proto.KeyHash(hash) {
					t.Errorf("%+v: the records of %q are in different partitions", to, name)
				}
			}
		}
	}
}

func TestInvisibleRecordsDoNotMove(t *testing.T) {
	none, single, slots := allLayouts[0], allLayouts[1], allLayouts[2]
	for _, c := range []struct {
		from       Layout
		hash, sort string
		want       error
	}{
		{single, "user", "name", ErrNotRedisRecord},
		{slots, "1968", "name", ErrNotRedisRecord},
		{none, "{t}a", "", ErrNotRedisRecord},
		{none, "a", "\x00{\x00\x01a", ErrNotRedisRecord}, // it would collide with the string a
		{none, "a", "\x00{\x00\x01b", ErrNotRedisRecord},
		{none, "a", "\x00{\x00\x09", ErrNotRedisRecord},
		{none, "a", "\x00\x01", ErrNotRedisRecord},
		{none, "", "name", ErrNotRedisRecord},
		{single, "db", "\x00{\x00\x00field", ErrEmptyKeyType},
	} {
		if got, err := c.from.Move([]byte(c.hash), []byte(c.sort), none); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
