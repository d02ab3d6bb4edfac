package journal

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"
	"testing/synctest"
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
			err := campaign.preVote("voter", &r, func() bool { return c.rival == "" }, func() error {
				asked++
				if c.rival != "" {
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

func newCampaign(self string, voters int) *campaign {
	return &campaign{self: self, timeout: time.Second, voters: func() int { return voters }}
}

// The members of a bare majority have all sent their requests. In any order of delivery, exactly one
// of them must start an election. A new TLS connection makes one request much slower than the others.
func TestCrossedPreVotesDoNotSplitTheVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(2000) {
			ids := []string{"a", "b", "c"}[:2+seed%2]
			type request struct{ candidate, voter string }
			var order []request // the first mention delivers the request, and the second its response
			campaigns := map[string]*campaign{}
			for i, id := range ids {
				campaigns[id] = newCampaign(id, 2*len(ids)-1)
				for _, other := range ids[:i] {
					order = append(order, request{id, other}, request{id, other}, request{other, id}, request{other, id})
				}
			}
			rand.New(rand.NewPCG(seed, 0)).Shuffle(len(order), reflect.Swapper(order))
			responses, tally := map[request]bool{}, map[string]int{}
			for _, q := range order {
				if granted, answered := responses[q]; !answered {
					responses[q] = campaigns[q.voter].yield(q.candidate)
				} else if granted && campaigns[q.candidate].count(q.voter) {
					tally[q.candidate]++
				}
			}
			maps.DeleteFunc(tally, func(_ string, preVotes int) bool { return preVotes < len(ids)-1 })
			if len(tally) != 1 {
				t.Fatalf("order %v: %v start an election", order, tally)
			}
		}
	})
}

// A candidate that cannot win must not block its rival for a whole campaign.
func TestRivalGetsPreVoteAfterFailedElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newCampaign("a", 3), newCampaign("b", 3)
		b.count("a")
		var r raft.RequestPreVoteResponse
		start := time.Now()
		err := a.preVote("b", &r, func() bool { return true }, func() error {
			r.Granted = b.yield("a")
			return nil
		})
		if took := time.Since(start); err != nil || !r.Granted || took != a.timeout/4 {
			t.Errorf("granted: %v after %v, error: %v", r.Granted, took, err)
		}
	})
}
