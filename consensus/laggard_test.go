package consensus

import (
	"testing"

	"pegasus/netcore/proto"
)

func TestLaggard(t *testing.T) {
	a, b := proto.NodeID{1}, proto.NodeID{2}
	for name, c := range map[string]struct {
		second peer
		want   proto.NodeID
	}{
		"behind":               {peer{required: true, acked: 4, sentAt: 1}, b},
		"ahead":                {peer{required: true, acked: 6, sentAt: 20}, a},
		"acknowledged later":   {peer{required: true, acked: 5, sentAt: 11}, b},
		"acknowledged earlier": {peer{required: true, acked: 5, sentAt: 9}, a},
		"equal":                {peer{required: true, acked: 5, sentAt: 10}, proto.NodeID{}},
		"not required":         {peer{acked: 1}, a},
	} {
		c.second.node = b
		r := &Replica{peers: []*peer{{node: a, required: true, acked: 5, sentAt: 10}, &c.second}}
		if got := r.Laggard(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
