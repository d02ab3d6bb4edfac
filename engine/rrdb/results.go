package rrdb

import (
	"sync"

	"pegasus/netcore/proto"
)

// results collects the encoded records of a reply. A large reply grows by whole, pooled pieces,
// because repeated copying would cost it several times its size.
type results struct {
	proto.List
	full int // bytes of List.Before
}

// pieceBytes is the size of a piece. A larger record gets a piece of its own.
const pieceBytes = 1 << 20

// recordBytes is what the encoding of a record adds to its keys and value, at most.
const recordBytes = 24

var pieces = sync.Pool{New: func() any {
	b := make([]byte, 0, pieceBytes)
	return &b
}}

// unlimited is the assumed maximum size of a reply without a limit.
const unlimited = 64 << 20

func orUnlimited(bytes int) int {
	if bytes == 0 {
		return unlimited
	}
	return bytes
}

// size returns the encoded size of the results.
func (r *results) size() int { return r.full + len(r.Raw) }

// makeRoom makes room for a record of so many bytes.
func (r *results) makeRoom(n int) {
	switch need := len(r.Raw) + n; {
	case need > pieceBytes && len(r.Raw) > 0:
		r.Before, r.full = append(r.Before, r.Raw), r.full+len(r.Raw)
		r.Raw = *pieces.Get().(*[]byte)
	case need > max(cap(r.Raw), 2*keptBytes) && need <= pieceBytes:
		r.Raw = append(*pieces.Get().(*[]byte), r.Raw...)
	}
}

// reset empties the results. It returns pieces to their pool, and keeps a smaller buffer.
func (r *results) reset() {
	if len(r.Before) == 0 && cap(r.Raw) < pieceBytes {
		r.List.Reset()
		return
	}
	for _, b := range append(r.Before, r.Raw) {
		if cap(b) == pieceBytes {
			b = b[:0]
			pieces.Put(&b)
		}
	}
	*r = results{}
}
