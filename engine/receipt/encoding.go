package receipt

import (
	"encoding/binary"
	"math/bits"

	"pegasus/netcore/proto"
)

// A receipt is encoded as the client ID (u64, little-endian), then unsigned varints: the length of
// the user's name and the name, the sequence number, its distance from the acknowledged number, the
// issue time, and the length of the reply plus 1 and the reply, or 0 if the reply is omitted.

// entry is a receipt without its client.
type entry struct {
	seq     uint64
	issued  int64
	decree  proto.Decree
	reply   []byte
	omitted bool
}

// smallReply is the size up to which a reply takes no room.
const smallReply = 32

// fit omits a reply that exceeds room, and returns the room that is left.
func (e *entry) fit(room int) int {
	switch {
	case len(e.reply) <= smallReply:
	case len(e.reply) <= room:
		room -= len(e.reply)
	default:
		e.reply, e.omitted = nil, true
	}
	return room
}

func (e *entry) append(dst []byte, c *client) []byte {
	dst = appendKey(dst, c.key)
	dst = binary.AppendUvarint(dst, e.seq)
	dst = binary.AppendUvarint(dst, e.seq-c.acked)
	return e.appendResult(dst)
}

func appendKey(dst []byte, key clientKey) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, key.id)
	return append(binary.AppendUvarint(dst, uint64(len(key.user))), key.user...)
}

func (e *entry) appendResult(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(e.issued))
	if e.omitted {
		return append(dst, 0)
	}
	return append(binary.AppendUvarint(dst, uint64(len(e.reply))+1), e.reply...)
}

// decoder reads receipts as views.
type decoder struct {
	rest   []byte
	failed bool

	client, acked uint64
	user          []byte
	entry
}

func (d *decoder) next() bool {
	if len(d.rest) == 0 {
		return false
	}
	d.readKey()
	d.seq = d.number()
	d.acked = d.seq - d.number()
	d.readResult()
	return !d.failed
}

func (d *decoder) readKey() {
	b := d.take(8)
	if !d.failed {
		d.client = binary.LittleEndian.Uint64(b)
	}
	d.user = d.take(d.number())
}

func (d *decoder) readResult() {
	d.issued = int64(d.number())
	n := d.number()
	d.omitted, d.reply = n == 0, d.take(max(n, 1)-1)
}

// number reads a varint. Every replica decodes five for each write, so those of up to 8 bytes are
// read without a loop.
func (d *decoder) number() uint64 {
	if len(d.rest) >= 8 {
		word := binary.LittleEndian.Uint64(d.rest)
		if ends := ^word & 0x8080808080808080; ends != 0 {
			d.rest = d.rest[bits.TrailingZeros64(ends)/8+1:]
			word &= (ends ^ (ends - 1)) & 0x7f7f7f7f7f7f7f7f
			word = word&0x007f007f007f007f | word&0x7f007f007f007f00>>1
			word = word&0x00003fff00003fff | word&0x3fff00003fff0000>>2
			return word&0x0fffffff | word>>32<<28
		}
	}
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.rest, d.failed = nil, true
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.rest, d.failed = nil, true
		return nil
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

// Each visits encoded receipts, for tools and checkers. The IDs have no attempt fields but Acked.
func Each(receipts []byte, visit func(user string, id proto.WriteID, reply []byte)) {
	for d := (decoder{rest: receipts}); d.next(); {
		visit(string(d.user), proto.WriteID{Client: d.client, Seq: d.seq, Issued: d.issued, Acked: d.acked}, d.reply)
	}
}
