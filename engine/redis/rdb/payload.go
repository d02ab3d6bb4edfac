package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"math"

	"github.com/hdt3213/rdb/crc64jones"

	"pegasus/engine/redis/keystore"
)

// A payload, as DUMP returns it, is a type, a value, a version of two bytes and a checksum.
const (
	checksumSize  = 8
	payloadFooter = 2 + checksumSize
	// valkey9 is the version of Valkey 9, which no longer shares the numbering with Redis.
	valkey9 Version = 80
)

// PayloadSize returns the number of bytes that WritePayload writes.
func (v *Value) PayloadSize() int64 { return 1 + v.size + payloadFooter }

// WritePayload writes the value as DUMP returns it.
func (v *Value) WritePayload(w io.Writer) error {
	s := &summingWriter{to: w, crc: crc64jones.New()}
	_, err := s.Write([]byte{v.of})
	if err == nil {
		err = v.write(s)
	}
	if err == nil {
		_, err = s.Write(binary.LittleEndian.AppendUint16(nil, uint16(v.Version)))
	}
	if err == nil {
		_, err = w.Write(s.crc.Sum(nil))
	}
	return err
}

// Errors of DecodePayload.
const (
	ErrFooter   Error = "its version or checksum is wrong"
	ErrTooLarge Error = "it is too large"
)

// payloadMemory limits the memory that DecodePayload allocates, which compression and short
// elements could make a thousand times the payload's size.
const payloadMemory = 128 << 20

// DecodePayload returns the value of an untrusted payload as one piece without a key. It refuses
// every value that commands cannot produce. All errors are of type Error.
func DecodePayload(payload []byte) (*keystore.Piece, error) {
	body, version, ok := cutFooter(payload)
	if !ok {
		return nil, ErrFooter
	}
	whole := &keystore.Piece{First: true, Last: true}
	r := &reader{
		in: bufio.NewReaderSize(bytes.NewReader(body), 16), sum: crc64jones.New(), valkey: version == valkey9,
		limit: &limit{input: uint64(len(body)), memory: payloadMemory},
		visit: func(p *Piece) error {
			if p.Unread != "" {
				return Error("it has " + p.Unread)
			}
			whole.Kind, whole.Items = p.Kind, append(whole.Items, p.Items...)
			return nil
		},
	}
	r.payload(Piece{})
	if r.large {
		return nil, ErrTooLarge
	} else if r.err != nil {
		return nil, r.err
	}
	if problem := inconsistency(whole); problem != "" {
		return nil, Error("it has " + problem)
	}
	return whole, nil
}

// StringOf returns the string in a payload, or nil if it has another type or is invalid.
func StringOf(payload []byte) []byte {
	if len(payload) > 0 && (payload[0] == typeString || payload[0] == opKeyMeta) {
		if p, err := DecodePayload(payload); err == nil && p.Kind == keystore.KindString {
			return p.Items[0].Value
		}
	}
	return nil
}

func cutFooter(payload []byte) (body []byte, v Version, ok bool) {
	if len(payload) < payloadFooter {
		return nil, 0, false
	}
	body, sumAt := payload[:len(payload)-payloadFooter], len(payload)-checksumSize
	v = Version(binary.LittleEndian.Uint16(payload[len(body):]))
	sum := crc64jones.New()
	sum.Write(payload[:sumAt])
	stored := binary.LittleEndian.Uint64(payload[sumAt:])
	return body, v, (v <= Newest || v == valkey9) && (stored == sum.Sum64() || stored == 0)
}

// maxFieldExpiry is the latest expiry of a field that Redis loads.
const maxFieldExpiry = 1<<48 - 1

// inconsistency describes the first property of a whole key that no key can have, or returns "".
func inconsistency(p *keystore.Piece) string {
	switch {
	case len(p.Items) == 0:
		return "no elements"
	case p.Kind == keystore.KindString, p.Kind == keystore.KindList:
		return ""
	case p.Kind == keystore.KindStream:
		return streamInconsistency(p.Items)
	}
	seen := make(nameSet, len(p.Items))
	for i := range p.Items {
		item, name := &p.Items[i], p.Items[i].Value
		if p.Kind == keystore.KindHash {
			name = item.Name
		}
		switch {
		case !seen.add(name):
			return "an element twice"
		case math.IsNaN(item.Score):
			return "a score that is not a number"
		case item.Expires < 0 || item.Expires > maxFieldExpiry:
			return "a field with an invalid expiry"
		}
	}
	return ""
}

type nameSet map[string]struct{}

// add reports whether the name is new.
func (s nameSet) add(name []byte) bool {
	before := len(s)
	s[string(name)] = struct{}{}
	return len(s) > before
}

// streamInconsistency relies on the reader for the order of the parts, and for the agreement of
// consumers and pending entries.
func streamInconsistency(items []keystore.Item) string {
	var top, pending keystore.StreamID
	groups, consumers := nameSet{}, nameSet{}
	for i := range items {
		switch p := items[i].Stream.(type) {
		case keystore.EntryPart:
			if !top.Less(p.ID) || len(p.Fields) == 0 {
				return "an entry that is out of order or empty"
			}
			top = p.ID
		case keystore.CountersPart: // i entries precede it
			if p.Last.Less(top) || p.Last.Less(p.MaxDeleted) || p.Added < int64(i) {
				return "counters that contradict its entries"
			}
		case keystore.GroupPart:
			consumers, pending = (nameSet{}), (keystore.StreamID{})
			if !groups.add(p.Name) || p.Read < keystore.UnknownCount {
				return "a group that is repeated or has a negative counter"
			}
		case keystore.ConsumerPart:
			if !consumers.add(p.Name) {
				return "a consumer twice"
			}
		case keystore.PendingPart: // another order would take quadratic time to store
			if !pending.Less(p.ID) || p.Deliveries < 0 {
				return "a pending entry that is out of order or has a negative counter"
			}
			pending = p.ID
		}
	}
	return ""
}
