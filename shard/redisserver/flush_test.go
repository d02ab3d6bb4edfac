package redisserver

import (
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

func TestFlushAlsoWorksWithPrimariesThatKnowNoCursor(t *testing.T) {
	t.Parallel()
	const arity = "-ERR wrong number of arguments for 'wipe' command\r\n"
	w := wiper{conn: newFakeHost(t, 1).conn}
	call := &Call{seen: &route.Map{Entries: make([]route.Entry, 2)}}
	for _, step := range []struct {
		reply string
		part  int32
		next  []string
	}{
		{arity, 0, []string{"*1", "$4", "wipe"}},
		{":7\r\n", 0, []string{"*1", "$4", "wipe"}},
		{":0\r\n", 1, []string{"*2", "$4", "wipe", "$0"}},
		{"$2\r\nab\r\n", 1, []string{"*2", "$4", "wipe", "$2", "ab"}},
	} {
		var req proto.RedisRequest
		final := w.advance(call, []byte(step.reply))
		if err := req.DecodeArgs(call.Args); err != nil || final != nil || call.part != step.part || !slices.Equal(strings.Fields(string(req.Commands)), step.next) {
			t.Fatalf("after %q: final reply %q, partition %d, request %q, error %v", step.reply, final, call.part, req.Commands, err)
		}
	}
	if final := w.advance(call, []byte("$0\r\n\r\n")); string(final) != "+OK\r\n" {
		t.Errorf("final reply %q", final)
	}
}
