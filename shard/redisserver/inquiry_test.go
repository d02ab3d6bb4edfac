package redisserver

import (
	"go.uber.org/zap"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/inspect"
	"pegasus/shard/internal/slowlog"
)

func newInspection(address string, timers inspect.Timers) *inspect.Loop {
	server := &inspect.Server{Address: address, Syncs: true, Slow: &slowlog.Log{Logger: zap.NewNop()}}
	return server.NewLoop(timers, new(keystore.Tally))
}

func (h *fakeHost) Inspection() *inspect.Loop {
	if h.loop == nil {
		h.loop = newInspection("server:1", hubLoop{h})
	}
	return h.loop
}

func (h *fakeHost) Inquire(q *inspect.Query, _ bool, done func([]inspect.Report)) {
	done([]inspect.Report{h.loop.Answer(q)})
}

func (h *fakeHost) Recent() int64                   { return h.now }
func (h *fakeHost) LocalAddress() string            { return "host:1" }
func (h *fakeHost) MayMonitor() bool                { return false }
func (h *fakeHost) Rights(access.Table) proto.Right { return access.AllRights }
