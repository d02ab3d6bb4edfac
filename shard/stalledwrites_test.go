package shard

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"pegasus/netcore/proto"
)

// While the log does not answer, a connection is full of unanswered writes. Its reads of another
// key still complete, on the loop of the partition and on a loop that forwards them.
func TestReadsPassStalledWritesOfTheirConnection(t *testing.T) {
	t.Parallel()
	const writes = 200
	c := newCluster(t, 2, func(o *Options) { o.Limits.MaxInFlight = writes })
	c.table(1, 1, nil)
	large := strings.Repeat("v", 200<<10)
	c.dial().put(1, 1, "other", "", large)
	g, hash := partOf(1, 1, "other")

	for shard := range 2 {
		for _, used := range []bool{false, true} {
			cl := c.dialShard(shard)
			if used { // large replies are expected
				cl.get(1, 1, "other", "")
			}
			held, gate := make(chan struct{}), make(chan struct{})
			release := sync.OnceFunc(func() { close(gate) })
			t.Cleanup(release)
			if err := c.node.owner(g).log.Lane().Submit(func() { close(held); <-gate }); err != nil {
				t.Fatal(err)
			}
			<-held
			for i := range writes {
				key := fmt.Sprint(i)
				cl.add(proto.CodePut, g, proto.KeyHash([]byte(key)), putArgs(key, "", "v"))
			}
			if r := cl.call(proto.CodePut, g, hash, putArgs("other", "", "v")); r.Code() != proto.ErrBusy {
				t.Fatalf("a write beyond the limit: %v", r.Code())
			}
			if v, _ := cl.get(1, 1, "other", ""); v != large {
				t.Fatalf("read %d bytes", len(v))
			}
			release()
			for range writes {
				if r := cl.recv(); r.Code() != proto.ErrOK {
					t.Fatalf("write %d: %v", r.Seq, r.Code())
				}
			}
			cl.put(1, 1, "later", "", "v") // the writes have given their room back
		}
	}
}
