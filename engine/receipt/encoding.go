package receipt

import (
	"encoding/binary"

	"pegasus/netcore/proto"
	"pegasus/netcore/varint"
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
	varint.Decoder

	client, acked uint64
	user          []byte
	entry
}

func newDecoder(b []byte) decoder { return decoder{Decoder: varint.Decoder{Rest: b}} }

func (d *decoder) next() bool {
	if len(d.Rest) == 0 {
		return false
	}
	d.readKey()
	d.seq = d.Uint()
	d.acked = d.seq - d.Uint()
	d.readResult()
	return !d.Failed
}

func (d *decoder) readKey() {
	b := d.Take(8)
	if !d.Failed {
		d.client = binary.LittleEndian.Uint64(b)
	}
	d.user = d.Bytes()
}

func (d *decoder) readResult() {
	d.issued = int64(d.Uint())
	n := d.Uint()
	d.omitted, d.reply = n == 0, d.Take(max(n, 1)-1)
}

// Each visits encoded receipts, for tools and checkers. The IDs have no attempt fields but Acked.
func Each(receipts []byte, visit func(user string, id proto.WriteID, reply []byte)) {
	for d := newDecoder(receipts); d.next(); {
		visit(string(d.user), proto.WriteID{Client: d.client, Seq: d.seq, Issued: d.issued, Acked: d.acked}, d.reply)
	}
}
