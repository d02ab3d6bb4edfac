package redisserver

import (
	"slices"
	"testing"
	"time"
)

func TestClientKillSelectsTheClientsThatTheCallerMayKill(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		user, pipeline, reply string
		killed                []int
		audited               string
	}{
		{"admin", "client kill client:4", "+OK", []int{4}, "client:4: killed 1 bob@client:4"},
		{"admin", "client kill client:1", "+OK", []int{1}, "client:1: killed 1 admin@client:1"},
		{"admin", "client kill id 2", ":1", []int{2}, "id 2: killed 1 ann@client:2"},
		{"admin", "client kill id 1", ":0", nil, "id 1: killed 0"},
		{"admin", "client kill id 1 skipme no", ":1", []int{1}, "id 1 skipme no: killed 1 admin@client:1"},
		{"admin", "client kill user ann", ":2", []int{2, 3}, "user ann: killed 2 ann@client:2 ann@client:3"},
		{"admin", "client kill type pubsub", ":1", []int{3}, "type pubsub: killed 1 ann@client:3"},
		{"admin", "client kill laddr port:2 type normal", ":1", []int{4}, "laddr port:2 type normal: killed 1 bob@client:4"},
		{"admin", "client kill maxage 1000", ":0", nil, "maxage 1000: killed 0"},
		{"admin", "select 0;client kill id 2", ":0", nil, "id 2: killed 0"},
		{"admin", "multi;client kill id 2;set a 1;exec", "*2 :1 +OK", []int{2}, "id 2: killed 1 ann@client:2"},
		{"admin", "multi;client kill id 2;discard", "+OK", nil, ""},
		{"ann", "client kill type normal", ":1", []int{2}, "type normal: killed 1 ann@client:2"},
		{"ann", "client kill id 4", ":0", nil, "id 4: killed 0"},
		{"ann", "client kill client:4", "-ERR No such client", nil, "client:4: killed 0"},
		{"ann", "client kill user bob", "-NOPERM only an administrator may kill the connections of another user", nil, "user bob: refused"},
	} {
		f := newFleet(t)
		caller := f.connect(0, test.user)
		f.connect(1, "ann")
		f.connect(2, "ann").lastReply("subscribe news")
		f.connect(2, "bob")
		reply := caller.lastReply(test.pipeline)
		f.pass(5 * time.Millisecond)
		var killed []int
		for i, c := range f.clients {
			if c.closed == errKilled {
				killed = append(killed, 1+i)
			}
		}
		var audited []string
		if test.audited != "" {
			audited = []string{test.user + ": " + test.audited}
		}
		if reply != test.reply || !slices.Equal(killed, test.killed) || !slices.Equal(f.audited, audited) {
			t.Errorf("%s: %s: reply %q, killed %v, audited %q", test.user, test.pipeline, reply, killed, f.audited)
		}
	}
}
