package migration

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"pegasus/engine/redis/redistest"
)

// layoutCheck runs redis_import --check for a spread table.
func (m *move) layoutCheck() {
	m.expect("create wide -r 1 -p 2 -e redis.layout=spread", 0)
	defer m.expect("drop wide --yes", 0)
	check := func(wantCode int, want string, args ...string) {
		m.t.Helper()
		out, code := m.Exec(m.t, append([]string{"redis_import", "--check", m.url, "-t", "wide", "-j"}, args...), "")
		var doc struct {
			Findings []struct{ Level, Topic, Subject string }
			Summary  struct{ Layout string }
		}
		err := json.Unmarshal([]byte(out[max(strings.IndexByte(out, '{'), 0):]), &doc)
		got := doc.Summary.Layout
		for _, f := range doc.Findings {
			if f.Topic == "layout" {
				got += fmt.Sprintf(", %s %s", f.Level, f.Subject)
			}
		}
		if err != nil || code != wantCode || got != want {
			m.t.Errorf("%v: got %q, exit code %d, %v; want %q:\n%s", args, got, code, err, want, out)
		}
	}
	// monitored checks while a client repeats a command.
	monitored := func(command string, wantCode int, want string) {
		m.t.Helper()
		conn := redistest.Dial(m.t, strings.TrimPrefix(m.url, "unix://"))
		var done atomic.Bool
		var running sync.WaitGroup
		running.Go(func() {
			for !done.Load() {
				if _, err := conn.Try(command); err != nil {
					m.t.Error(err)
					return
				}
			}
		})
		check(wantCode, want, "--monitor", "1s")
		done.Store(true)
		running.Wait()
	}
	m.redis.Must("SET", "a", "1")
	m.redis.Must("RENAME", "a", "b")
	check(0, "spread")
	m.redis.Must("EVAL", "return 1", 0)
	check(5, "undecided, warning EVAL")
	const script = `EVAL "return redis.call('mget', 'a', 'b')" 1 a`
	monitored(script, 5, "undecided, warning EVAL") // the first script is still unknown
	m.redis.Must("SCRIPT", "FLUSH")
	monitored(script, 0, "spread")
	m.redis.Must("SETRANGE", "b", 17<<20, "v")
	monitored(script, 5, "undecided, warning EVAL, warning MGET, warning RENAME")
}
