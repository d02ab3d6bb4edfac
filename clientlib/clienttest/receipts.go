package clienttest

import (
	"encoding/binary"
	"slices"
	"time"

	"pegasus/engine"
	"pegasus/engine/receipt"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// writeKey identifies a write in all its attempts.
type writeKey struct{ client, seq uint64 }

func keyOf(req *proto.Request) writeKey { return writeKey{req.ID.Client, req.ID.Seq} }

// DisableWriteIDs makes the cluster behave like Apache Pegasus: clients send no write IDs, and
// never repeat a write whose reply was lost. Transactions are refused. Call it before a table is
// opened.
func (c *Cluster) DisableWriteIDs() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noIDs = true
}

// state returns the version and time for a routing answer, or nil to turn write IDs off. A stalled
// server cannot refuse the repeat of a write, so the cluster's UUID changes with each write that it
// reads: clients then give up their writes in doubt, and still identify new ones. It requires the
// lock.
func (c *Cluster) state() *proto.ClusterState {
	if c.noIDs {
		return nil
	}
	state := &proto.ClusterState{Version: clusterversion.Latest, Micros: c.micros()}
	binary.BigEndian.PutUint64(state.UUID[:], c.swallowed)
	return state
}

// micros returns the cluster time.
func (c *Cluster) micros() int64 { return c.started.UnixMicro() + time.Since(c.started).Microseconds() }

// lose makes every repeat of a write fail. closed signals the end of the connection on which the
// write is unanswered, and is nil if it was answered. It requires the lock.
func (c *Cluster) lose(req *proto.Request, closed <-chan struct{}) {
	if !req.ID.IsZero() {
		c.lost[keyOf(req)] = closed
	}
}

// refuseLost returns the answer to the repeat of a lost write, and proto.ErrOK for other requests.
// The write ends as if it had no ID: at its deadline, or with its connection. It requires the lock.
func (c *Cluster) refuseLost(req *proto.Request) proto.ErrCode {
	closed, lost := c.lost[keyOf(req)]
	switch {
	case !lost || !req.ID.Repeat:
		return proto.ErrOK
	case closed == nil:
		return proto.ErrExpired
	}
	select {
	case <-closed:
		return proto.ErrExpired
	default:
		return proto.ErrTryAgain
	}
}

// swallow records a request that a stalled server has read.
func (c *Cluster) swallow(req *proto.Request, closed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !req.ID.IsZero() {
		c.lose(req, closed)
		c.swallowed++
	}
}

// serveOnce is serve with the servers' handling of write IDs. It requires the lock.
func (c *Cluster) serveOnce(user string, req *proto.Request) ([]byte, proto.ErrCode) {
	if req.ID.IsZero() {
		return c.serve(req)
	}
	c.receipts.Sweep(int64(time.Since(c.started)))
	_, p := c.partitionOf(req.GPID)
	switch verdict, kept := p.receipts.Check(user, &req.ID, c.micros()); verdict {
	case receipt.Repeated:
		return slices.Clone(kept.Reply), proto.ErrOK
	case receipt.Expired:
		return nil, proto.ErrExpired
	case receipt.Early, receipt.Behind:
		return nil, proto.ErrTryAgain
	}
	result, code := c.serve(req)
	if code == proto.ErrOK {
		var b engine.BatchBuilder
		b.AttachReceipts(p.receipts.Propose(nil, user, &req.ID, result, receipt.MaxReply))
		p.receipts.Commit(p.decree, b.Bytes())
	}
	return result, code
}
