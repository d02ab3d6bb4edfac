package redis

import (
	"bytes"
	"math"
)

const invalidStreamID = "ERR Invalid stream ID specified as stream command argument"

func (c *call) replyID(id streamID) {
	var room [41]byte
	c.Out.Bulk(id.appendText(room[:0]))
}

// idAt parses word i as an ID, or replies with an error.
func (c *call) idAt(i int) (id streamID, ok bool) {
	if id, ok = parseStreamID(c.words[i], 0); !ok {
		c.fail(invalidStreamID)
	}
	return id, ok
}

// idsFrom parses all words from i on as IDs, or replies with an error.
func (c *call) idsFrom(i int) (ids []streamID, ok bool) {
	for ; i < len(c.words); i++ {
		id, ok := c.idAt(i)
		if !ok {
			return nil, false
		}
		ids = append(ids, id)
	}
	return ids, true
}

// boundAt parses word i as the start or the end of a range, and returns it as an inclusive bound.
func (c *call) boundAt(i int, end bool) (id streamID, ok bool) {
	switch string(c.words[i]) {
	case "-":
		return streamID{}, true
	case "+":
		return maxStreamID, true
	}
	word, exclusive := bytes.CutPrefix(c.words[i], []byte("("))
	var defaultSeq uint64
	if end {
		defaultSeq = math.MaxUint64
	}
	switch id, ok = parseStreamID(word, defaultSeq); {
	case !ok:
		c.fail(invalidStreamID)
	case !exclusive:
		return id, true
	case end && id.isZero():
		c.fail("ERR invalid end ID for the interval")
	case end:
		return id.previous(), true
	case id == maxStreamID:
		c.fail("ERR invalid start ID for the interval")
	default:
		return id.next(), true
	}
	return id, false
}

// boundsAt parses the start and the end of a range.
func (c *call) boundsAt(start, end int) (from, to streamID, ok bool) {
	if from, ok = c.boundAt(start, false); ok {
		to, ok = c.boundAt(end, true)
	}
	return from, to, ok
}
