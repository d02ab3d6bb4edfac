package shard

import (
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/redisserver"
)

// A write of any size is one mutation, so it is committed and applied whole or not at all. A large
// one passes the limits of the prepare window (consensus.Limits.Largest) and of the log's segments
// (mutlog.Options.MaxLarge), travels in pieces (package transport) and is applied off the loop
// (package apply).

// takesLargeWrites reports whether all servers can receive and replay large mutations.
func (n *Node) takesLargeWrites() bool { return n.cluster.Version() >= clusterversion.LargeWrites }

// checkLog is mutlog.Log.Check for a mutation that this primary is about to propose.
func (p *partition) checkLog(bytes int) error {
	if most := p.shard.opts.Log.MaxRecord; most > 0 && bytes > most && !p.shard.node.takesLargeWrites() {
		return mutlog.ErrTooLarge
	}
	return p.shard.log.Check(p.gpid, bytes)
}

// exceedsWriteLimit reports whether a write is larger than the settings allow.
func (p *partition) exceedsWriteLimit(req *proto.Request) bool {
	limits := &p.shard.opts.Limits
	limit := limits.MaxWrite
	if req.Code == proto.CodeRedisWrite && limits.MaxRedisWrite != 0 && limits.MaxRedisWrite != limit {
		limit = limits.MaxRedisWrite + redisserver.FramingBytes
		if !p.shard.node.takesLargeWrites() {
			limit = min(limit, limits.MaxWrite)
		}
	}
	// A copy takes any record, because Redis commands can grow a string beyond the limit.
	copied := p.settings.RawCopy && req.Code == proto.CodePut
	// The limit applies to each record of a transaction, which is checked later.
	return limit > 0 && bodyLen(req) > limit && !rrdb.HasSeveral(req.Code) && !copied &&
		req.Code != proto.CodeTransaction && bodyLen(req)-redis.PayloadBytes(req.Code, req.Args) > limit
}

// handleReplPiece takes a piece of a message, and hands a complete one to the owner of its partition.
func (sh *Shard) handleReplPiece(st *session.State, body []byte) error {
	whole, err := st.Pieces.Add(body, engine.MaxBatchLen)
	if whole == nil {
		return err
	}
	joined := &joinedMessage{from: st.Peer, message: whole}
	if owner := sh.node.owner(joined.message.GPID); owner != sh {
		owner.deliverLater(joined)
	} else {
		joined.deliver(sh)
	}
	return nil
}

// joinedMessage is a replication message that arrived in pieces.
type joinedMessage struct {
	from    proto.NodeID
	message *proto.ReplMessage
}

func (j *joinedMessage) deliver(sh *Shard) { sh.takeMessage(j.from, j.message, true) }
