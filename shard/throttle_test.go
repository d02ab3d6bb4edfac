package shard

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/request/tableenv"
	"pegasus/shard/nodetest/fixture"
)

// env sets one environment of table 1 with one partition and waits until the replica has it.
func (c *cluster) env(key, value string) {
	c.T.Helper()
	c.Meta.SetEnvs(1, map[string]string{key: value})
	testenv.Eventually(c.T, "the env arrives", func() bool {
		return onPartition(c.Node, proto.GPID{App: 1}, func(p *partition) bool { return p.app.Envs[key] == value })
	})
}

// Throttling by count: what is above the delay limit is served late, what is above the reject limit is refused late.
func TestThrottlingByCount(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.Table(1, 1, nil)
	g := proto.GPID{App: 1}
	cl := c.Dial()
	cl.Put(1, 1, "k", "", "v")
	put := func() { cl.Add(proto.CodePut, g, 0, fixture.PutArgs("k", "", "v")) }
	get := func() { cl.Add(proto.CodeGet, g, 0, fixture.KeyArgs("k", "")) }
	for _, tc := range []struct {
		key string
		add func()
	}{{"replica.write_throttling", put}, {"replica.read_throttling", get}} {
		for _, rule := range []string{"0*reject*30", "0*delay*30"} { // one unit a second
			c.env(tc.key, rule)
			want := proto.ErrOK
			if strings.Contains(rule, "reject") {
				want = proto.ErrBusy
			}
			testenv.Eventually(t, tc.key+" "+rule, func() bool { // three requests may fall into two seconds
				start := time.Now()
				first, answers := cl.Seq+1, map[int32]proto.ErrCode{}
				for range 4 {
					tc.add()
				}
				cl.Flush()
				for range 4 {
					r := cl.Recv()
					answers[r.Seq] = r.Code()
				}
				return answers[first+3] == want && answers[first+2] == want && time.Since(start) >= 30*time.Millisecond
			})
			c.Quiet()
		}
		c.env(tc.key, "")
	}
	onShard(c.Node, int(c.Node.owner(g).id), func(sh *Shard) {
		if !sh.delayed.Empty() {
			t.Errorf("still held back: %+v", sh.delayed)
		}
	})
	if v, ok := cl.Get(1, 1, "k", ""); !ok || v != "v" {
		t.Errorf("read %q", v)
	}
}

// Throttling by size: of writes by what is sent, of reads by what was returned.
func TestThrottlingBySize(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.Table(1, 1, nil)
	g := proto.GPID{App: 1}
	cl := c.Dial()
	value := strings.Repeat("v", 20<<10)
	cl.Put(1, 1, "k", "", value)
	code := func(r proto.Reply) proto.ErrCode { return r.Code() }
	c.env("replica.write_throttling_by_size", "10K*reject*1")
	if got := code(cl.Call(proto.CodePut, g, 0, fixture.PutArgs("k", "", value))); got != proto.ErrBusy {
		t.Errorf("a write above the limit: %v", got)
	}
	if got := code(cl.Call(proto.CodePut, g, 0, fixture.PutArgs("k2", "", "small"))); got != proto.ErrOK {
		t.Errorf("a write below it: %v", got)
	}
	c.env("replica.read_throttling_by_size", "10K")
	if v, ok := cl.Get(1, 1, "k", ""); !ok || v != value {
		t.Error("the first read is not answered whole")
	}
	m := proto.MultiGetRequest{HashKey: []byte("k")}
	// The debt lasts a second; after a longer stall the get that is served renews it.
	testenv.Eventually(t, "a read and a range read in debt are refused", func() bool {
		return code(cl.Call(proto.CodeGet, g, 0, fixture.KeyArgs("k", ""))) == proto.ErrBusy &&
			code(cl.Call(proto.CodeMultiGet, g, 0, m.AppendArgs)) == proto.ErrBusy
	})
	testenv.Eventually(t, "the debt is paid", func() bool { return code(cl.Call(proto.CodeGet, g, 0, fixture.KeyArgs("k", ""))) == proto.ErrOK })
	c.Quiet()
}

// A backup request that is refused gets no reply. What is held back when the replica closes or the node stops is answered.
func TestThrottledBackupAndClose(t *testing.T) {
	t.Parallel()
	limits := newRateLimits(&tableenv.Settings{BackupThrottle: tableenv.Throttle{HasReject: true, RejectBy: time.Second}}, 1)
	req := &proto.Request{Code: proto.CodeGet, Backup: true}
	if v := limits.Read(1, 1, req, false); v != (throttleVerdict{}) {
		t.Errorf("the first: %+v", v)
	}
	if v := limits.Read(1, 1, req, false); v.Err != proto.ErrBusy || !v.Silent || v.After != 0 {
		t.Errorf("the second: %+v", v)
	}

	c := newCluster(t, 2)
	c.Table(1, 1, nil)
	g := proto.GPID{App: 1}
	cl := c.Dial()
	c.env("replica.write_throttling", "0*delay*4000") // the drop has to arrive within the delay
	for range 8 {
		cl.Add(proto.CodePut, g, 0, fixture.PutArgs("k", "", "v"))
	}
	cl.Flush()
	testenv.Eventually(t, "some are held back", func() (held bool) {
		onShard(c.Node, int(c.Node.owner(g).id), func(sh *Shard) { held = !sh.delayed.Empty() })
		return held
	})
	c.Meta.SetStatus(1, proto.AppDropped)
	seen := map[string]int{}
	for range 8 {
		r := cl.Recv()
		seen[string(r.Err)]++
	}
	// Closed already, or about to be.
	if seen["ERR_OBJECT_NOT_FOUND"]+seen["ERR_INVALID_STATE"] == 0 {
		t.Errorf("answers of a table that is dropped meanwhile: %v", seen)
	}
}

// What is held back is bounded: beyond it there is no waiting.
func TestDelayIsBounded(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	g := proto.GPID{App: 1}
	c.env("replica.write_throttling", "0*delay*1000")
	n := 0
	onShard(c.Node, 0, func(sh *Shard) {
		for ; sh.delayed.Take(g.App, 0); n++ {
		}
	})
	cl := c.Dial()
	seen := map[string]int{}
	for i := range 8 {
		cl.Add(proto.CodePut, g, 0, fixture.PutArgs(fmt.Sprint("k", i), "", "v"))
	}
	cl.Flush()
	for range 8 {
		seen[string(cl.Recv().Err)]++
	}
	if seen["ERR_BUSY"] < 5 {
		t.Errorf("answers: %v", seen)
	}
	onShard(c.Node, 0, func(sh *Shard) {
		for range n {
			sh.delayed.Leave(g.App, 0)
		}
	})
}
