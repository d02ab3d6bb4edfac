package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"

	"pegasus/clientlib"
	"pegasus/netcore/testenv/serial"
)

// Clients use a window of lists, which moves on so that the values stay short.
const (
	listWindow = 8
	opsPerList = 200
)

// lists is the workload list-append. A list has the numbers of the operations that appended to it.
type lists struct {
	mu    sync.Mutex
	clock int
	ops   []*listOp
	final [][]byte // set by check
}

type listOp struct {
	serial.Op[listState]
	id      int
	appends []int // keys
	err     error
}

type listState struct {
	key, bytes int
	checksum   uint32
}

// span is an interval of lists.clock.
type span struct{ from, to int }

func listKey(key int) []byte { return fmt.Append(nil, "list-", key) }

func stateOf(key int, value []byte) listState {
	return listState{key, len(value), crc32.ChecksumIEEE(value)}
}

func (o *listOp) appendedTo(value []byte) []byte {
	return fmt.Append(bytes.Clone(value), o.id, " ")
}

func (o *listOp) String() string {
	return fmt.Sprintf("operation %d (%d to %d, reads %v, appends to %v, error %v)",
		o.id, o.Began, o.Ended, o.Seen, o.appends, o.err)
}

func (l *lists) tick() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clock++
	return l.clock
}

// count bounds the keys that have been used.
func (l *lists) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.ops)/opsPerList + listWindow
}

func (l *lists) pick(r *rand.Rand, n int) []int {
	keys, first := r.Perm(listWindow)[:n], l.count()-listWindow
	for i := range keys {
		keys[i] += first
	}
	return keys
}

// record runs an operation, which notes its reads and appends.
func (l *lists) record(run func(*listOp) error) error {
	o := new(listOp)
	o.Began = l.tick()
	l.mu.Lock()
	o.id, l.ops = len(l.ops), append(l.ops, o)
	l.mu.Unlock()
	if o.err = run(o); o.err == nil {
		o.Ended = l.tick()
	}
	return o.err
}

// update reads up to four lists, and appends to some of them.
func (l *lists) update(ctx context.Context, tb *clientlib.Table, r *rand.Rand) error {
	keys := l.pick(r, 2+r.IntN(3))
	return l.record(func(o *listOp) error {
		o.appends = keys[r.IntN(len(keys)):] // so the home may be only read
		return tb.Update(ctx, func(tx *clientlib.Tx) error {
			o.Seen = nil
			for _, key := range keys {
				value, err := tx.Get(listKey(key), nil)
				if err != nil {
					return err
				}
				o.Seen = append(o.Seen, stateOf(key, value))
				if slices.Contains(o.appends, key) {
					tx.Set(listKey(key), nil, o.appendedTo(value))
				}
			}
			return nil
		})
	})
}

func (l *lists) read(ctx context.Context, tb *clientlib.Table, r *rand.Rand) error {
	keys, x := l.pick(r, 2+r.IntN(3)), tb.Txn()
	for _, key := range keys {
		x.Then(clientlib.OpGet(listKey(key), nil))
	}
	return l.record(func(o *listOp) error {
		result, err := x.Commit(ctx)
		for i := 0; err == nil && i < len(keys); i++ {
			o.Seen = append(o.Seen, stateOf(keys[i], result.Results[i].Value))
		}
		return err
	})
}

// get reads all lists of the window in turn, so that it can notice half a transaction.
func (l *lists) get(ctx context.Context, tb *clientlib.Table, r *rand.Rand) error {
	for _, key := range l.pick(r, listWindow) {
		if _, err := l.getList(ctx, tb, key); err != nil {
			return err
		}
	}
	return nil
}

func (l *lists) getList(ctx context.Context, tb *clientlib.Table, key int) (value []byte, _ error) {
	err := l.record(func(o *listOp) (err error) {
		value, err = tb.Get(ctx, listKey(key), nil)
		o.Seen = []listState{stateOf(key, value)}
		return err
	})
	return value, err
}

func (l *lists) checkAndSet(ctx context.Context, tb *clientlib.Table, r *rand.Rand) error {
	key, check := l.pick(r, 1)[0], clientlib.CheckTypeBytesEqual
	value, err := l.getList(ctx, tb, key)
	if err != nil {
		return err
	}
	if value == nil {
		check = clientlib.CheckTypeValueNotExist
	}
	return l.record(func(o *listOp) error {
		o.Seen, o.appends = []listState{stateOf(key, value)}, []int{key}
		result, err := tb.CheckAndSet(ctx, listKey(key), nil, check, value, nil, o.appendedTo(value),
			&clientlib.CheckAndSetOptions{ReturnCheckValue: true})
		if err == nil && !result.SetSucceed {
			o.Seen, o.appends = []listState{stateOf(key, result.CheckValue)}, nil
		}
		return err
	})
}

// parse returns the states through which each list has gone, and the operations that have taken
// effect. Each of those must have all its appends once.
func (l *lists) parse(t *testing.T, values [][]byte) ([][]serial.Version[listState], map[int]bool) {
	t.Helper()
	states, appends := make([][]serial.Version[listState], len(values)), map[int][]int{}
	for key, value := range values {
		add := func(end, writer int) {
			v := serial.Version[listState]{ID: stateOf(key, value[:end]), Writer: writer}
			states[key] = append(states[key], v)
		}
		end := 0
		add(end, serial.Initial)
		for element := range bytes.FieldsSeq(value) {
			id, err := strconv.Atoi(string(element))
			if err != nil || id >= len(l.ops) {
				t.Fatalf("list %d is %q", key, value)
			}
			end += len(element) + 1
			add(end, id)
			appends[id] = append(appends[id], key)
		}
	}
	applied := map[int]bool{}
	for id, keys := range appends {
		applied[id] = true
		if !slices.Equal(keys, slices.Sorted(slices.Values(l.ops[id].appends))) {
			t.Fatalf("%v is in the lists %v", l.ops[id], keys)
		}
	}
	return states, applied
}

// check checks the history against the final lists.
func (l *lists) check(t *testing.T, final [][]byte) {
	t.Helper()
	l.final = final
	states, applied := l.parse(t, final)
	var history []serial.Op[listState]
	for id, o := range l.ops {
		acknowledged := o.err == nil && len(o.appends) > 0
		if applied[id] != acknowledged && !errors.Is(o.err, clientlib.ErrUnknownOutcome) {
			t.Fatalf("%v has taken effect: %v", o, applied[id])
		}
		history = append(history, o.Op)
		if o.err != nil && !applied[id] {
			history[id].Seen = nil // no commit has validated the reads
		}
	}
	cycle := serial.Check(history, states, func(reader int, seen listState) {
		t.Fatalf("%v: list %d never had that state; it ends as %q", l.ops[reader], seen.key, final[seen.key])
	})
	for _, id := range cycle {
		t.Errorf("in a cycle of dependencies: %v", l.ops[id])
	}
}

// checkCopy checks the lists of a moment within a span.
func (l *lists) checkCopy(t *testing.T, values [][]byte, s span) {
	t.Helper()
	for key, value := range values {
		if !bytes.HasPrefix(l.final[key], value) {
			t.Fatalf("list %d is %q in the copy, and ends as %q", key, value, l.final[key])
		}
	}
	_, applied := l.parse(t, values)
	for id, o := range l.ops {
		due := o.err == nil && len(o.appends) > 0 && o.Ended < s.from
		if due && !applied[id] || applied[id] && o.Began > s.to {
			t.Fatalf("%v is in the copy of %v: %v", o, s, applied[id])
		}
	}
}
