package proto

import (
	"encoding/binary"

	"pegasus/netcore/largebuf"
)

// PeerReplPiece, member to member, carries a part of one encoded ReplMessage: the length of the
// whole and the offset of the part, 4 bytes each, little endian, and then the part. The parts of a
// message come in order on one connection, and other kinds of frames may come between them. A part
// with offset 0 replaces an unfinished message. It needs cluster version 6.
const PeerReplPiece PeerKind = 32

const replPieceHeaderLen = 8

// AppendReplPiece appends the body of the PeerReplPiece with the bytes from..to of m's batch. The
// first piece also has the header of m.
func AppendReplPiece(dst []byte, m *ReplMessage, from, to int) []byte {
	le, total := binary.LittleEndian, ReplMessageLen(m)
	dst = le.AppendUint32(dst, uint32(total))
	if from > 0 {
		dst = le.AppendUint32(dst, uint32(total-len(m.Batch)+from))
	} else {
		dst = appendReplHeader(le.AppendUint32(dst, 0), m)
	}
	return append(dst, m.Batch[from:to]...)
}

// JoinReplPiece adds the body of a PeerReplPiece to the unfinished message of its connection. Once
// the message is complete it is returned, and belongs to the caller. most bounds its length.
func JoinReplPiece(unfinished *[]byte, body []byte, most int) (message []byte, err error) {
	if len(body) < replPieceHeaderLen {
		return nil, ErrBadReplMessage
	}
	total, off := int(binary.LittleEndian.Uint32(body)), int(binary.LittleEndian.Uint32(body[4:]))
	b, part := *unfinished, body[replPieceHeaderLen:]
	if total < ReplHeaderLen || total > most || off < 0 || off+len(part) > total {
		return nil, ErrBadReplMessage
	}
	if off == 0 {
		b = largebuf.Make(total)
	} else if off != len(b) || total != cap(b) {
		return nil, ErrBadReplMessage
	}
	if b = append(b, part...); len(b) < total {
		*unfinished = b
		return nil, nil
	}
	*unfinished = nil
	return b, nil
}

// ReplJoiner joins the pieces of a connection, and digests the batch as it arrives. The zero value
// is ready.
type ReplJoiner struct {
	unfinished []byte
	digest     BatchDigest
}

// Add is JoinReplPiece that also parses the complete message.
func (j *ReplJoiner) Add(body []byte, most int) (*ReplMessage, error) {
	whole, err := JoinReplPiece(&j.unfinished, body, most)
	if err != nil {
		return nil, err
	}
	if binary.LittleEndian.Uint32(body[4:]) == 0 {
		j.digest = BatchDigest{}
	}
	b := j.unfinished
	if whole == nil {
		if len(b) >= ReplHeaderLen { // the batch is the end of the message
			if next := cap(b) - int(binary.LittleEndian.Uint32(b[4:])) + j.digest.Len; next >= 0 && next < len(b) {
				j.digest.Add(b[next:])
			}
		}
		return nil, nil
	}
	m := new(ReplMessage)
	n, err := ParseReplMessage(whole, m)
	if err != nil {
		return nil, err
	}
	if n == len(whole) {
		m.Digest = j.digest
	}
	return m, nil
}
