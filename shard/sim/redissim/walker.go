package redissim

import (
	"fmt"
	"strings"
	"time"

	"pegasus/netcore/resp"
)

// walker is the only client of its table. It fills it, lists its keys in all ways, and flushes it.
type walker struct {
	w       *world
	rand    random
	sockets [portCount]*socket
	keys    []string
	// hurries omits the next pause, so that a command meets the intents of an answered MSET.
	hurries bool
}

func startWalker(w *world) {
	k := &walker{w: w, rand: w.newRand()}
	for i := range 20 + k.rand.IntN(30) {
		k.keys = append(k.keys, fmt.Sprint("key", i))
	}
	w.working++
	k.fill()
}

// do repeats a command, through any port, until it succeeds.
func (k *walker) do(command string, then func(resp.Reply)) {
	pause := k.rand.between(0, 100*time.Millisecond)
	if k.hurries {
		pause, k.hurries = 0, false
	}
	k.w.after(pause, func() {
		port, commands := k.rand.IntN(portCount), []string{command}
		if !k.sockets[port].usable() {
			k.sockets[port], commands = k.w.dial(port), []string{"select " + walkedTable, command}
		}
		k.sockets[port].send(0, commands, func(e *exchange) {
			if e.complete() {
				then(e.replies[len(commands)-1].Reply)
			} else {
				k.do(command, then)
			}
		})
	})
}

func (k *walker) expect(what string, got, want int) {
	if got != want {
		k.w.fail("walk", "%s: %d keys, want %d", what, got, want)
	}
}

func (k *walker) fill() {
	if !k.w.storming() {
		for _, s := range k.sockets {
			if s.usable() {
				s.close()
			}
		}
		k.w.working--
		return
	}
	k.do("mset "+strings.Join(k.keys, " v ")+" v", func(resp.Reply) {
		k.hurries = k.w.ledger != nil
		k.list()
	})
}

// list lists the keys in one way. A fill would refresh the routes, so it is rare.
func (k *walker) list() {
	switch choice := k.rand.IntN(12); {
	case choice == 0, choice < 3 && k.w.ledger != nil, !k.w.storming():
		k.flush()
	case choice < 4:
		k.do("dbsize", func(r resp.Reply) {
			k.expect("DBSIZE", int(r.Int()), len(k.keys))
			k.list()
		})
	case choice < 7:
		k.do("keys *", func(r resp.Reply) {
			k.expect("KEYS", r.Count(), len(k.keys))
			k.expect("KEYS without repeats", len(addNames(map[string]bool{}, r)), len(k.keys))
			k.list()
		})
	case choice < 8:
		k.do("randomkey", func(r resp.Reply) {
			if r.IsNull() {
				k.w.fail("walk", "RANDOMKEY finds no key")
			}
			k.list()
		})
	default:
		k.scan("0", 2+k.rand.IntN(10), map[string]bool{})
	}
}

func addNames(seen map[string]bool, names resp.Reply) map[string]bool {
	for _, name := range names.Items {
		seen[string(name.Text)] = true
	}
	return seen
}

func (k *walker) scan(cursor string, count int, seen map[string]bool) {
	k.do(fmt.Sprint("scan ", cursor, " count ", count), func(r resp.Reply) {
		if addNames(seen, r.At(1)); string(r.At(0).Text) != "0" {
			k.scan(string(r.At(0).Text), count, seen)
			return
		}
		k.w.Counts.Scans++
		k.expect("SCAN", len(seen), len(k.keys))
		k.list()
	})
}

func (k *walker) flush() {
	k.do("flushdb", func(resp.Reply) {
		k.do("exists "+strings.Join(k.keys, " "), func(r resp.Reply) {
			k.w.Counts.Flushes++
			k.expect("after FLUSHDB", int(r.Int()), 0)
			k.fill()
		})
	})
}
