package redisport

import (
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

// TestWaitsThroughAnotherType has a key be a string for a while, and then get what a client waits for.
func TestWaitsThroughAnotherType(t *testing.T) {
	h := newFakeHost(t, 1)
	p := h.parts[proto.KeyHash([]byte("k"))%fakeParts]
	if _, _, err := h.conn.Data([]byte("blpop k 0\r\n")); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"del k", "set k string", "del k", "rpush k job"} {
		p.one(t, line)
		for range 500 { // milliseconds of the host
			h.step()
		}
	}
	if got := string(h.out); got != "*2\r\n$1\r\nk\r\n$3\r\njob\r\n" {
		t.Errorf("the reply is %q", got)
	}
	p.one(t, "set k string")
	h.out = nil
	if h.run([]byte("blpop k 0\r\n")); !strings.HasPrefix(string(h.out), "-WRONGTYPE") {
		t.Errorf("for a key that is a string from the start: %q", h.out)
	}
}
