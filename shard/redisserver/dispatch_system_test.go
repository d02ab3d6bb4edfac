//go:build system

package redisserver

import (
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

// The real Redis may be older, so it is compared only for the commands that it knows.
func TestEveryCommandAgreesWithRedis(t *testing.T) {
	t.Parallel()
	socket, h := redistest.StartWith(t, "--slowlog-log-slower-than", "-1"), newTableHost(t)
	// These replies describe the server, its clock, its cursors or its encodings.
	ownReply := strings.Fields("scan randomkey dump object memory hello auth acl slowlog waitaof role time command info cluster readonly readwrite asking")
	eachSample(t, singleDB, func(t *testing.T, cmd *redis.Command, line string) {
		real := func(lines ...string) (replies []string) {
			conn := redistest.Dial(t, socket)
			defer conn.Close()
			for _, line := range slices.Concat([]string{"select 1"}, commandList(sampleData), lines) {
				replies = append(replies, conn.Do(line))
			}
			return replies[len(replies)-len(lines):]
		}
		theirs, _ := resp.Decode([]byte(real("command info " + cmd.Name)[0]))
		if theirs = theirs.At(0); theirs.IsNull() {
			return
		}
		ours, _ := resp.Decode([]byte(h.session("ann", singleDB, "command info "+cmd.Name)[0]))
		compareInfo(t, cmd, ours.At(0), theirs)
		if slices.Contains(ownReply, cmd.Name) {
			return
		}
		forms := [][]string{{line}}
		if cmd.NoMulti == "" && cmd.Name != "quit" {
			forms = append(forms, []string{"multi", line, "exec"})
		}
		if !cmd.Has(redis.NoScripts) && !hasFlag(theirs, "noscript") {
			forms = append(forms, []string{inScript(line)})
		}
		for _, lines := range forms {
			if got, _ := h.try(singleDB, lines...); !slices.Equal(got, real(lines...)) {
				t.Errorf("%q:\n got %q\nwant %q", lines, got, real(lines...))
			}
		}
	})
}

// compareInfo compares an entry of COMMAND INFO with that of Redis.
func compareInfo(t *testing.T, cmd *redis.Command, ours, theirs resp.Reply) {
	t.Helper()
	switch {
	case theirs.At(9).Count() > 0: // Redis describes its subcommands instead
		return
	case cmd.Name == "zrank", cmd.Name == "zrevrank": // they have an option since Redis 7.2
		return
	case cmd.Name == "spublish": // every server accepts every channel
		return
	}
	for i, field := range map[int]string{1: "arity", 3: "first key", 4: "last key", 5: "key step"} {
		if got, want := ours.At(i).Int(), theirs.At(i).Int(); got != want {
			t.Errorf("%s: %d, in Redis %d", field, got, want)
		}
	}
	for _, flag := range []string{"write", "blocking", "no_auth"} {
		// Redis does not flag a script as a write, although it may write.
		if got := hasFlag(ours, flag); got != hasFlag(theirs, flag) && cmd.Group != redis.ScriptGroup {
			t.Errorf("flag %s: %v, unlike in Redis", flag, got)
		}
	}
	// Scripts may call blocking commands since Redis 7.2.
	if hasFlag(theirs, "noscript") && !cmd.Has(redis.NoScripts|redis.Blocking) {
		t.Error("Redis does not allow it in scripts")
	}
}

func hasFlag(info resp.Reply, flag string) bool {
	return slices.ContainsFunc(info.At(2).Items, func(r resp.Reply) bool { return string(r.Text) == flag })
}
