package shard

import (
	"encoding/json"
	"sync/atomic"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// oversizedRequests counts the Redis requests of a single table that the spread layout would refuse
// for their size. The counts survive a change of role, but not a restart or a move of the replica.
type oversizedRequests struct {
	count        atomic.Uint64
	example      atomic.Pointer[string] // example describes the latest one.
	primarySince time.Time              // The replica last became the primary then; zero: never.
}

// add is rrdb.Env.CountOversized.
func (o *oversizedRequests) add(example string) {
	o.example.Store(&example)
	o.count.Add(1)
}

// VisibleTo implements admin.Replica.
func (r adminReplica) VisibleTo(who *access.Principal) bool {
	guard := r.shard.auth.Guard
	return guard.May(who, proto.OnCluster(proto.RightSettings|proto.RightControl), access.Table{}) || guard.May(who, proto.OnTable(proto.RightRead), r.permits.Table)
}

// Oversized implements admin.Replica.
func (r adminReplica) Oversized() string {
	o := &r.oversized
	text, _ := json.Marshal(map[string]any{"count": o.count.Load(), "example": o.example.Load(), "since": o.primarySince.UTC().Truncate(time.Second)})
	return string(text)
}
