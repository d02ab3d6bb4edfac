package redisserver

import (
	"strings"
	"testing"
)

func TestClientReplyDropsRepliesButExecutesCommands(t *testing.T) {
	t.Parallel()
	for pipeline, want := range map[string]string{
		"client reply off;set a 1;get a;mset b 2 c 3;mget a b;nonsense;ping;multi;incr a;exec;client reply on;mget a c": "+OK *2 $1 2 $1 3",
		"set a 1;client reply skip;get a;incr a;client reply skip;ping;get a":                                           "+OK :2 $1 2",
		"client reply skip;client reply skip;echo a;echo b":                                                             "$1 b",
		"client reply off;client reply skip;echo a;echo b;reset;echo c":                                                 "+RESET $1 c",
		"client reply off;blpop q 0.01;dbsize;client reply on":                                                          "+OK",
		"client reply never;ping": "-ERR syntax error +PONG",
	} {
		h := newFakeHost(t, 1)
		h.run(encode(strings.Split(pipeline, ";")...))
		if got := strings.Join(strings.Fields(string(h.out)), " "); got != want {
			t.Errorf("%s: got %q, want %q", pipeline, got, want)
		}
	}
}
