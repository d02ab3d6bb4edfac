// Package rdb reads and writes Redis snapshots and DUMP payloads, as sequences of keystore.Piece.
// It knows nothing of tables, commands or connections.
//
// The old packed encodings, LZF and the checksum are left to github.com/hdt3213/rdb. The rest is
// parsed here, because that library's parser holds whole keys in memory, trusts lengths, does not
// verify the checksum, rejects the files of Redis Cluster and of Redis 8.6 and later, and misreads
// the listpacks of Redis 8.8.
package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/hdt3213/rdb/crc64jones"

	"pegasus/engine/redis/keystore"
)

// Piece is a piece of a key in a database. The receiver owns it.
type Piece struct {
	keystore.Piece
	DB    int
	Bytes int // of the items
	// Unread says why a key has no items, or lacks some. It is set in the last piece.
	Unread string
}

// Summary describes the contents of a snapshot other than keys.
type Summary struct {
	// StreamDB is the database that is selected when the changes after the snapshot begin.
	StreamDB int
	// Libraries holds the sources of the libraries of functions. Modules names the modules that have
	// data outside of keys.
	Libraries [][]byte
	Modules   []string
}

// Error describes invalid or corrupt input.
type Error string

func (e Error) Error() string { return string(e) }

// Opcodes that occur between keys.
const (
	opKeyMeta   = 243
	opSlotInfo  = 244
	opFunction  = 245
	opModuleAux = 247
	opIdle      = 248
	opFrequency = 249
	opAux       = 250
	opResize    = 251
	opExpireMS  = 252
	opExpire    = 253
	opSelect    = 254
	opEnd       = 255
)

const (
	firstWithChecksum = 5
	headerSize        = 9
)

// Read calls visit for each piece of a snapshot, and consumes nothing after the snapshot. The
// checksum is at the end, so any piece may be corrupt until Read has returned.
func Read(in *bufio.Reader, visit func(*Piece) error) (s Summary, err error) {
	r := &reader{in: in, sum: crc64jones.New(), visit: visit}
	r.header()
	db, expires := 0, int64(0)
	for r.err == nil {
		switch op := r.byte(); op {
		case opEnd:
			r.checksum()
			return s, r.err
		case opSelect:
			db = int(r.length())
		case opExpire:
			expires = max(1000*int64(binary.LittleEndian.Uint32(r.fixed(4))), 1)
		case opExpireMS:
			expires = max(r.int64(), 1)
		case opAux:
			if name, value := r.text(), r.text(); string(name) == "repl-stream-db" {
				s.StreamDB, _ = strconv.Atoi(string(value))
			}
		case opResize:
			r.skipLengths(2)
		case opSlotInfo:
			r.skipLengths(3)
		case opIdle:
			r.skipLengths(1)
		case opFrequency:
			r.byte()
		case opFunction:
			s.Libraries = append(s.Libraries, r.text())
		case opModuleAux:
			s.Modules = append(s.Modules, r.skipModule())
		case opKeyMeta:
			r.skipKeyMeta()
		default:
			r.large = false
			r.value(op, Piece{DB: db, Piece: keystore.Piece{Key: r.text(), Expires: expires}})
			expires = 0
		}
	}
	return s, r.err
}

// ReadDump calls visit for each piece of a DUMP payload; of describes the key. It leaves the
// trailing version and checksum unread.
func ReadDump(in *bufio.Reader, of Piece, visit func(*Piece) error) error {
	// The type that Valkey and Redis disagree on was used by no release of Redis.
	r := &reader{in: in, sum: crc64jones.New(), visit: visit, valkey: true}
	r.payload(of)
	return r.err
}

func (r *reader) payload(of Piece) {
	kind := r.byte()
	if kind == opKeyMeta {
		r.skipKeyMeta()
		kind = r.byte()
	}
	r.value(kind, of)
}

func (r *reader) header() {
	head, err := r.in.Peek(headerSize)
	digits, redis := bytes.CutPrefix(head, []byte("REDIS"))
	if !redis {
		digits, r.valkey = bytes.CutPrefix(head, []byte("VALKEY"))
	}
	version, notNumber := strconv.Atoi(string(digits))
	switch {
	case err != nil && !errors.Is(err, io.EOF), redis && len(head) < headerSize:
		r.fixed(headerSize) // sets the error
	case len(head) == 0:
		r.err = Error("it is empty")
	case head[0] == '*':
		r.err = Error("it has commands, as an append-only file does, and is not an RDB file: " + loadIt)
	case !redis && !r.valkey || notNumber != nil:
		r.err = Error(fmt.Sprintf("it is not an RDB file: it begins with %q, not with REDIS and a version", head))
	default:
		r.version = version
		r.fixed(headerSize)
	}
}

const loadIt = "load it into a Redis server and import from there"

func (r *reader) checksum() {
	if r.version < firstWithChecksum {
		return
	}
	want := r.sum.Sum64()
	// It is 0 with `rdbchecksum no`.
	if have := uint64(r.int64()); r.err == nil && have != 0 && have != want {
		r.err = Error(fmt.Sprintf("it is damaged: the stored checksum is %016x, the computed one %016x", have, want))
	}
}

// ReadFile is Read for input that must contain only a snapshot.
func ReadFile(in *bufio.Reader, visit func(*Piece) error) (Summary, error) {
	s, err := Read(in, visit)
	if err != nil {
		return s, err
	}
	switch next, err := in.Peek(1); {
	case errors.Is(err, io.EOF):
		return s, nil
	case err != nil:
		return s, Error("it is damaged at its end: " + err.Error())
	case next[0] == '*':
		return s, Error("commands follow the snapshot, as in an append-only file: " + loadIt)
	}
	return s, Error("other data follows the end of the snapshot")
}
