package conflicts

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// The writes of a table are one fixed sequence, so a number describes every state that it had. They
// go through the Redis port, whose keys keep their names in another layout.
const (
	// coldKeys are written first, and then deleted one by one. A stale copy would bring them back.
	coldKeys = 256
	hotKeys  = 16
	// marker is a cold key that is never deleted.
	marker = "cold:0"
	// writePause limits the rate of a writer.
	writePause = 20 * time.Millisecond
)

// write returns the nth write. An empty value deletes the key.
func write(n int64) (key, value string) {
	switch later := n - coldKeys; {
	case later < 0:
		return fmt.Sprint("cold:", n), "v"
	case later%3 == 0:
		return fmt.Sprint("cold:", 1+later/3%(coldKeys-1)), ""
	}
	return fmt.Sprint("hot:", n%hotKeys), strconv.FormatInt(n, 10)
}

// span is a range of write counts.
type span struct{ least, most int64 }

// matches reports whether records are the state after a number of writes within the span.
func (s span) matches(records map[string]string) bool {
	state := map[string]string{}
	for n := int64(0); n <= s.most; n++ {
		if n >= s.least && maps.Equal(state, records) {
			return true
		}
		key, value := write(n)
		state[key] = value
		if value == "" {
			delete(state, key)
		}
	}
	return false
}

// writer sends the sequence to a table, one write at a time.
type writer struct {
	table atomic.Pointer[string]
	done  atomic.Int64 // acknowledged writes
	stop  func()
}

// start continues the sequence until stop is called. A failed write is repeated.
func (w *writer) start(t *testing.T, port string) {
	var stopping atomic.Bool
	stopped := make(chan struct{})
	w.stop = func() { stopping.Store(true); <-stopped }
	conn := redistest.Dial(t, port)
	t.Cleanup(w.stop)
	go func() {
		defer close(stopped)
		for selected := false; !stopping.Load(); {
			command := "SELECT " + *w.table.Load()
			if key, value := write(w.done.Load()); selected && value == "" {
				command = "DEL " + key
			} else if selected {
				command = "SET " + key + " " + value
			}
			reply, err := conn.Try(command)
			if err != nil { // the port closes the connections to a table that is gone
				conn.Redial()
			}
			ok := err == nil && reply[0] != '-'
			if ok && selected {
				w.done.Add(1)
			}
			selected = ok
			if !ok || w.done.Load() > coldKeys {
				time.Sleep(writePause)
			}
		}
	}()
}

// advance waits until every hot key has been written again, and some cold keys are deleted.
func (w *writer) advance(t *testing.T) {
	t.Helper()
	goal := max(w.done.Load(), coldKeys) + 3*hotKeys
	testenv.Eventually(t, "the writer to advance", func() bool { return w.done.Load() >= goal })
}

// since returns the states from an earlier count until now. One write may be in flight.
func (w *writer) since(count int64) span { return span{count, w.done.Load() + 1} }

// read scans a table, and returns the writer's records and the number of bulk-loaded ones.
func read(conn *redistest.Conn, table string) (records map[string]string, loaded int, err error) {
	ask := func(command string) (leaves []string) {
		if err != nil {
			return nil
		}
		var reply string
		if reply, err = conn.Try(command); err == nil && reply[0] == '-' {
			err = fmt.Errorf("%.20s: %s", command, reply)
		}
		return fixture.Leaves(reply)
	}
	ask("SELECT " + table)
	keys := ask("KEYS *")
	values := ask("MGET absent " + strings.Join(keys, " "))
	if err != nil {
		return nil, 0, err
	}
	records = map[string]string{}
	for i, key := range keys {
		if strings.HasPrefix(key, "load:") {
			loaded++
		} else {
			records[key] = values[1+i]
		}
	}
	return records, loaded, nil
}
