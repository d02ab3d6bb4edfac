package rdb

import (
	"encoding/binary"
	"io"
	"math"
	"strconv"

	"pegasus/engine/redis/keystore"
)

// Version is a version of the RDB format. A server loads all versions up to its own.
type Version int

// The versions that an Encoder chooses from, named after the first release that reads them.
const (
	Redis26 Version = 6  // the first with DUMP
	Redis50 Version = 9  // streams
	Redis70 Version = 10 // the counters of streams and groups
	Redis72 Version = 11 // the time of a consumer's last delivery
	Redis74 Version = 12 // expiries of fields
	// Newest is the version of Redis 8.8. Files of later versions are read unless they use
	// something new.
	Newest Version = 14
)

var releases = []struct {
	major, minor int
	version      Version
}{{2, 6, Redis26}, {5, 0, Redis50}, {7, 0, Redis70}, {7, 2, Redis72}, {7, 4, Redis74}, {8, 8, Newest}}

// VersionOf returns the newest of the named versions that a release of Redis reads, or 0.
func VersionOf(major, minor int) (v Version) {
	for _, r := range releases {
		if major > r.major || major == r.major && minor >= r.minor {
			v = r.version
		}
	}
	return v
}

// Release returns the first release of Redis that reads a named version, such as "7.2".
func (v Version) Release() string {
	r := releases[0]
	for _, later := range releases {
		if later.version <= v {
			r = later
		}
	}
	return strconv.Itoa(r.major) + "." + strconv.Itoa(r.minor)
}

// Buffer stores bytes until they are read, like a bytes.Buffer. All writes precede all reads.
type Buffer interface {
	io.ReadWriter
	Reset()
}

// Encoder encodes the value of one key at a time, in the oldest format that can hold it. The format
// starts with a type and a count that are known only after the last piece, so the items wait in a
// Buffer. The groups, consumers and pending entries of a stream wait in memory.
type Encoder struct {
	Body Buffer
	// Newest is the newest version that the receiver reads.
	Newest Version
	// Valkey91 says that the receiver is Valkey 9.1 or later; see backLength.
	Valkey91 bool

	kind     keystore.Kind
	count    uint64 // of items; of bytes in a string; of nodes in a stream
	size     int64  // of the encoded items
	expiring int64  // fields with an expiry
	earliest int64  // of those expiries
	latest   int64
	stream   streamEncoder
	scratch  []byte
}

// In the Body, a field follows its expiry and its size, because the first expiry changes the
// encoding of all fields.
const fieldHeader = 8 + 4

// Add adds the next piece of a key. A first piece discards the previous key.
func (e *Encoder) Add(p *keystore.Piece) error {
	if p.First {
		*e = Encoder{Body: e.Body, Newest: e.Newest, Valkey91: e.Valkey91, kind: p.Kind, scratch: e.scratch}
		e.stream.pack.padded = e.Newest < Newest && !e.Valkey91
		e.Body.Reset()
	}
	b := e.scratch[:0]
	for i := range p.Items {
		for gap := p.Items[i].Gap; gap > 0; gap -= keystore.PieceBytes {
			if b = append(b, make([]byte, min(gap, keystore.PieceBytes))...); len(b) >= keystore.PieceBytes {
				if err := e.write(b); err != nil {
					return err
				}
				b = b[:0]
			}
		}
		b = e.appendItem(b, &p.Items[i])
	}
	if p.Last {
		b = e.stream.appendNode(b)
	}
	return e.write(b)
}

// write passes the scratch buffer to the Body.
func (e *Encoder) write(b []byte) error {
	e.scratch, e.size = b, e.size+int64(len(b))
	_, err := e.Body.Write(b)
	return err
}

func (e *Encoder) appendItem(b []byte, i *keystore.Item) []byte {
	switch e.kind {
	case keystore.KindString:
		e.count += uint64(i.Gap) + uint64(len(i.Value))
		return append(b, i.Value...)
	case keystore.KindStream:
		return e.stream.add(b, i.Stream)
	case keystore.KindHash:
		b = e.appendField(b, i)
	case keystore.KindSorted:
		b = appendScore(appendText(b, i.Value), i.Score)
	default:
		b = appendText(b, i.Value)
	}
	e.count++
	return b
}

func (e *Encoder) appendField(b []byte, i *keystore.Item) []byte {
	if i.Expires != 0 {
		if e.expiring++; e.expiring == 1 || i.Expires < e.earliest {
			e.earliest = i.Expires
		}
		e.latest = max(e.latest, i.Expires)
	}
	b = append(appendInt64(b, i.Expires), 0, 0, 0, 0)
	start := len(b)
	b = appendText(appendText(b, i.Name), i.Value)
	binary.LittleEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	e.size -= fieldHeader
	return b
}

