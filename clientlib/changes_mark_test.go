package clientlib_test

import (
	"fmt"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
)

func TestFeedReadsUpToItsMark(t *testing.T) {
	t.Parallel()
	const records = 20
	c := clienttest.New(t, 1, 2, 2)
	_, table := dial(t, c, clientlib.Options{})
	feed, err := table.Changes(patient(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	written, seen := 0, map[string]bool{}
	write := func() {
		for range records {
			if written++; table.Set(patient(t), fmt.Append(nil, written), nil, nil) != nil {
				t.Fatal("a write failed")
			}
		}
	}
	round := func() clientlib.FeedProgress {
		p, err := feed.Mark(patient(t))
		for err == nil {
			var change *clientlib.Change
			if change, err = feed.NextBeforeMark(patient(t)); change == nil {
				break
			}
			seen[string(change.HashKey)] = true
		}
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	write()
	if p := round(); p != (clientlib.FeedProgress{Behind: records}) || len(seen) != records {
		t.Errorf("got %+v and %d changes", p, len(seen))
	}
	if p := round(); p != (clientlib.FeedProgress{Read: records}) {
		t.Errorf("without writes: %+v", p)
	}
	write()
	c.Split()
	write()
	for round().Behind > 0 {
	}
	if len(seen) != written {
		t.Errorf("after a split, the feed is not behind with %d of %d changes", len(seen), written)
	}
}
