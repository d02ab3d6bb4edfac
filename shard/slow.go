package shard

import (
	"strconv"
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/meter"
	"pegasus/shard/internal/session"
	"pegasus/shard/internal/slowlog"
	"pegasus/shard/internal/writepath"
)

// explain makes the entry of a request that was slow, or traced, and gives it to whom it concerns.
func (p *partition) explain(c *session.Call, rawKey []byte, s slowlog.Stages, now int64, bytes int, result string) {
	r := slowlog.Entry{
		At: p.shard.node.clock.Now(), GPID: p.gpid, Table: p.app.AppName, Kind: meter.KindOf(c.To.Code), Bytes: bytes, Total: now - c.At, Stages: s,
		Members: 1 + len(p.assigned.Wanted().Secondaries), Traced: c.Trace != 0, Result: result,
	}
	r.SetKey(rawKey)
	if c.To.Code.IsWrite() {
		if member, ok := p.shard.peers.Node(awaitedMember(p, c.At, &r)); ok {
			r.WaitedFor = member.Address.String()
		}
	}
	p.shard.node.slow.Add(&r)
	if c.Trace != 0 {
		p.shard.replies.EndTrace(c.Trace, r.String())
	}
}

// removal is the member that a primary last asked meta to remove. Writes that waited for it are
// answered when it is no longer a peer.
type removal struct {
	node proto.NodeID
	at   int64
}

func (r *removal) note(a *consensus.Ask, now int64) {
	if a.Type == proto.CTRemove {
		*r = removal{a.Node, now}
	}
}

// awaitedMember returns the member that delayed a write. It is zero if the other members account
// for less than a quarter of the write's time.
func awaitedMember(p *partition, arrived int64, e *slowlog.Entry) proto.NodeID {
	switch {
	case e.Stages.Peers < e.Total/4:
		return proto.NodeID{}
	case !p.removal.node.IsZero() && p.removal.at >= arrived:
		return p.removal.node
	case p.replica == nil:
		return proto.NodeID{}
	}
	return p.replica.Laggard()
}

// explain is p.explain for a range read.
func (j *rangeJob) explain(now int64, bytes int) {
	s := slowlog.Stages{Queue: j.began - j.call.At, Store: now - j.began}
	if j.submitted != 0 {
		// The look on the loop that was not enough counts as store, as do waits between slices.
		s.Store = j.submitted - j.began + j.ended - j.ran
		s.Lane, s.Back = j.ran-j.submitted, now-j.ended
	}
	var key []byte
	var result string
	if k, ok := j.read.(interface{ Work() ([]byte, int) }); ok {
		var looked int
		key, looked = k.Work()
		result = strconv.Itoa(looked) + " records looked at"
	}
	j.partition.explain(&j.call, key, s, now, bytes, result)
}

func (p *partition) explainWrite(m *writepath.Mutation, w *writepath.Op, now int64) {
	s := slowlog.Stages{Queue: m.Proposed - w.Call.At, Apply: now - p.committed.OwedSince()}
	if m.Logged != 0 {
		s.Log, s.Peers = m.Logged-m.Proposed, p.committed.OwedSince()-m.Logged
	} else {
		s.Peers = p.committed.OwedSince() - m.Proposed
	}
	var key []byte
	result := strconv.Itoa(len(m.Ops)) + " writes in the mutation"
	if w.End == w.Off {
		result = "nothing written, " + result
	} else {
		if r := engine.ReadRecords(m.Builder.Bytes(), int(w.Off), 1); r.Next() {
			key = r.Record().Key
		}
	}
	p.explain(&w.Call, key, s, now, int(w.End-w.Off), result)
}

// setSlowAfter takes the threshold of the table, or that of the node when the table has none.
func (p *partition) setSlowAfter() {
	after := p.settings.SlowQuery
	if after == 0 {
		after = time.Duration(p.shard.node.slowAfter.Load())
	}
	if after <= 0 {
		after = slowlog.Never
	}
	p.slowAfter = int64(after)
}
