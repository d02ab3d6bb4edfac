package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"

	"github.com/hdt3213/rdb/crc64jones"
)

// ErrNotLibrary is the error for a payload with other contents than libraries of functions.
const ErrNotLibrary Error = "it has an entry that is not a library"

func appendLibrary(b, source []byte) []byte { return appendText(append(b, opFunction), source) }

// EncodeLibraries returns the payload of FUNCTION DUMP.
func EncodeLibraries(sources [][]byte) (payload []byte) {
	for _, source := range sources {
		payload = appendLibrary(payload, source)
	}
	payload = binary.LittleEndian.AppendUint16(payload, uint16(Redis70))
	sum := crc64jones.New()
	sum.Write(payload)
	return append(payload, sum.Sum(nil)...)
}

// DecodeLibraries returns the sources in an untrusted payload of FUNCTION DUMP.
func DecodeLibraries(payload []byte) (sources [][]byte, err error) {
	body, _, ok := cutFooter(payload)
	if !ok {
		return nil, ErrFooter
	}
	r := &reader{
		in: bufio.NewReaderSize(bytes.NewReader(body), 16), sum: crc64jones.New(),
		limit: &limit{input: uint64(len(body)), memory: payloadMemory},
	}
	for r.err == nil {
		if _, end := r.in.Peek(1); end != nil {
			return sources, nil
		}
		if r.byte() != opFunction {
			return nil, ErrNotLibrary
		}
		r.reserve(itemMemory)
		sources = append(sources, r.text())
	}
	return nil, r.err
}

// WriteLibrary adds a library of functions.
func (w *FileWriter) WriteLibrary(source []byte) error {
	w.version = max(w.version, Redis70)
	_, err := w.out.Write(appendLibrary(nil, source))
	return err
}
