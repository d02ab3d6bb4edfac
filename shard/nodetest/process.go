package nodetest

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"
	"go.uber.org/zap"

	"pegasus/shard"
	"pegasus/shard/nodetest/fixture"
)

// Main runs the tests of a package and proves that none leaves a goroutine behind. The pool that
// gnet enrolls connections with is one per process and keeps idle workers for ten seconds. A
// process started by fixture.StartChild runs a node instead of tests.
func Main(m *testing.M) {
	if os.Getenv(fixture.ChildEnv) != "" {
		runChild()
		return
	}
	goleak.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).purgeStaleWorkers"),
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).ticktock"),
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*goWorker).run.func1"))
}

// ChildOptions are the options of a node in a child process.
func ChildOptions(o fixture.ChildOrders) shard.Options {
	opts := BaseOptions(o.Dir, o.Shards, o.Port, o.Meta)
	// Small memtables, so that kills come between flushes of some partitions and not of others.
	opts.Store.WriteBufferBytes = 128 << 10
	opts.Logger = zap.NewNop()
	return opts
}

func runChild() {
	var o fixture.ChildOrders
	if err := json.Unmarshal([]byte(os.Getenv(fixture.ChildEnv)), &o); err != nil {
		panic(err)
	}
	opts := ChildOptions(o)
	opts.OnFatal = func(err error) { panic(err) }
	if _, err := shard.Start(opts); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	select {}
}
