package shard

import (
	"math"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// watchRig has a partition with two members, and one Redis key.
type watchRig struct {
	*group
	key  string
	hash uint64
	to   *groupClient
}

func newWatchRig(t *testing.T) watchRig {
	g := newGroup(t, []int{1, 1}, patientTiming)
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	return watchRig{group: g, key: t.Name(), hash: proto.KeyHash([]byte(t.Name())), to: g.client()}
}

func (r watchRig) args(command string, words ...string) func([]byte) []byte {
	return fixture.RedisArgs(r.key, append([]string{command, r.key}, words...)...)
}

func (r watchRig) do(code proto.Code, command string, words ...string) string {
	r.t.Helper()
	reply, err := r.to.ask(code, part0, r.hash, r.args(command, words...))
	var m proto.ReadResponse
	if err != nil || m.DecodeResult(reply.Body) != nil || len(m.Value) == 0 || m.Value[0] == '-' {
		r.t.Fatalf("%s: %v, %q", command, err, m.Value)
	}
	return string(m.Value)
}

// watch returns the token of a WATCH.
func (r watchRig) watch() string {
	token, _, _ := resp.Cut([]byte(r.do(proto.CodeRedisRead, "watched")))
	return string(token.Text)
}

// commits reports whether an EXEC with a token is executed.
func (r watchRig) commits(token string) bool {
	r.t.Helper()
	req := proto.RedisRequest{HashKey: []byte(r.key), Together: true}
	req.Commands = resp.AppendCommand(nil, []byte("watched"), req.HashKey, []byte(token))
	reply, err := r.to.ask(proto.CodeRedisWrite, part0, r.hash, req.AppendArgs)
	var m proto.ReadResponse
	if err != nil || m.DecodeResult(reply.Body) != nil {
		r.t.Fatal(err)
	}
	return string(m.Value) == "*0\r\n"
}

// rawWrite is a write request.
type rawWrite struct {
	code proto.Code
	args func([]byte) []byte
}

// undoneWrites returns, for each way of writing, a pair of writes that leaves a hash as it was.
func undoneWrites(key string) map[string][2]rawWrite {
	raw := fixture.RawKey(key, "voucher")
	remove := rawWrite{proto.CodeRemove, func(b []byte) []byte { return proto.AppendBlobArg(b, raw) }}
	duplicate := func(w rawWrite, after int64) rawWrite {
		var m proto.DuplicateRequest
		m.Entries.AddDuplicateEntry(&proto.DuplicateEntry{
			Timestamp: time.Now().UnixMicro() + after, ClusterID: 7, Code: w.code, Args: w.args(nil),
		})
		return rawWrite{proto.CodeDuplicate, m.AppendArgs}
	}
	load := func(value string) rawWrite {
		var b engine.BatchBuilder
		b.Put(fixture.RawKey(key, "name"), 0, 0, []byte(value))
		return rawWrite{proto.CodeBulkLoad, (&proto.LoadRequest{Since: math.MaxInt64, Records: b.Bytes()}).AppendArgs}
	}
	put := rawWrite{proto.CodePut, fixture.PutArgs(key, "voucher", "1")}
	return map[string][2]rawWrite{
		"redis":      {{proto.CodeRedisWrite, fixture.RedisArgs(key, "hset", key, "voucher", "1")}, {proto.CodeRedisWrite, fixture.RedisArgs(key, "hdel", key, "voucher")}},
		"put":        {put, remove},
		"incr":       {{proto.CodeIncr, fixture.IncrArgs(key, "voucher", 1)}, remove},
		"duplicated": {duplicate(put, 0), duplicate(remove, 1)},
		"loaded":     {load("other"), load("ann")},
	}
}

func TestWatchNoticesEveryWayOfWriting(t *testing.T) {
	t.Parallel()
	for _, hasHead := range []bool{false, true} {
		r := newWatchRig(t)
		r.watch() // the primary has its lease
		primary, writer := r.primary(part0), fixture.DialNode(t, r.primary(part0).opts.Listen)
		writer.Call(proto.CodePut, part0, r.hash, fixture.PutArgs(r.key, "name", "ann"))
		if hasHead {
			r.do(proto.CodeRedisWrite, "hset", "name", "ann")
		}
		// run returns the token of a WATCH before some writes, or while they are in flight.
		run := func(key, way string, inFlight bool) (token string) {
			thaw := r.secondary(part0).freeze()
			defer thaw()
			if !inFlight {
				token = r.watch()
			}
			for _, w := range undoneWrites(key)[way] {
				writer.Add(w.code, part0, proto.KeyHash([]byte(key)), w.args)
			}
			writer.Flush()
			testenv.Eventually(t, "the writes are evaluated", func() bool {
				return onPartition(primary.node, part0, func(p *partition) bool { return !p.writes.Empty() })
			})
			if inFlight {
				token = r.watch()
			}
			thaw()
			for range 2 {
				if reply := writer.Recv(); reply.Code() != proto.ErrOK {
					t.Fatalf("%s: %v", way, reply.Code())
				}
			}
			return token
		}
		for way := range undoneWrites("") {
			for _, inFlight := range []bool{true, false} {
				if !r.commits(run("other", way, inFlight)) {
					t.Errorf("%s, in flight %v, head %v: a write to another key aborts", way, inFlight, hasHead)
				}
				if r.commits(run(r.key, way, inFlight)) {
					t.Errorf("%s, in flight %v, head %v: the writes went unnoticed", way, inFlight, hasHead)
				}
			}
		}
	}
}

func TestWatchNoticesAnIngestion(t *testing.T) {
	t.Parallel()
	g, l := ingesting(t)
	r := watchRig{group: g, key: "k1", hash: proto.KeyHash([]byte("k1")), to: g.client()}
	noError(t, r.to.put(1, 1, r.key, "loaded"))
	token := r.watch()
	if !write(l, g) || r.commits(token) || !r.commits(r.watch()) {
		t.Error("the ingestion must end the earlier watch only")
	}
}

func TestWatchEndsWithTheReign(t *testing.T) {
	t.Parallel()
	r := newWatchRig(t)
	first, second := r.primary(part0), r.secondary(part0)
	token := r.watch()
	for _, primary := range []*groupNode{second, first} {
		r.leadBy(primary)
		r.full(1, 1, 2)
		r.watch()
		if r.commits(token) {
			t.Error("another primary may have created and deleted the key unnoticed")
		}
	}
}
