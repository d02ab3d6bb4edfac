package transport

import (
	"slices"
	"time"

	"pegasus/netcore/proto"
)

// A large mutation is sent in pieces, and only as fast as the link delivers them. Beacons and the
// messages of other partitions go between the pieces, so they never wait much longer than
// queueTime. Later mutations of the same partition wait for their turn; its other messages
// overtake, which consensus allows.

const (
	// largeBatch is the length above which a batch is sent in pieces. It is not copied: the free
	// lists of a shard keep no buffer of this size.
	largeBatch = 1<<20 + 64<<10
	// A piece has between minPieceBytes and pieceBytes, unless it is the last one.
	minPieceBytes, pieceBytes = 8 << 10, 128 << 10
	// turnBytes bounds the pieces of one turn, and those that wait outside the kernel.
	turnBytes  = 256 << 10
	piecePause = time.Millisecond

	// A mutation that has arrived is not sent again until its receiver has had logPatience, and the
	// time to write it at logRate bytes per second.
	logPatience = time.Second
	logRate     = 32 << 20
)

// transfer is a mutation that is sent in pieces.
type transfer struct {
	message proto.ReplMessage
	sent    int   // bytes of its batch
	repeat  bool  // it was sent before, and has not been acknowledged
	restEnd int64 // once it is sent: when it may be sent again
}

func (t *transfer) carries(m *proto.ReplMessage) bool {
	return t.message.GPID == m.GPID && t.message.Ballot == m.Ballot && t.message.Decree == m.Decree
}

// pieceSender holds the transfers of one connection.
type pieceSender struct {
	queue     []transfer
	done      []transfer // the last large one of each partition until it is acknowledged, without its batch
	scheduled bool
	pace      pace
}

// sendsInPieces takes a mutation that is large or follows a large one, and reports whether it did.
func (l *Link) sendsInPieces(m *proto.ReplMessage) bool {
	s, ls := &l.pieces, l.links
	follows := slices.ContainsFunc(s.queue, func(t transfer) bool { return t.message.GPID == m.GPID })
	if !follows && (len(m.Batch) <= largeBatch || l.conn == nil || ls.Pieces == nil || !ls.Pieces()) {
		return false
	}
	same := func(t transfer) bool { return t.carries(m) }
	before := slices.IndexFunc(s.done, same)
	if slices.ContainsFunc(s.queue, same) || before >= 0 && ls.loop.Now() < s.done[before].restEnd {
		return true
	}
	s.queue = slices.DeleteFunc(s.queue, func(t transfer) bool { return t.message.GPID == m.GPID && t.message.Ballot < m.Ballot })
	t := transfer{message: *m, repeat: before >= 0}
	if len(m.Batch) <= largeBatch {
		t.message.Batch = slices.Clone(m.Batch)
	}
	s.queue = append(s.queue, t)
	l.schedulePieces(0)
	return true
}

// Acknowledged ends the transfers that an acknowledgement of another server makes unnecessary.
func (ls *Links) Acknowledged(from proto.NodeID, ack *proto.ReplMessage) {
	if ls.transferring == 0 {
		return
	}
	if l := ls.to(from, ack.GPID); l != nil {
		covered := func(t transfer) bool {
			return t.message.GPID == ack.GPID && (t.message.Ballot < ack.Ballot || t.message.Ballot == ack.Ballot && t.message.Decree <= ack.Decree)
		}
		l.pieces.queue, l.pieces.done = slices.DeleteFunc(l.pieces.queue, covered), slices.DeleteFunc(l.pieces.done, covered)
		l.countTransfers()
	}
}

// countTransfers keeps Links.transferring, which spares most acknowledgements the search for a link.
func (l *Link) countTransfers() {
	n := len(l.pieces.queue) + len(l.pieces.done)
	l.links.transferring += n - l.transfers
	l.transfers = n
}

// dropTransfers forgets the transfers of a connection that has ended.
func (l *Link) dropTransfers() {
	l.pieces = pieceSender{scheduled: l.pieces.scheduled}
	l.countTransfers()
}

func (l *Link) schedulePieces(after time.Duration) {
	l.countTransfers()
	if !l.pieces.scheduled && len(l.pieces.queue) > 0 {
		l.pieces.scheduled = true
		l.links.loop.After(after, l.sendPieces)
	}
}

// sendPieces sends as many pieces as the pace allows.
func (l *Link) sendPieces() {
	s, now := &l.pieces, l.links.loop.Now()
	s.scheduled = false
	l.flush() // earlier mutations go first
	room := min(s.pace.room(l.conn.Path(), now), turnBytes-l.conn.Unsent())
	pause := piecePause
	for len(s.queue) > 0 && room >= minPieceBytes {
		t := &s.queue[0]
		to := min(t.sent+min(room, pieceBytes), len(t.message.Batch))
		if l.sendPiece(&t.message, t.sent, to) != nil {
			break
		}
		if !t.repeat { // a member that refuses a mutation must not be excused for ever
			l.links.Transferring(l.key.node)
		}
		s.pace.written, room, pause = s.pace.written+to-t.sent, room-(to-t.sent), 0
		t.sent = to
		if to == len(t.message.Batch) {
			s.finish(now)
		}
	}
	l.schedulePieces(pause)
}

func (l *Link) sendPiece(m *proto.ReplMessage, from, to int) error {
	l.seq++
	l.links.Bytes += uint64(to - from)
	l.watchDelivery()
	return l.conn.Send(func(out []byte) []byte {
		out, mark := proto.AppendPeerFrame(out, proto.PeerReplPiece, 0, l.seq)
		return proto.FinishPeerFrame(proto.AppendReplPiece(out, m, from, to), mark)
	})
}

// finish ends the first transfer of the queue.
func (s *pieceSender) finish(now int64) {
	t := s.queue[0]
	s.queue = slices.Delete(s.queue, 0, 1)
	if t.sent <= largeBatch {
		return
	}
	t.message.Batch, t.restEnd = nil, now+int64(logPatience+time.Duration(t.sent)*time.Second/logRate)
	s.done = append(slices.DeleteFunc(s.done, func(old transfer) bool { return old.message.GPID == t.message.GPID }), t)
}
