package crosstag

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/engine/watch"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/fairshare"
)

const (
	partitions = 4
	// maxCheckedLocks bounds the quadratic time of checkLocks.
	maxCheckedLocks = 100
)

// rig is a table whose partitions carry out the steps of one transaction at a time.
type rig struct {
	t       testing.TB
	stores  [partitions]*mem.Store
	envs    [partitions]rrdb.Env
	watches watch.Table
	layout  txn.Layout

	clock         int64
	roundTime     time.Duration
	memoryLimit   int // 0: no limit
	workers       *fairshare.Workers
	account       *fairshare.Account
	timers        []timer
	beforeRun     func() // beforeRun, unless nil, precedes all work off the loop.
	droppedExpiry uint32 // engine.Upkeep.DroppedExpiry
	tracker       proto.Tracker
	afterRound    func(*Transaction) (goOn bool)
	isTaken       func(txn.Lock) bool // It selects the further locks that meet a conflict.

	// These describe the latest transaction.
	rounds, attempts int
	parts            []txn.Part
	events           []redis.Event
	tracked          [partitions][]string
	writers          []proto.Tracker
}

func testEnv() rrdb.Env {
	return rrdb.Env{
		NowEpoch: 300_000_000, TimestampUS: 1, PartitionVersion: -1, DataVersion: engine.DataV1, Version: clusterversion.Latest, RedisHeads: true,
	}
}

func newRig(t testing.TB) *rig {
	r := &rig{t: t, account: fairshare.NewLedger(new(fairshare.Activity)).Account(1)}
	for i := range partitions {
		r.stores[i], r.envs[i] = mem.New(mem.Options{}), testEnv()
		r.envs[i].RedisSpread, r.envs[i].GPID.Part = true, int32(i)
		r.envs[i].Watches = r.watches.NewSet(uint64(i+1), func(watch.Key) bool { return false })
	}
	txn.OpenEmpty(idleHost{}, new(txn.Stats), txn.Range{Count: partitions}, 1).Begin(layoutRecorder{layout: &r.layout}, txn.Options{})
	return r
}

type idleHost struct{ txn.Host }

func (idleHost) Now() int64                  { return 0 }
func (idleHost) After(time.Duration, func()) {}

type layoutRecorder struct {
	txn.Transaction
	layout *txn.Layout
}

func (l layoutRecorder) Divide(layout txn.Layout, _ func([]txn.Part)) { *l.layout = layout }

func (r *rig) FreshEnv() *rrdb.Env    { return &r.envs[0] }
func (r *rig) Now() int64             { return r.clock }
func (r *rig) Reserve(bytes int) bool { return r.memoryLimit == 0 || bytes <= r.memoryLimit }

type timer struct {
	at int64
	fn func()
}

func (r *rig) After(d time.Duration, fn func()) {
	r.timers = append(r.timers, timer{r.clock + int64(d), fn})
}

// advance moves the clock, and runs the timers that are due.
func (r *rig) advance(d time.Duration) {
	r.clock += int64(d)
	pending := r.timers
	r.timers = nil
	for _, t := range pending {
		if t.at <= r.clock {
			t.fn()
		} else {
			r.timers = append(r.timers, t)
		}
	}
}

func (r *rig) Run(_ bool, work, done func()) {
	if r.beforeRun != nil {
		r.beforeRun()
	}
	work()
	done()
}

func encode(lines ...string) (commands []byte) {
	for _, line := range lines {
		commands = resp.AppendCommand(commands, bytes.Fields([]byte(line))...)
	}
	return commands
}

func script(source string, keys ...string) []byte {
	words := [][]byte{[]byte("eval"), []byte(source), {byte('0' + len(keys))}}
	for _, key := range keys {
		words = append(words, []byte(key))
	}
	return resp.AppendCommand(nil, words...)
}

// do runs one command, or several as a transaction.
func (r *rig) do(lines ...string) string { return r.run(encode(lines...), len(lines) > 1) }

func (r *rig) run(commands []byte, together bool) string {
	r.t.Helper()
	x := &Transaction{Host: r, Write: true, Workers: r.workers, Account: r.account}
	x.Request = proto.RedisRequest{HashKey: []byte("home"), Commands: commands, Together: together, CrossTag: true, Tracker: r.tracker}
	r.rounds, r.attempts, r.tracked, r.writers = 0, 0, [partitions][]string{}, nil
	var parts []txn.Part
	for again := true; again; r.attempts++ {
		parts, again = r.attempt(x)
	}
	for _, part := range parts {
		if len(part.Writes) > 0 {
			keystore.EachEffectKey(Effects(part.Writes), func(raw []byte) {
				if len(raw) > 0 && len(part.Locks) < maxCheckedLocks {
					r.checkLocks(&part, raw, true)
				}
			})
			r.resolve(part.Range.Index, Effects(part.Writes))
		}
	}
	r.events = x.Result.Events
	return string(x.Result.Reply)
}

