package keystore

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
)

// StreamID is the ID of a stream entry. No entry has the zero ID, so it also stands for "none".
type StreamID struct{ MS, Seq uint64 }

// MaxStreamID is the highest ID.
var MaxStreamID = StreamID{math.MaxUint64, math.MaxUint64}

// IsZero reports whether the ID stands for "none".
func (id StreamID) IsZero() bool { return id == StreamID{} }

// Less reports whether the ID precedes another.
func (id StreamID) Less(other StreamID) bool {
	return id.MS < other.MS || id.MS == other.MS && id.Seq < other.Seq
}

// Next returns the following ID. It wraps around after MaxStreamID.
func (id StreamID) Next() StreamID {
	if id.Seq++; id.Seq == 0 {
		id.MS++
	}
	return id
}

// Previous is the inverse of Next.
func (id StreamID) Previous() StreamID {
	if id.Seq == 0 {
		id.MS--
	}
	id.Seq--
	return id
}

// sortable encodes the ID so that byte order equals ID order.
func (id StreamID) sortable() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), id.MS), id.Seq)
}

// streamIDOf decodes the ID at the end of a raw key.
func streamIDOf(raw []byte) StreamID {
	if len(raw) < 16 {
		return StreamID{}
	}
	raw = raw[len(raw)-16:]
	return StreamID{binary.BigEndian.Uint64(raw), binary.BigEndian.Uint64(raw[8:])}
}

// AppendTo appends the ID as "MS-SEQ".
func (id StreamID) AppendTo(dst []byte) []byte {
	return strconv.AppendUint(append(strconv.AppendUint(dst, id.MS, 10), '-'), id.Seq, 10)
}

func (id StreamID) String() string { return string(id.AppendTo(nil)) }

// ParseStreamID parses "MS-SEQ", or "MS" with a default sequence number.
func ParseStreamID(word []byte, defaultSeq uint64) (id StreamID, ok bool) {
	ms, seq, hasSeq := bytes.Cut(word, []byte("-"))
	var err error
	id.Seq = defaultSeq
	if id.MS, err = strconv.ParseUint(string(ms), 10, 64); err == nil && hasSeq {
		id.Seq, err = strconv.ParseUint(string(seq), 10, 64)
	}
	return id, err == nil
}
