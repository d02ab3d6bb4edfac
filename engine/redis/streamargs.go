package redis

import (
	"bytes"
	"math"

	"pegasus/engine/redis/keystore"
)

const invalidStreamID = "ERR Invalid stream ID specified as stream command argument"

func (c *call) replyID(id keystore.StreamID) {
	var room [41]byte
	c.Out.Bulk(id.AppendTo(room[:0]))
}

// idAt parses word i as an ID, or replies with an error.
func (c *call) idAt(i int) (id keystore.StreamID, ok bool) {
	if id, ok = keystore.ParseStreamID(c.words[i], 0); !ok {
		c.fail(invalidStreamID)
	}
	return id, ok
}

// parseIDs parses words as IDs, or replies with an error.
func (c *call) parseIDs(words [][]byte) (ids []keystore.StreamID, ok bool) {
	ids = make([]keystore.StreamID, len(words))
	for i, word := range words {
		if ids[i], ok = keystore.ParseStreamID(word, 0); !ok {
			c.fail(invalidStreamID)
			return nil, false
		}
	}
	return ids, true
}

// boundAt parses word i as the start or the end of a range, and returns it as an inclusive bound.
func (c *call) boundAt(i int, end bool) (id keystore.StreamID, ok bool) {
	switch string(c.words[i]) {
	case "-":
		return keystore.StreamID{}, true
	case "+":
		return keystore.MaxStreamID, true
	}
	word, exclusive := bytes.CutPrefix(c.words[i], []byte("("))
	var defaultSeq uint64
	if end {
		defaultSeq = math.MaxUint64
	}
	switch id, ok = keystore.ParseStreamID(word, defaultSeq); {
	case !ok:
		c.fail(invalidStreamID)
	case !exclusive:
		return id, true
	case end && id.IsZero():
		c.fail("ERR invalid end ID for the interval")
	case end:
		return id.Previous(), true
	case id == keystore.MaxStreamID:
		c.fail("ERR invalid start ID for the interval")
	default:
		return id.Next(), true
	}
	return id, false
}

// boundsAt parses the start and the end of a range.
func (c *call) boundsAt(start, end int) (from, to keystore.StreamID, ok bool) {
	if from, ok = c.boundAt(start, false); ok {
		to, ok = c.boundAt(end, true)
	}
	return from, to, ok
}
