package redisserver

import (
	"testing"

	"pegasus/clientlib/route"
)

func TestWaitAOFCountsOnlyServersThatSync(t *testing.T) {
	t.Parallel()
	m := &route.Map{Entries: []route.Entry{
		{Primary: "a", Secondaries: []string{"b", "c"}},
		{Primary: "b", Secondaries: []string{"a", "d"}},
		{Ballot: -1},
	}}
	for syncing, want := range map[string][2]int64{"abcd": {1, 2}, "abc": {1, 1}, "acd": {0, 1}, "b": {0, 0}, "": {0, 0}} {
		syncs := map[string]bool{}
		for _, server := range syncing {
			syncs[string(server)] = true
		}
		if local, replicas := syncedCopies(m, syncs); [2]int64{local, replicas} != want {
			t.Errorf("%q sync: got %d and %d, want %v", syncing, local, replicas, want)
		}
	}
	for syncs, want := range map[bool]string{true: `^\*2 :1 :0$`, false: `^\*2 :0 :0$`} {
		f := newFleet(t)
		f.loops[0].Server.Syncs = syncs // the primary
		f.connect(2, "ann").expect([][2]string{{"set a 1;waitaof 1 0 0", want}, {"waitaof 1 5 0", want}})
	}
}
