package serversim

import (
	"fmt"
	"slices"
	"time"

	"pegasus/netcore/resp"
)

// walker is the only client of its table. It fills it, lists its keys in all ways, and flushes it.
type walker struct {
	*client
	keys []string
}

func startWalker(w *world) {
	if !w.createTable(walkedTable) {
		return
	}
	w.spawn(&w.clients, func(r random) {
		k := &walker{client: w.newClient("walker", r, writer)}
		defer k.hangUp()
		for i := range 20 + r.IntN(30) {
			k.keys = append(k.keys, fmt.Sprint("key", i))
		}
		for k.fill() {
			// A fill would refresh the routes, so it is rare.
			for !r.oneIn(12) && pick(r, k.count, k.list, k.random, k.scan, k.scan)() {
			}
			k.flush()
		}
	})
}

// repeat repeats a command, through any server, until it succeeds or the run ends.
func (k *walker) repeat(writes bool, words ...string) (resp.Reply, bool) {
	for k.goesOn(k.rand.between(0, k.think)*time.Duration(k.rand.IntN(2)), draining) {
		if k.rand.oneIn(3) {
			k.hangUp()
		}
		r, result := k.do(walkedTable, words...)
		if result == succeeded {
			return r, true
		}
		for writes && result == unknown && k.phase == storming { // it may yet be executed
			k.sleep(time.Second)
		}
	}
	return resp.Reply{}, false
}

// read is repeat for a command on the whole table. It may try a script or transaction first.
func (k *walker) read(words ...string) (resp.Reply, bool) {
	began := k.now()
	if k.rand.oneIn(2) && k.use(walkedTable) {
		commands := pick(k.rand,
			[][]string{{"multi"}, words, {"exec"}}, [][]string{append([]string{"eval", "return {redis.call(unpack(ARGV))}", "0"}, words...)})
		replies := k.exchange(commands, 0, false)
		mayRefuse := !k.tables[walkedTable].joinsTags(began, k.now())
		failed := slices.ContainsFunc(replies, func(r reply) bool {
			return r.IsError() && mayRefuse || k.judge(r.Reply, words, walkedTable, began) != succeeded
		})
		if len(replies) == len(commands) && !failed {
			k.Counts["atomic walks"]++
			return replies[len(replies)-1].At(0), true
		}
	}
	return k.repeat(false, words...)
}

func (k *walker) expect(command string, ok bool, got, want int) bool {
	if ok && got != want {
		k.fail("walk", "%s finds %d keys at %v, want %d", command, got, k.now(), want)
	}
	return ok
}

func (k *walker) fill() bool {
	words := []string{"mset"}
	for _, key := range k.keys {
		words = append(words, key, "v")
	}
	_, ok := k.repeat(true, words...)
	return ok
}

func (k *walker) count() bool {
	r, ok := k.read("dbsize")
	return k.expect("DBSIZE", ok, int(r.Int()), len(k.keys))
}

func (k *walker) list() bool {
	r, ok := k.read("keys", "*")
	return k.expect("KEYS", ok, len(r.Items), len(k.keys)) && k.expect("KEYS without repeats", ok, len(addNames(map[string]bool{}, r)), len(k.keys))
}

func (k *walker) random() bool {
	r, ok := k.read("randomkey")
	if ok && r.IsNull() {
		k.fail("walk", "RANDOMKEY finds no key at %v", k.now())
	}
	return ok
}

func addNames(seen map[string]bool, names resp.Reply) map[string]bool {
	for _, name := range names.Items {
		seen[string(name.Text)] = true
	}
	return seen
}

func (k *walker) scan() bool {
	seen, count := map[string]bool{}, fmt.Sprint(2+k.rand.IntN(10))
	for cursor := "0"; ; {
		r, ok := k.repeat(false, "scan", cursor, "count", count)
		addNames(seen, r.At(1))
		cursor = string(r.At(0).Text)
		if !ok || cursor == "0" {
			k.Counts["scans"]++
			return k.expect("SCAN", ok, len(seen), len(k.keys))
		}
	}
}

func (k *walker) flush() {
	if _, ok := k.repeat(true, "flushdb"); ok {
		r, ok := k.repeat(false, append([]string{"exists"}, k.keys...)...)
		k.expect("EXISTS after FLUSHDB", ok, int(r.Int()), 0)
		k.Counts["flushes"]++
	}
}
