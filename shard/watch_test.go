package shard

import (
	"strconv"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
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
	g.meta.groupTable(1, 1, 2)
	g.full(1, 1, 2)
	return watchRig{group: g, key: t.Name(), hash: proto.KeyHash([]byte(t.Name())), to: g.client()}
}

func (r watchRig) args(command string, words ...string) func([]byte) []byte {
	return redisArgs(r.key, append([]string{command, r.key}, words...)...)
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

// atWatch and atExec return the digests that the two commands compute.
func (r watchRig) atWatch() string { return r.do(proto.CodeRedisRead, "watched") }
func (r watchRig) atExec() string  { return r.do(proto.CodeRedisWrite, "watched") }

// A client that watches a key does not yet see the writes in flight, so they must abort it.
func TestWatchNoticesWritesInFlight(t *testing.T) {
	for name, test := range map[string]struct {
		nativeFields int // leave the hash plain; the digest covers only the first 1,024
		inFlight     [][]string
	}{
		"absent key": {0, [][]string{{"set", "v"}, {"del"}}},
		"large hash": {1100, [][]string{{"hset", "2099", "changed"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newWatchRig(t)
			primary, writer := r.primary(part0), dialNode(t, r.primary(part0).opts.Listen)
			r.atWatch() // the primary has its lease
			if test.nativeFields > 0 {
				r.do(proto.CodeRedisWrite, "hset", "1000", "v") // writes the head
			}
			for i := range test.nativeFields {
				writer.add(proto.CodePut, part0, r.hash, putArgs(r.key, strconv.Itoa(1000+i), "v"))
			}
			writer.flush()
			for range test.nativeFields {
				writer.status(writer.recv())
			}
			thaw := r.secondary(part0).freeze()
			defer thaw()
			for _, words := range test.inFlight {
				writer.add(proto.CodeRedisWrite, part0, r.hash, r.args(words[0], words[1:]...))
			}
			writer.flush()
			testenv.Eventually(t, "the writes are evaluated", func() bool {
				return onPartition(primary.node, part0, func(p *partition) bool { return !p.writes.Empty() && p.writes.Queue.Len() == 0 })
			})
			watched := r.atWatch()
			thaw()
			for range test.inFlight {
				writer.recv()
			}
			if r.atExec() == watched {
				t.Error("the writes went unnoticed")
			}
			if r.atWatch() != r.atExec() {
				t.Error("a second transaction is aborted without a write")
			}
		})
	}
}

func TestWatchOfAbsentKeyEndsWithTheReign(t *testing.T) {
	t.Parallel()
	r := newWatchRig(t)
	first, second := r.primary(part0), r.secondary(part0)
	watched := r.atWatch()
	r.leadBy(second)
	r.full(1, 1, 2)
	r.leadBy(first)
	if r.atExec() == watched {
		t.Error("the other primary may have created and deleted the key unnoticed")
	}
}
