package journal

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestPreVote(t *testing.T) {
	for _, c := range []struct {
		name     string
		refusals int
		rival    string // its request crosses the first one
		asked    int
		granted  bool
	}{
		{name: "granted at once", asked: 1, granted: true},
		{name: "repeated until the voter notices the silence", refusals: 2, asked: 3, granted: true},
		{name: "given up when the voter has a leader", refusals: 99, asked: maxRepeats + 1},
		{name: "goes before a rival with a higher ID", rival: "c", asked: 1, granted: true},
		{name: "waits for a rival with a lower ID, who wins", rival: "a", asked: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			campaign := campaign{self: "b", timeout: 10 * time.Second}
			var r raft.RequestPreVoteResponse
			asked := 0
			err := campaign.preVote(&r, func() bool { return c.rival == "" }, func() error {
				if asked++; c.rival != "" {
					campaign.yield(c.rival)
				}
				r.Granted = asked > c.refusals
				return nil
			})
			if err != nil || asked != c.asked || r.Granted != c.granted {
				t.Errorf("asked %d times, granted: %v, error: %v", asked, r.Granted, err)
			}
		})
	}
}
