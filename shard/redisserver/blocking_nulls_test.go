//go:build system

package redisserver

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis/redistest"
)

// In RESP2 a null is a string or an array, and typed clients accept only the one that Redis sends.
func TestBlockingCommandsFindNothingAsInRedis(t *testing.T) {
	t.Parallel()
	address := redistest.StartNewest(t)
	commands := []string{
		"blpop k 0.01", "brpop k {k}2 0.01", "blmove k {k}2 left right 0.01", "brpoplpush k {k}2 0.01", "blmpop 0.01 1 k left",
		"bzpopmin k 0.01", "bzpopmax k {k}2 0.01", "bzmpop 0.01 1 k min",
		"xread block 10 streams {k}s $", "xreadgroup group g c block 10 streams {k}s >",
	}
	for _, protocol := range []string{"2", "3"} {
		w, original := newWorld(t, 1), redistest.Dial(t, address)
		setup := "hello " + protocol + ";del {k}s;xgroup create {k}s g 0 mkstream"
		for line := range strings.SplitSeq(setup, ";") {
			original.Do(line)
		}
		c := w.client(setup)
		for _, command := range commands {
			call := "redis.pcall('" + strings.ReplaceAll(command, " ", "','") + "')"
			for _, pipeline := range []string{
				command, "multi;" + command + ";exec", `eval "return ` + call + `" 1 k`,
				`eval "redis.setresp(3) return type(` + call + `)" 1 k`,
			} {
				want := ""
				for line := range strings.SplitSeq(pipeline, ";") {
					want += original.Do(line)
				}
				c.out = nil
				c.send(pipeline)
				w.pass(20 * time.Millisecond)
				if string(c.out) != want {
					t.Errorf("RESP%s, %s: got %q, want %q", protocol, pipeline, c.out, want)
				}
			}
		}
	}
}
