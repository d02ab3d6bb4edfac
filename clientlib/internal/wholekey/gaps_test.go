package wholekey

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// Every range of records is made unreadable in turn. A key must arrive with its type and expiry,
// and whole unless it is reported as incomplete, or else not at all.
func TestUnreadableRangeChangesNoType(t *testing.T) {
	for _, layout := range []string{"", proto.LayoutSingle} {
		p, want := newPartition(t, layout), map[string]keystore.Piece{}
		for kind := keystore.KindHash; kind <= keystore.KindStream; kind++ {
			for _, name := range []string{kind.String(), "{" + kind.String() + "}tagged"} {
				want[name] = sample(name, kind, 3, farAway)
				p.write(want[name], whole)
			}
		}
		records, torn := p.records(), 0
		for from := range records {
			for to := from + 1; to <= min(from+8, len(records)); to++ {
				c, gap := newCollector(layout == ""), clientlib.Gap{}
				c.Torn = func([]byte, string) error { torn++; return nil }
				collect := c.Key
				c.Key = func(k *Key) error {
					name := string(k.Name)
					err := collect(k)
					if k.Kind != want[name].Kind || k.piece.Expires != farAway || !k.Incomplete && c.keys[name] != describe(want[name]) {
						t.Errorf("layout %q without records %d to %d: %s arrives as %v", layout, from, to, name, c.events[len(c.events)-1])
					}
					return err
				}
				for _, r := range records[:from] {
					must(t, c.Add(r))
					gap.After = r
				}
				if to < len(records) {
					gap.Before = records[to]
				}
				c.Skip(gap)
				c.feed(t, records[to:])
				if i := slices.IndexFunc(c.events, func(e string) bool {
					return strings.HasPrefix(e, "native") && !strings.HasPrefix(e, "native hash:")
				}); i >= 0 {
					t.Errorf("layout %q without records %d to %d: %q", layout, from, to, c.events[i])
				}
			}
		}
		if torn == 0 {
			t.Errorf("layout %q: no key was reported", layout)
		}
	}
}

func TestUnreadableRangeSparesNativeRecords(t *testing.T) {
	c := newCollector(true)
	next := &clientlib.Record{HashKey: []byte("b"), SortKey: []byte("s"), Value: []byte("text")}
	c.Skip(clientlib.Gap{Before: next})
	c.feed(t, []*clientlib.Record{next, {HashKey: []byte("c"), SortKey: []byte("counter"), Value: []byte("1")}})
	if got := fmt.Sprint(c.events); got != "[native b:s native c:counter]" {
		t.Error(got)
	}
}
