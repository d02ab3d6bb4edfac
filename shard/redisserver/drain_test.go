package redisserver

import (
	"fmt"
	"strings"
	"testing"
)

func TestWritesAreSentWhenTheClientDisconnects(t *testing.T) {
	t.Parallel()
	repeat := func(format string, n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, i)
		}
		return b.String()
	}
	sets := repeat("set k%d v;", 100)
	for i, c := range []struct {
		pipeline string
		requests int
	}{
		{"mset" + repeat(" k%d v", 100), 100},
		{"del" + repeat(" k%d", 3*splitWindow), 3 * splitWindow},
		{repeat("set k%d v;", 1000) + "ping", 1000},
		{repeat("set k%d v;", 5000) + "ping", 4000},
		{"get k0;" + sets + "ping", 101},
		{sets + "get k99;scard s;ping;sadd s x", 101},
		{sets + "multi;incr a;incr a;exec", 101},
		{sets + "watch k99;multi;incr k99;exec", 101}, // the last one is WATCH
		{sets + "blpop q 0;set a 1", 100},
		{sets + strings.Repeat("command;", 1000) + "set a 1", 100},
	} {
		h := newQueueHost(t, 0)
		h.conn.server.Most = 4000
		input := encode(strings.Split(c.pipeline, ";")...)
		n, _, err := h.conn.Data(input)
		h.conn.Drain(input[n:])
		if h.conn.Closed(); err != nil || h.requests != c.requests {
			t.Errorf("pipeline %d: %d requests, want %d (%v)", i, h.requests, c.requests, err)
		}
	}
}
