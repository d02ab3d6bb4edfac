package keystore

import "testing"

func TestOutlineCountsListElements(t *testing.T) {
	for name, c := range map[string]struct {
		runs listRuns
		want int64
	}{
		"consecutive": {listRuns{{listPlace{-3, 0}, 10}}, 10},
		"gap":         {listRuns{{listPlace{-3, 0}, 4}, {listPlace{3, 0}, 4}}, 8},
		"insertion":   {listRuns{{listPlace{0, 0}, 5}, {listPlace{4, firstSub}, 2}, {listPlace{5, 0}, 5}}, 12},
	} {
		k := &Key{head: head{kind: KindList, extended: true}}
		k.List().setRuns(c.runs)
		if o := OutlineOf(k.head.encode()); o.Kind != KindList || o.Count != c.want {
			t.Errorf("%s: %+v, want a list of %d", name, o, c.want)
		}
	}
}
