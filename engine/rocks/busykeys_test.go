package rocks_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// busyKey is a key through which jobs pass. In its commands, ID is the name of the job and N its
// number.
type busyKey struct{ name, setUp, job string }

var busyKeys = []busyKey{
	{"hash", "", "hset k ID 1; hdel k ID"},
	{"set", "", "sadd k ID; srem k ID"},
	{"zset", "zadd k 0 old", "zadd k N ID; zrem k ID"},
	{"zset of two", "zadd k 0 old 0 older", "zadd k N ID; zrem k ID"},
	{"list", "", "rpush k ID; lpop k"},
	{"hash reads", "hset k 5old 1", "hset k ID 1; hdel k ID; hgetall k; hlen k; hrandfield k; hscan k 0; exists k; memory usage k"},
	{"set reads", "sadd k 5old", "sadd k ID; srem k ID; smembers k; srandmember k; sscan k 0; sunion k k; dump k"},
	{"set pop", "", "sadd k ID; spop k"},
	{"zset reads", "zadd k 0 5old +inf last", "zadd k N ID; zrank k ID; zrem k ID; zrange k 0 -1; zrevrange k 0 -1; " +
		"zcount k 1 1e9; zrandmember k; zscan k 0; zrangebylex k - +"},
	{"zset pop", "zadd k +inf last", "zadd k N ID; zpopmin k"},
	{"zset newest", "zadd k 0 old 0 older", "zadd k N ID; zpopmax k; zrevrange k 0 0"},
	{"zset rescore", "zadd k 0 old", "zadd k N heartbeat; zrange k 0 -1"},
	{"list reads", "", "lpush k ID; lrange k 0 -1; lpos k ID; lrem k 1 ID"},
	{"stream", "xadd k 0-1 f v; xgroup create k g $", "xadd k N-1 f v; xreadgroup group g c streams k >; xpending k g - + 10; " +
		"xack k g N-1; xdel k N-1; xrange k - +; xrevrange k + - count 1; xinfo stream k; xautoclaim k g c 0 0"},
	{"stream trim", "", "xadd k maxlen 2 N-1 f v; xrange k - +"},
	{"expiring fields", "hset k 5old 1", "hset k ID 1; hexpire k 1 fields 1 ID; hgetall k"},
	{"expiring set", "", "sadd k ID; expire k 1 nx; smembers k"},
	{"deleted hash", "", "hset k ID 1; expire k 1000; del k"},
}

// Names in order fill a key from one end, and scattered names anywhere.
var jobNames = map[string]func(n int) string{
	"ordered":   strconv.Itoa,
	"scattered": func(n int) string { return strconv.FormatUint(uint64(n)*0x9e3779b97f4a7c15, 16) },
}

// jobRunner passes jobs through a busy key.
type jobRunner struct {
	*redisStore
	busyKey
	nameOf func(n int) string
	jobs   int
}

func newJobRunner(t testing.TB, key busyKey, names string, duplicated bool, o rocks.Options) *jobRunner {
	r := &jobRunner{redisStore: newRedisStore(t, o), busyKey: key, nameOf: jobNames[names]}
	r.env.Tombstones, r.env.Version = duplicated, clusterversion.BackdatedUpkeep
	r.commands(t, key.setUp)
	return r
}

func (r *jobRunner) commands(t testing.TB, text string) {
	for command := range strings.SplitSeq(text, ";") {
		var words []any
		for _, w := range strings.Fields(command) {
			words = append(words, w)
		}
		if len(words) > 0 {
			req := redisCommand(words...)
			req.HashKey = []byte("k")
			r.run(t, req)
		}
	}
}

func (r *jobRunner) pass(t testing.TB, jobs int) {
	for range jobs {
		r.jobs++
		r.ahead += time.Second / 4
		r.commands(t, strings.ReplaceAll(strings.ReplaceAll(r.job, "N", strconv.Itoa(r.jobs)), "ID", r.nameOf(r.jobs)))
	}
}

func TestBusyKeysDoNotStepThroughTheirHistory(t *testing.T) {
	const age, sample = 600, 50
	for _, key := range busyKeys {
		for _, duplicated := range []bool{false, true} {
			if testing.Short() && duplicated {
				continue // slow; make test-system runs it
			}
			for names := range jobNames {
				t.Run(fmt.Sprintf("%s/duplicated=%v/%s", key.name, duplicated, names), func(t *testing.T) {
					r := newJobRunner(t, key, names, duplicated, rocks.Options{NoAutoCompact: true})
					r.pass(t, age/2)
					if _, err := r.store.Flush(); err != nil {
						t.Fatal(err)
					}
					r.pass(t, age/2)
					if steps := iteratorSteps(func() { r.pass(t, sample) }) / sample; steps > maxSkipSteps {
						t.Errorf("a job takes %d steps after %d others", steps, age)
					}
				})
			}
		}
	}
}