// attempt returns the parts after the evaluation, or whether another attempt must follow.
func (r *rig) attempt(x *Transaction) (parts []txn.Part, again bool) {
	x.Divide(r.layout, func(divided []txn.Part) { parts = divided })
	for i := range parts {
		parts[i].More = parts[i].Reads
	}
	for more := true; more; {
		if r.isTaken != nil && slices.ContainsFunc(parts, func(part txn.Part) bool { return slices.ContainsFunc(part.MoreLocks, r.isTaken) }) {
			return nil, true
		}
		r.read(parts)
		if r.afterRound != nil && !r.afterRound(x) {
			return nil, false
		}
		evaluated := false
		x.Evaluate(parts, func(added ...txn.Part) { parts, evaluated = append(parts, added...), true })
		for !evaluated && len(r.timers) > 0 {
			r.advance(workerCheckInterval)
		}
		if parts[0].Stale {
			return nil, true
		}
		more = slices.ContainsFunc(parts, func(part txn.Part) bool { return len(part.More) > 0 })
	}
	r.parts = parts
	return parts, false
}

// checkLocks fails unless a part has locked the hash key of a record.
func (r *rig) checkLocks(part *txn.Part, raw []byte, write bool) {
	hash := proto.KeyHash(hashKeyOf(raw))
	if !slices.ContainsFunc(part.Locks, func(l txn.Lock) bool { return l == txn.WholePartition || l.Hash == hash && (l.Write || !write) }) {
		r.t.Fatalf("partition %d has no lock for %q", part.Range.Index, raw)
	}
}

func (r *rig) work(i int32) *redis.Work {
	w := new(redis.Work)
	w.Env, w.Store, w.Tier = &r.envs[i], r.stores[i], engine.TierAll
	return w
}

func (r *rig) read(parts []txn.Part) {
	r.rounds++
	r.advance(r.roundTime)
	for i := range parts {
		part := &parts[i]
		part.Result, part.Locks, part.MoreLocks = nil, append(part.Locks, part.MoreLocks...), nil
		if len(part.More) == 0 {
			continue
		}
		w := r.work(part.Range.Index)
		var access *redis.Access
		part.Result, access = Read(w, part.More)
		if w.Err != nil || !w.Idle() {
			r.t.Fatalf("a read has failed or written: %v", w.Err)
		}
		r.checkReads(part)
		NoteCompaction(part.More, part.Result, r.droppedExpiry)
		part.More = nil
		r.track(part.Range.Index, access)
	}
}

func (r *rig) checkReads(part *txn.Part) {
	var records recordCache
	records.load(part.Result[headerLen:])
	for raw := range records.points {
		if len(part.Locks) < maxCheckedLocks {
			r.checkLocks(part, []byte(raw), false)
		}
	}
}

func (r *rig) track(i int32, access *redis.Access) {
	if access == nil {
		return
	}
	for _, read := range access.Reads {
		r.tracked[i] = append(r.tracked[i], fmt.Sprint(string(read.Name), " ", read.Overwritten))
	}
	r.writers = append(r.writers, access.By)
}

func (r *rig) resolve(i int32, effects []byte) {
	w := r.work(i)
	w.Native(len(effects), func() bool {
		w.Replay(effects, func(key []byte) bool {
			if partitionOf(string(hashKeyOf(key))) != i {
				r.t.Errorf("partition %d has got the record %q", i, key)
			}
			return true
		})
		return true
	})
	r.track(i, AccessOf(effects))
	flush(r.t, w, r.stores[i])
}

func partitionOf(name string) int32 {
	if strings.HasPrefix(name, "\x00") { // the hash key of a due entry
		return int32(proto.KeyHash([]byte(name)) % partitions)
	}
	return int32(proto.KeyHash(keystore.HashKey([]byte(name))) % partitions)
}

func flush(t testing.TB, w *redis.Work, store *mem.Store) {
	t.Helper()
	var b engine.BatchBuilder
	w.Env.TimestampUS++
	w.Flush(&b)
	if w.Err != nil {
		t.Fatal(w.Err)
	} else if !w.Idle() {
		if err := store.Apply(store.AppliedDecree()+1, b.Bytes()); err != nil {
			t.Fatal(err)
		}
	}
}

// direct runs a command with one hash key in its partition, as the fast path does.
func (r *rig) direct(line string) string {
	name := strings.Fields(line)[1]
	i := partitionOf(name)
	w := r.work(i)
	w.Evaluate(&proto.RedisRequest{HashKey: keystore.HashKey([]byte(name)), Commands: encode(line)})
	flush(r.t, w, r.stores[i])
	return string(w.Out.B)
}
