package redis

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
)

// streamID is the ID of a stream entry. No entry has the zero ID, so it also stands for "none".
type streamID struct{ ms, seq uint64 }

var maxStreamID = streamID{math.MaxUint64, math.MaxUint64}

func (id streamID) isZero() bool { return id == streamID{} }

func (id streamID) less(other streamID) bool {
	return id.ms < other.ms || id.ms == other.ms && id.seq < other.seq
}

// next returns the following ID. It wraps around after maxStreamID.
func (id streamID) next() streamID {
	if id.seq++; id.seq == 0 {
		id.ms++
	}
	return id
}

// previous is the inverse of next.
func (id streamID) previous() streamID {
	if id.seq == 0 {
		id.ms--
	}
	id.seq--
	return id
}

// sortable encodes the ID so that byte order equals ID order.
func (id streamID) sortable() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), id.ms), id.seq)
}

// streamIDOf decodes the ID at the end of a raw key.
func streamIDOf(raw []byte) streamID {
	if len(raw) < 16 {
		return streamID{}
	}
	raw = raw[len(raw)-16:]
	return streamID{binary.BigEndian.Uint64(raw), binary.BigEndian.Uint64(raw[8:])}
}

func (id streamID) appendText(dst []byte) []byte {
	return strconv.AppendUint(append(strconv.AppendUint(dst, id.ms, 10), '-'), id.seq, 10)
}

// parseStreamID parses "MS-SEQ", or "MS" with a default sequence number.
func parseStreamID(word []byte, defaultSeq uint64) (id streamID, ok bool) {
	ms, seq, hasSeq := bytes.Cut(word, []byte("-"))
	var err error
	id.seq = defaultSeq
	if id.ms, err = strconv.ParseUint(string(ms), 10, 64); err == nil && hasSeq {
		id.seq, err = strconv.ParseUint(string(seq), 10, 64)
	}
	return id, err == nil
}
