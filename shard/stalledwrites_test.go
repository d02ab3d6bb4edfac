package shard

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/nodetest/fixture"
)

// While the log does not answer, a connection is full of unanswered writes. Its reads of another
// key still complete, on the loop of the partition and on a loop that forwards them.
func TestReadsPassStalledWritesOfTheirConnection(t *testing.T) {
	t.Parallel()
	const writes = 200
	c := newCluster(t, 2, func(o *Options) { o.Limits.MaxInFlight = writes })
	c.Table(1, 1, nil)
	large := strings.Repeat("v", 200<<10)
	c.Dial().Put(1, 1, "other", "", large)
	g, hash := fixture.PartOf(1, 1, "other")

	for shard := range 2 {
		for _, used := range []bool{false, true} {
			cl := c.DialShard(shard)
			if used { // large replies are expected
				cl.Get(1, 1, "other", "")
			}
			held, gate := make(chan struct{}), make(chan struct{})
			release := sync.OnceFunc(func() { close(gate) })
			t.Cleanup(release)
			if err := c.Node.owner(g).log.Lane().Submit(func() { close(held); <-gate }); err != nil {
				t.Fatal(err)
			}
			<-held
			for i := range writes {
				key := fmt.Sprint(i)
				cl.Add(proto.CodePut, g, proto.KeyHash([]byte(key)), fixture.PutArgs(key, "", "v"))
			}
			if r := cl.Call(proto.CodePut, g, hash, fixture.PutArgs("other", "", "v")); r.Code() != proto.ErrBusy {
				t.Fatalf("a write beyond the limit: %v", r.Code())
			}
			if v, _ := cl.Get(1, 1, "other", ""); v != large {
				t.Fatalf("read %d bytes", len(v))
			}
			release()
			for range writes {
				if r := cl.Recv(); r.Code() != proto.ErrOK {
					t.Fatalf("write %d: %v", r.Seq, r.Code())
				}
			}
			cl.Put(1, 1, "later", "", "v") // the writes have given their room back
		}
	}
}
