package clienttest

import (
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
// never repeat a write whose reply was lost. Call it before a table is opened.
func (c *Cluster) DisableWriteIDs() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noIDs = true
}

// state returns the version and time for a routing answer, or nil to turn write IDs off. A stalled
// server cannot refuse the repeat of a write, so the meta servers must keep the client from trying.
// It requires the lock.
func (c *Cluster) state() *proto.ClusterState {
	if c.noIDs || slices.ContainsFunc(c.servers, func(s *server) bool { return s.swallowed }) {
		return nil
	}
	return &proto.ClusterState{Version: clusterversion.Latest, Micros: c.micros()}
}

// micros returns the cluster time.
func (c *Cluster) micros() int64 { return c.started.UnixMicro() + time.Since(c.started).Microseconds() }

// lose makes the outcome of a write unknown for good. It requires the lock.
func (c *Cluster) lose(req *proto.Request) {
	if !req.ID.IsZero() {
		c.lost[keyOf(req)] = true
	}
}

// swallow records a request that a stalled server has read.
func (s *server) swallow(req *proto.Request) {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	s.cluster.lose(req)
	s.swallowed = s.stalled.Load() && (s.swallowed || !req.ID.IsZero())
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
