package redisserver

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

const manyKeys = 2*maxSplitWindow + 10

// commandWithManyKeys returns a command with manyKeys arguments of a format.
func commandWithManyKeys(name, format string) string {
	var line strings.Builder
	for i := range manyKeys {
		fmt.Fprintf(&line, " "+format, i)
	}
	return name + line.String()
}

func TestCommandsWithManyKeysKeepTheirOrder(t *testing.T) {
	t.Parallel()
	last := fmt.Sprint(manyKeys - 1)
	newFakeHost(t, 1).expect([][2]string{
		{commandWithManyKeys("mset", "k%d %[1]d") + ";get k" + last, " " + last + "$"},
		{commandWithManyKeys("mget", "k%d"), fmt.Sprintf(`^\*%d \$1 0 .* %s$`, manyKeys, last)},
		{commandWithManyKeys("del", "k%d") + ";set k" + last + " 1;dbsize", "^:1$"},
	})
}

func TestCommandWithManyKeysStopsAtAFailure(t *testing.T) {
	t.Parallel()
	h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
	h.conn = New(h.conn.server, h, 1, 1)
	if _, _, err := h.conn.Data(encode(commandWithManyKeys("del", "k%d"))); err != nil || len(h.sent) != initialWindow {
		t.Fatalf("%d requests before any reply, want %d (%v)", len(h.sent), initialWindow, err)
	}
	h.answer(h.sent[0], proto.ErrDiskInsufficient, nil)
	for i := 1; i < len(h.sent); i++ {
		h.answer(h.sent[i], proto.ErrOK, valueResult([]byte(":1\r\n")))
		h.conn.Resume()
	}
	h.run(encode("ping"))
	if got := string(h.out); got != "-ERR the command was executed for some of its keys only: another key got ERR ERR_DISK_INSUFFICIENT\r\n+PONG\r\n" || len(h.sent) != maxSplitWindow {
		t.Errorf("got %q after %d requests", got, len(h.sent))
	}
}

func TestLargePartsOfACommandStartFewAtATime(t *testing.T) {
	t.Parallel()
	h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
	h.conn = New(h.conn.server, h, 1, 1)
	h.conn.server.MaxBytes = 8 << 20
	line, value := "mset", strings.Repeat("v", maxSplitWindowBytes/4-100)
	for i := range 20 {
		line += fmt.Sprint(" k", i, " ", value)
	}
	if _, _, err := h.conn.Data(encode(line)); err != nil || len(h.sent) != 4 {
		t.Fatalf("%d requests before any reply, want 4 (%v)", len(h.sent), err)
	}
	for i := 0; i < len(h.sent); i++ {
		h.answer(h.sent[i], proto.ErrOK, valueResult(okReply))
		h.step()
	}
	if got := string(h.out); got != "+OK\r\n" || len(h.sent) != 20 {
		t.Errorf("got %q after %d requests", got, len(h.sent))
	}
}

func TestLargeRepliesNarrowTheWindow(t *testing.T) {
	w := window{limit: maxWindow}
	for size, want := range map[int]int{100: maxWindow, 64 << 10: maxExpectedReplyBytes/(64<<10) + 1, 48 << 20: minWindow} {
		for range 100 {
			w.recordReplySize(size)
		}
		for w.inFlight = 0; w.hasCapacity(&windowEntry{}, 0, 0); w.inFlight++ {
		}
		if w.inFlight < want-1 || w.inFlight > want {
			t.Errorf("replies of %d bytes: %d requests in flight, want %d", size, w.inFlight, want)
		}
	}
}
