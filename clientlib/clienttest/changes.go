package clienttest

import (
	"net"
	"slices"
	"sort"
	"time"

	"pegasus/netcore/proto"
)

// changesBytes is the approximate size of one reply of the change feed.
const changesBytes = 1 << 20

// changes answers a CHANGES at once. The log is never truncated. It requires the cluster's lock.
func (p *partition) changes(req *proto.Request, partitions int32) ([]byte, proto.ErrCode) {
	var ask proto.ChangesRequest
	if err := proto.UnmarshalArgs(req.Args, &ask); err != nil || ask.Next < 0 {
		return nil, proto.ErrInvalidParameters
	}
	resp := &proto.ChangesResponse{Next: p.decree + 1, Changes: []proto.RecordChange{}}
	switch behind := ask.Partitions < partitions; {
	case ask.Follow != req.GPID.Part+1 || ask.Partitions > partitions:
		return nil, proto.ErrParentPartitionMisused
	case behind && 2*ask.Partitions != partitions:
		resp.Err, resp.Partitions = proto.ErrParentPartitionMisused, partitions
		return proto.AppendResult(nil, resp), proto.ErrOK
	case behind && (ask.Next == 0 || ask.Next > p.splitAt):
		resp.Next, resp.Partitions, resp.SplitAt = ask.Next, partitions, p.splitAt
		return proto.AppendResult(nil, resp), proto.ErrOK
	case behind:
		resp.Next = p.splitAt + 1
	case ask.Next == 0:
		ask.Next = resp.Next
	}
	size := 0
	for i := sort.Search(len(p.log), func(i int) bool { return p.log[i].Decree >= ask.Next }); i < len(p.log); i++ {
		change := p.log[i]
		if change.Decree >= resp.Next || size > changesBytes && change.Decree != p.log[i-1].Decree {
			resp.Next = min(resp.Next, change.Decree)
			break
		}
		resp.Changes = append(resp.Changes, change)
		size += len(change.Key) + len(change.Value)
	}
	return proto.AppendResult(nil, resp), proto.ErrOK
}

// nextChange returns a channel that is closed at the next write and the time to wait for it, if req
// is a CHANGES that has nothing to read yet. Otherwise the channel is nil.
func (c *Cluster) nextChange(req *proto.Request) (<-chan struct{}, time.Duration) {
	var ask proto.ChangesRequest
	if req.Code != proto.CodeChanges || proto.UnmarshalArgs(req.Args, &ask) != nil {
		return nil, 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t, p := c.partitionOf(req.GPID)
	if p == nil || ask.Next <= p.decree || int(ask.Partitions) != len(t.parts) {
		return nil, 0
	}
	return p.changed, time.Duration(ask.WaitMS) * time.Millisecond
}

// holdChanges reports whether a request must wait for a write. It then answers the request in the
// background, so that the other requests of the connection proceed.
func (s *server) holdChanges(nc net.Conn, closed <-chan struct{}, req *proto.Request, frame []byte) bool {
	changed, wait := s.cluster.nextChange(req)
	if changed == nil {
		return false
	}
	frame = slices.Clone(frame)
	s.wg.Go(func() {
		select {
		case <-closed:
			return
		case <-changed:
		case <-time.After(wait):
		}
		var req proto.Request
		if _, _, err := proto.ParseTHFT(frame, maxFrame, &req); err != nil || s.stalled.Load() {
			return
		}
		reply, action := s.cluster.handle(s.index, "", closed, &req, frame)
		if _, err := nc.Write(reply); err != nil || action == Close {
			_ = nc.Close() // the connection's reader reports it
		}
	})
	return true
}
