package shard

import (
	"fmt"
	"strconv"
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// explain makes the entry of a request that was slow, or traced, and gives it to whom it concerns.
func (p *partition) explain(c *session.Call, rawKey []byte, command []string, s slowlog.Stages, now int64, bytes int, result string) {
	r := slowlog.Entry{
		At: p.shard.node.clock.Now(), GPID: p.gpid, Table: p.app.AppName, Kind: meter.KindOf(c.To.Code), Bytes: bytes, Total: now - c.Arrived(), Stages: s,
		Members: 1 + len(p.assigned.Wanted().Secondaries), Traced: c.Trace != 0, Result: result,
		Command: command, Allowed: p.permits.Table.Allowed, Original: p.permits.Table.Original,
	}
	r.SetKey(rawKey)
	p.shard.separateStalls(&r.Stages, c.Arrived(), c.At)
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

// separateStalls gives the stalls of this loop their own stage, for a request that was read at a
// time on the server's clock.
func (sh *Shard) separateStalls(s *slowlog.Stages, arrived, read int64) {
	s.SeparateStalls(read-arrived, read-sh.clockOffset, sh.lag.Overlap)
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
	var command []string
	if r, ok := j.read.(redis.Inspected); ok {
		command = r.Excerpt()
	}
	j.partition.explain(&j.call, key, command, s, now, bytes, result)
}

// command returns the Redis command behind a get, or nil.
func (g *getCall) command(rawKey []byte) []string {
	if !g.precise {
		return nil
	}
	return redis.Excerpt(resp.AppendCommand(nil, []byte("get"), keystore.KeyOf(rawKey)), false)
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
		if r := engine.ReadRecords(m.Builder.Bytes(), int(w.Off), 1); r.Next() && !engine.IsTransactionKey(r.Record().Key) {
			key = r.Record().Key
		}
	}
	p.explain(&w.Call, key, m.Excerpt(w), s, now, int(w.End-w.Off), result)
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

// The remote command trace performs one data request on a replica that this node has and answers with where its time went. It is
// the request of a client in everything but its way in and out: admission, the same turn as others, the same mutation. The key must
// belong to the partition. How a request is written is in package slowlog.

// traceRequest carries a traced request to the shard that owns its partition.
type traceRequest struct {
	slowlog.Request
	from session.Call // who asked
}

// startTrace begins a trace for c, which asked with a remote command; the answer follows. An error is answered at once.
func (sh *Shard) startTrace(c *session.Call, args []string) error {
	req, err := slowlog.ParseRequest(args, engine.EpochSeconds(sh.loop.WallMicros()))
	if err != nil {
		return err
	}
	sh.node.owner(req.GPID).deliverLater(&traceRequest{Request: req, from: *c})
	return nil
}

func (t *traceRequest) deliver(sh *Shard) {
	var req proto.Request
	refuse := func(why string) {
		why = "ERR: " + why + "\n"
		sh.replies.Answer(&t.from, &why)
	}
	p := sh.partitions[t.GPID]
	switch {
	case p == nil:
		refuse(fmt.Sprintf("no replica %v on this server", t.GPID))
	case p.partitions() < 1 || int32(t.Hash%uint64(p.partitions())) != t.GPID.Part:
		refuse(fmt.Sprintf("the key does not belong to partition %v", t.GPID))
	case !session.Parse(t.Frame, false, &req):
		refuse("the request is too long for a frame")
	default:
		id := sh.replies.BeginTrace(&t.from)
		if id == 0 {
			refuse(fmt.Sprintf("%d requests are traced already", session.MaxTraces))
			return
		}
		req.Local = p.settings.LocalReads && req.Code.IsRead()
		sh.serve(session.Dest{Shard: sh.id, Trace: id, At: sh.turnStart(), Who: t.from.Who}, &req)
	}
}
