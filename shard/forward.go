package shard

import (
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// requestBatch and replyBatch are what passes between shards: requests that came to another shard
// than the one that owns their partition, and the replies to them.
type (
	requestBatch session.Requests
	replyBatch   session.Batch
)

func (b *requestBatch) deliver(sh *Shard) {
	batch := (*session.Requests)(b)
	var req proto.Request
	for {
		d, ok := batch.Next(&req)
		if !ok {
			break
		}
		sh.serve(d, &req)
	}
	batch.Release()
}

func (b *replyBatch) deliver(sh *Shard) { sh.replies.Deliver((*session.Batch)(b)) }

// sendBatches posts the requests and replies that this turn collected for other shards: one message
// per shard and kind.
func (sh *Shard) sendBatches() {
	sh.replies.EndTurn()
	for i, other := range sh.node.shards {
		if b := sh.forwards.Take(i); b != nil {
			sh.stats.CrossLoop++
			if err := other.loop.Post((*requestBatch)(b)); err != nil {
				sh.refuseForwards(b)
			}
		}
	}
	for i, other := range sh.node.shards {
		if b := sh.replies.Take(i); b != nil {
			sh.stats.CrossLoop++
			other.loop.PostMust((*replyBatch)(b))
		}
	}
}

// refuseForwards answers ERR_BUSY to requests that the owner's full mailbox did not take.
func (sh *Shard) refuseForwards(b *session.Requests) {
	var req proto.Request
	for {
		d, ok := b.Next(&req)
		if !ok {
			break
		}
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrBusy)
	}
	b.Release()
}