func TestTombstonesCountAgainstNoRedisLimit(t *testing.T) {
	r := newJobRunner(t, busyKey{setUp: "hset k stays 1", job: "hset k ID 1; hdel k ID"}, "ordered", true, rocks.Options{})
	r.pass(t, 500)
	r.work.MaxRecords = 10
	r.commands(t, "hgetall k")
	if got, want := string(r.work.Out.B), "*2\r\n$5\r\nstays\r\n$1\r\n1\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNativeRangeReadsSkipTombstones(t *testing.T) {
	const rows = 10_000 // more than a multi_get or a batch of a scan may visit
	s := unsweptStore(t, rocks.Options{})
	applyRows(t, s, 0, rows, func(b *engine.BatchBuilder, i int) {
		if i == rows/2 {
			b.Put(queueKey(i), 0, 0, nil)
		} else {
			bury(b, queueKey(i))
		}
	})
	env := &rrdb.Env{NowEpoch: 2, PartitionVersion: -1, DataVersion: engine.DataV1, Limits: rrdb.DefaultLimits}
	reply := func(read rrdb.Read, err error) []byte {
		for state := rrdb.More; err == nil && state == rrdb.More; {
			state, err = read.Run(engine.TierAll, engine.SliceLimit{})
		}
		if err != nil {
			t.Fatal(err)
		}
		defer read.Close()
		return read.AppendReply(nil)
	}
	hashKey, all := []byte("queue"), queueRange(false)
	multiGet := func(reverse bool) bool {
		var m proto.MultiGetResponse
		args := (&proto.MultiGetRequest{HashKey: hashKey, StartInclusive: true, Reverse: reverse}).AppendArgs(nil)
		return m.DecodeResult(reply(rrdb.NewRead(s, env, proto.CodeMultiGet, args))) == nil && m.Error == 0 && m.KVs.N == 1
	}
	scan := func(start, stop []byte) bool {
		var m proto.ScanResponse
		args := (&proto.GetScannerRequest{Start: start, StartInclusive: true, Stop: stop}).AppendArgs(nil)
		return m.DecodeResult(reply(rrdb.NewScanner(s, env, args))) == nil && m.Context == proto.ScanCompleted && m.KVs.N == 1
	}
	for name, findsTheRecord := range map[string]func() bool{
		"multi_get":         func() bool { return multiGet(false) },
		"reverse multi_get": func() bool { return multiGet(true) },
		"scan":              func() bool { return scan(all.Lower, all.Upper) },
		"full scan":         func() bool { return scan([]byte{0, 0}, []byte{0xff, 0xff}) },
		"sortkey_count": func() bool {
			var m proto.CountResponse
			return m.DecodeResult(reply(rrdb.NewRead(s, env, proto.CodeSortkeyCount, proto.AppendBlobArg(nil, hashKey)))) == nil && m.Count == 1
		},
	} {
		first, second := findsTheRecord(), false
		if steps := iteratorSteps(func() { second = findsTheRecord() }); !first || !second || steps > maxSkipSteps {
			t.Errorf("%s: complete at first: %v, and again: %v, in %d steps", name, first, second, steps)
		}
	}
}

// BenchmarkRedisBusyKey passes one job through a key that has had so many before. Give it a small
// number of iterations, such as -benchtime 5000x, or a fresh key ages.
func BenchmarkRedisBusyKey(b *testing.B) {
	for _, key := range busyKeys {
		for _, duplicated := range []bool{false, true} {
			for _, names := range []string{"ordered", "scattered"} {
				b.Run(fmt.Sprintf("%s/duplicated=%v/%s", key.name, duplicated, names), func(b *testing.B) {
					r := newJobRunner(b, key, names, duplicated, rocks.Options{})
					for _, age := range []int{0, 10_000, 1_000_000} {
						b.Run(strconv.Itoa(age), func(b *testing.B) {
							r.pass(b, age-r.jobs)
							steps := iteratorSteps(func() {
								for b.Loop() {
									r.pass(b, 1)
								}
							})
							b.ReportMetric(float64(steps)/float64(b.N), "steps/op")
						})
					}
				})
			}
		}
	}
}
