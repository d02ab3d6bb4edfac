package redisserver

import (
	"bytes"
	"slices"

	"pegasus/clientlib/route"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// The commands on a whole table send one request after another. Routes may be stale, so each
// request names the share of the keys that it must cover (route.Share), and a primary that has less
// refuses it. The next attempt then follows newer routes.

// preparePartitionCall prepares a call to a partition of the table.
func (c *Conn) preparePartitionCall(number uint64, partition int32, write bool, words ...[]byte) *Call {
	call := c.prepareCall(&c.db.scope, number, 0, write, nil, &proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)})
	call.fixedPartition = partition
	return call
}

// routeToShare makes the next attempt of a call cover a share. Without words the command stays the
// same.
func (c *Conn) routeToShare(call *Call, m *route.Map, share route.Share, words ...[]byte) {
	hash := share.Hash()
	call.fixedPartition = m.Partition(hash)
	if plantedbug.Is(TrustRoutes) {
		hash = uint64(call.fixedPartition)
	}
	c.calls.rehash(call, hash)
	if words != nil {
		call.Args = c.encodeRequest(&call.scope, nil, nil, &proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)})
	}
}

// walker describes a command that walks a table.
type walker struct {
	// begin returns the partitions to visit. It is called again if the table is replaced.
	begin func(m *route.Map) []int32
	// request returns the command that continues a partition.
	request func(position []byte) [][]byte
	// handleReply gets the reply to a request, which may be an error. It returns the next position,
	// or else the reply that ends the walk.
	handleReply func(text []byte) (next, reply []byte)
	// finalReply returns the reply after the last partition.
	finalReply func() []byte
}

// prepareWalk prepares the call of a walker.
func (c *Conn) prepareWalk(number uint64, write bool, w walker) *Call {
	var walk route.Walk
	call := c.preparePartitionCall(number, 0, write)
	call.beforeAttempt = func(m *route.Map) (reply []byte) {
		if !walk.Covers(m) {
			walk.Begin(m, w.begin(m))
		}
		if walk.Done() {
			return w.finalReply()
		}
		v := walk.Next(m)
		c.routeToShare(call, m, v.Share, w.request(v.Position)...)
		return nil
	}
	call.convertReply = func(_ *Call, text []byte) ([]byte, bool) {
		if walk.Done() { // no request was sent
			return text, true
		}
		next, reply := w.handleReply(text)
		if reply != nil {
			return reply, true
		}
		walk.Advance(bytes.Clone(next))
		if walk.Done() {
			return w.finalReply(), true
		}
		return nil, false
	}
	return call
}

// coveredPartitions returns the partitions whose keys a connection lists.
func (d *database) coveredPartitions(m *route.Map) []int32 {
	return slices.DeleteFunc(m.Serving(), func(partition int32) bool { return !d.server.coversPartition(d.table, m, partition) })
}
