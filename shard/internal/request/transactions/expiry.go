package transactions

import (
	"slices"

	"pegasus/consensus/txn"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// A read in a lane judges expiry by the time of the newest write in its view, which may be later
// than its admission. It is void if a transaction on its keys has been overdue meanwhile; see
// txn.Partition.OverdueSince. That could starve a walk, which keeps the time of its arrival
// instead.

// Walks reports whether a read is a scan, or may use any hash key of its partition.
func Walks(req *proto.Request) bool {
	switch req.Code {
	case proto.CodeGetScanner, proto.CodeScan:
		return true
	case proto.CodeRedisRead:
		_, known := rrdb.RequestHash(req.Code, req.Args)
		return !known
	}
	return false
}

// ExpiryWatch describes a read in a lane. The zero value is never void.
type ExpiryWatch struct {
	admittedAt int64
	hash       uint64
	locks      []txn.Lock // instead of hash
}

// WatchExpiry starts to watch a read that was admitted at a time of Loop.Recent. t may be nil.
func (t *Primary) WatchExpiry(req *proto.Request, admitted int64) ExpiryWatch {
	switch {
	case req.Backup, req.Code == proto.CodeScan, t != nil && Walks(req):
		return ExpiryWatch{}
	case t == nil: // the first transaction of the reign makes it void
		return ExpiryWatch{admittedAt: admitted}
	case req.Code == proto.CodeBatchGet:
		return ExpiryWatch{admittedAt: admitted, locks: batchLocks(req.Args)}
	}
	hash, _ := rrdb.RequestHash(req.Code, req.Args)
	return ExpiryWatch{admittedAt: admitted, hash: hash}
}

// Outdates reports whether a watched read is void. t may be nil.
func (t *Primary) Outdates(w *ExpiryWatch) bool {
	return t != nil && w.admittedAt != 0 && t.isOutdated(w)
}

func (t *Primary) isOutdated(w *ExpiryWatch) bool {
	if w.locks == nil {
		return t.state.OverdueSince(w.hash, w.admittedAt)
	}
	return slices.ContainsFunc(w.locks, func(l txn.Lock) bool { return t.state.OverdueSince(l.Hash, w.admittedAt) })
}

// Overdue reports whether a read must not advance its time now.
func (t *Primary) Overdue() bool { return t.state.Overdue() }