// Size returns about the number of bytes that were added for the key.
func (e *Encoder) Size() int64 { return e.size + e.stream.groupBytes }

// Value is an encoded value. It can be written once, before its Encoder gets the next key.
type Value struct {
	// Version is the oldest version that reads the value.
	Version Version
	// Reduced says that a stream has lost counters or times for which the version has no place.
	Reduced bool

	encoder    *Encoder
	of         byte
	head, tail []byte
	size       int64
}

// Value returns the key's value after its last piece. The error is an Error that says why the
// receiver cannot hold the value.
func (e *Encoder) Value() (*Value, error) {
	v := &Value{Version: Redis26, encoder: e, size: e.size}
	switch e.kind {
	case keystore.KindString:
		v.of = typeString
	case keystore.KindList:
		v.of = typeList
	case keystore.KindSet:
		v.of = typeSet
	case keystore.KindSorted:
		v.of = typeSortedText
	case keystore.KindHash:
		v.of = typeHash
		if e.expiring > 0 {
			v.of, v.Version, v.head = typeHashExpiring, Redis74, appendInt64(nil, e.earliest)
			v.size += int64(e.count) + 8*e.expiring
		}
	case keystore.KindStream:
		e.count = e.stream.nodes
		e.stream.finish(v, e.Newest)
	}
	switch {
	case e.count == 0 && e.kind != keystore.KindString && e.kind != keystore.KindStream:
		return nil, Error("it has no elements")
	case e.latest > maxFieldExpiry:
		return nil, Error("a field expires after the year 10889, and Redis loads no such field")
	case v.Version > e.Newest && e.kind == keystore.KindHash:
		return nil, Error("a hash with expiring fields needs Redis " + v.Version.Release())
	case v.Version > e.Newest:
		return nil, Error("a " + e.kind.String() + " needs Redis " + v.Version.Release())
	}
	v.head = appendLength(v.head, e.count)
	v.size += int64(len(v.head) + len(v.tail))
	return v, nil
}

// write writes the value without its type.
func (v *Value) write(w io.Writer) error {
	e := v.encoder
	_, err := w.Write(v.head)
	if err == nil && e.kind == keystore.KindHash {
		err = e.writeFields(w)
	} else if err == nil {
		err = e.copyBody(w, e.size)
	}
	if err == nil {
		_, err = w.Write(v.tail)
	}
	return err
}

func (e *Encoder) copyBody(w io.Writer, size int64) error {
	for size > 0 {
		b := e.scratch[:min(size, int64(cap(e.scratch)))]
		if _, err := io.ReadFull(e.Body, b); err != nil {
			return err
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
		size -= int64(len(b))
	}
	return nil
}

func (e *Encoder) writeFields(w io.Writer) error {
	header := make([]byte, fieldHeader)
	for range e.count {
		if _, err := io.ReadFull(e.Body, header); err != nil {
			return err
		}
		expires, size := binary.LittleEndian.Uint64(header), binary.LittleEndian.Uint32(header[8:])
		expiry := header[:0]
		if expires != 0 { // always in the longest form, so that Value knows the size
			expiry = binary.BigEndian.AppendUint64(append(expiry, 0x81), expires-uint64(e.earliest)+1)
		} else if e.expiring > 0 {
			expiry = append(expiry, 0)
		}
		if _, err := w.Write(expiry); err != nil {
			return err
		}
		if err := e.copyBody(w, int64(size)); err != nil {
			return err
		}
	}
	return nil
}

func appendLength(b []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(b, byte(n))
	case n < 1<<14:
		return append(b, 0x40|byte(n>>8), byte(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(b, 0x80), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, 0x81), n)
}

func appendText(b, text []byte) []byte { return append(appendLength(b, uint64(len(text))), text...) }

func appendInt64(b []byte, n int64) []byte { return binary.LittleEndian.AppendUint64(b, uint64(n)) }

func appendScore(b []byte, score float64) []byte {
	switch {
	case math.IsInf(score, 1):
		return append(b, scoreNaN+1)
	case math.IsInf(score, -1):
		return append(b, scoreNaN+2)
	}
	at := len(b)
	b = strconv.AppendFloat(append(b, 0), score, 'g', -1, 64)
	b[at] = byte(len(b) - at - 1)
	return b
}
