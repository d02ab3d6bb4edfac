package keymoves

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// TestKeysStayWholeAcrossPartitions renames and copies every type and class of key in the spread
// layout, onto other keys. Then they expire, and their records are reclaimed.
func TestKeysStayWholeAcrossPartitions(t *testing.T) {
	t.Parallel()
	socket := redistest.Start(t)
	s, _ := startSite(t, "near")
	s.shell.Succeeds(t, "pegasus-shell create spread -p 16 -r 1 -e redis.layout=spread,redis.notify_keyspace_events=Ex")
	w := &world{T: t, random: testenv.Rand(t), socket: socket, table: s.open(t, "spread", "spread"), redis: dial(t, "unix", socket)}
	w.keys = w.addKeys(w.table, 1, func(k *key) bool { return !strings.Contains(k.class.name, "fleeting") })

	for i, k := range w.keys {
		clone := *k
		clone.name = fmt.Sprint("copy", i)
		w.reset(w.table, clone.decoy())
		w.onBothSides(cmd("COPY", k.name, clone.name, "REPLACE"))
		w.keys = append(w.keys, &clone)

		from := k.name
		k.name = fmt.Sprint("renamed", i)
		w.reset(w.table, k.decoy())
		w.onBothSides(cmd("RENAME", from, k.name))
	}
	w.settle()
	w.expireAfterAMove()
	w.awaitNoRecords()
}

func (w *world) onBothSides(c command) {
	w.Helper()
	if got, want := w.table.do(c), w.redis.do(c); got.IsError() || render(got) != render(want) {
		w.Fatalf("%v: got %q %q, Redis answers %q", c, render(got), got.Text, render(want))
	}
}

// expireAfterAMove gives each key a near expiry and moves it. Without being read, it must be
// notified once, under its new name and not before its time.
func (w *world) expireAfterAMove() {
	subscriber := redistest.Dial(w, w.table.site.redis)
	subscriber.Do("select " + w.table.name)
	subscriber.Do("psubscribe __keyevent@*:expired")
	deadlines := map[string]int64{}
	for i, k := range w.keys {
		name := fmt.Sprint("expiring", i)
		commands := []command{cmd("PEXPIRE", k.name, 1500), cmd("PEXPIRETIME", k.name), cmd("RENAME", k.name, name)}
		if i%2 == 0 {
			commands = append(commands[:2], cmd("COPY", k.name, name), cmd("DEL", k.name))
		}
		reply, err := w.table.transaction(commands...)
		w.must(err)
		if reply.At(0).Int() == 1 { // a random write may have deleted the key
			deadlines[name] = reply.At(1).Int()
		}
	}
	for len(deadlines) > 0 {
		subscriber.Send(nil) // renews the deadline
		message, _ := resp.Decode([]byte(subscriber.Reply()))
		name := string(message.At(3).Text)
		deadline, expected := deadlines[name]
		if early := deadline - time.Now().UnixMilli(); !expected || early > 0 {
			w.Fatalf("the expiry of %q is notified; expected: %v, %d ms early", name, expected, early)
		}
		delete(deadlines, name)
		if !w.read(w.table.conn, &key{name: name}).absent() {
			w.Fatalf("%s exists after its notification", name)
		}
	}
}

func (w *world) awaitNoRecords() {
	ctx, cancel := context.WithTimeout(w.Context(), 2*testenv.Timeout) // it outlasts the wait
	defer cancel()
	native, err := w.table.client.OpenTable(ctx, w.table.name)
	w.must(err)
	testenv.Converges(w, "the records of all keys are reclaimed", func() error {
		scanner, err := native.GetOrderedScanner(ctx, &clientlib.ScannerOptions{})
		if err != nil {
			return err
		}
		defer scanner.Close()
		left := map[string]int{}
		for r, err := range scanner.All(ctx) {
			if err != nil {
				return err
			}
			// Scripts stay, and so do the index entries of the former, distant expiries.
			if name := string(r.HashKey); name != "\x00scripts" && !strings.HasPrefix(name, "\x00redis:due") {
				left[name]++
			}
		}
		if len(left) > 0 {
			return fmt.Errorf("records by hash key: %#v", left)
		}
		return nil
	})
}
