package redisserver

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"pegasus/netcore/timelimit"
)

// scanAll follows a scan to its end and counts the names in its replies. Each step goes to a server
// that has seen no earlier step. command has a %s for the cursor.
func scanAll(t *testing.T, h *fakeHost, command, cursor string) (seen map[string]int, steps int) {
	t.Helper()
	seen = map[string]int{}
	for ; steps == 0 || cursor != "0"; steps++ {
		s := h.conn.server
		h.conn = New(&Server{Limits: timelimit.Default(), Routes: s.Routes, Tables: s.Tables, MaxPendingCommands: s.MaxPendingCommands, MaxBytes: s.MaxBytes}, h, 1, 1)
		words := strings.Fields(h.lastReply(fmt.Sprintf(command, cursor)))
		for len(words) > 0 && words[0] == "*1" { // the reply of EXEC
			words = words[1:]
		}
		cursor = words[2]
		if _, err := strconv.ParseUint(cursor, 10, 53); err != nil || steps > 1000 {
			t.Fatalf("%s: step %d has the cursor %q", command, steps, cursor)
		}
		for i := 5; i < len(words); i += 2 {
			seen[words[i]]++
		}
	}
	return seen, steps
}

func TestCursorsWorkOnAnyServer(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	const keys, members = 100, 2500
	for i := range keys - 1 {
		h.lastReply(fmt.Sprintf("set a-key-with-a-long-common-prefix-%d 1", i))
	}
	add := "sadd s"
	for i := range members {
		add += fmt.Sprintf(" member-%d", i)
	}
	h.lastReply(add)
	for _, tc := range []struct {
		command, cursor string
		want            int
	}{
		{"scan %s", "0", keys},
		{"sscan s %s", "0", members},
		{"multi;sscan s %s;exec", "0", members},
		// After a failover no server knows the cursor.
		{"scan %s", "12345", keys},
		{"sscan s %s", "12345", members},
	} {
		seen, steps := scanAll(t, h, tc.command, tc.cursor)
		total := 0
		for _, n := range seen {
			total += n
		}
		if len(seen) != tc.want || total != tc.want || steps < 2 {
			t.Errorf("%s from %s: %d names, %d distinct, in %d steps; want %d", tc.command, tc.cursor, total, len(seen), steps, tc.want)
		}
	}
}
