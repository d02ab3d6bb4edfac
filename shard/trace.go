package shard

import (
	"fmt"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/session"
	"pegasus/shard/internal/slowlog"
)

// The remote command trace performs one data request on a replica that this node has and answers with where its time went. It is
// the request of a client in everything but its way in and out: admission, the same turn as others, the same mutation. The key must
// belong to the partition. How a request is written is in tracerequest.go.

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
		sh.serve(session.Dest{Shard: sh.id, Trace: id, At: sh.turnStart(), Who: t.from.Who}, &req)
	}
}
