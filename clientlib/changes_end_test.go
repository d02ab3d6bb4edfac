package clientlib_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/testenv"
)

// Every call of Next is cancelled, so AtEnd is checked between any two replies. The client's
// timeout is shorter than the longest wait of a server.
func TestFeedEndsAfterAllWritesAcrossSplitsAndMoves(t *testing.T) {
	t.Parallel()
	const records = 20
	c := clienttest.New(t, 1, 2, 1)
	_, table := dial(t, c, clientlib.Options{Timeout: time.Second})
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	open := func(token []byte) *clientlib.Changes {
		feed, err := table.Changes(patient(t), token)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { feed.Close() })
		return feed
	}
	token := open(nil).Token()
	for round := range 2 {
		c.Split()
		for i := range records {
			if err := table.Set(patient(t), fmt.Append(nil, round, i), nil, nil); err != nil {
				t.Fatal(err)
			}
		}
		c.Move(0, 1-round)
		feed, seen := open(token), map[string]bool{}
		testenv.Eventually(t, "the end of the feed", func() bool {
			for {
				change, err := feed.Next(cancelled)
				if errors.Is(err, context.Canceled) {
					return feed.AtEnd()
				} else if err != nil {
					t.Fatal(err)
				}
				seen[string(change.HashKey)] = true
			}
		})
		if len(seen) != records {
			t.Fatalf("split %d: the feed ended after %d of %d records", round+1, len(seen), records)
		}
		token = feed.Token()
	}
}
