package nodetest

import (
	"encoding/json"
	"fmt"
	"os"

	"go.uber.org/zap"

	"pegasus/shard"
	"pegasus/shard/nodetest/fixture"
)

func ChildOptions(o fixture.ChildOrders) shard.Options {
	opts := BaseOptions(o.Dir, o.Shards, o.Port, o.Meta)
	// Small memtables, so that kills come between flushes of some partitions and not of others.
	opts.Store.WriteBufferBytes = 128 << 10
	opts.Logger = zap.NewNop()
	return opts
}

func RunChild() {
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
