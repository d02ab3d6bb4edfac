//go:build system

package redis

import (
	"os"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
)

func TestLuaRepliesEqualThoseOfRedis(t *testing.T) {
	t.Parallel()
	compareScripts(t, inMemory)
}

func compareScripts(t *testing.T, newTarget targetMaker) {
	text, err := os.ReadFile("testdata/scripts.txt")
	if err != nil {
		t.Fatal(err)
	}
	b, original := newTarget(t), redistest.Dial(t, redistest.Start(t))
	for _, version := range []string{"2", "3"} {
		original.Do("hello " + version)
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "# ") {
				continue
			}
			source, loose := strings.CutPrefix(line, "~")
			if !strings.Contains(source, `\r\n`) {
				source = strings.ReplaceAll(source, `\n`, "\n")
			}
			command := evalCommand("eval", source, "2", "{t}a", "{t}b", "010", "3", "x")
			req := &proto.RedisRequest{HashKey: []byte("t"), Commands: command, V3: version == "3"}
			original.Do("flushall")
			original.Send(command)
			replyOf(t, b, false, "del {t}a {t}b")
			got, want := b.run(req), original.Reply()
			if loose && want[0] == '-' {
				got, want = strings.Fields(got)[0], strings.Fields(want)[0]
			}
			if got != want {
				t.Errorf("RESP%s: %s\n got %q\nwant %q", version, line, got, want)
			}
		}
		if t.Failed() {
			return
		}
	}
}
