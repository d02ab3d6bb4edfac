package shard

import (
	"encoding/json"
	"fmt"
	"os"

	"go.uber.org/zap"
)

func childOptions(o childOrders) Options {
	opts := baseOptions(o.Dir, o.Shards, o.Port, o.Meta)
	// Small memtables, so that kills come between flushes of some partitions and not of others.
	opts.Store.WriteBufferBytes = 128 << 10
	opts.Logger = zap.NewNop()
	return opts
}

func runChild() {
	var o childOrders
	if err := json.Unmarshal([]byte(os.Getenv(childEnv)), &o); err != nil {
		panic(err)
	}
	opts := childOptions(o)
	opts.OnFatal = func(err error) { panic(err) }
	if _, err := Start(opts); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	select {}
}
