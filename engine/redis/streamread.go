package redis

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// streamRead holds the arguments of XREAD or XREADGROUP.
type streamRead struct {
	count           int64 // 0: all
	timeout         int64 // milliseconds; -1: no BLOCK
	group, consumer []byte
	grouped, noAck  bool
	keysAt          int
	keys, ids       [][]byte
}

// parseStreamRead returns the arguments, or an error reply.
func parseStreamRead(words [][]byte) (r streamRead, problem string) {
	name, hasGroup := "xread", false
	if r.grouped = isWord(words[0], "xreadgroup"); r.grouped {
		name = "xreadgroup"
	}
	r.timeout = -1
	for i := 1; i < len(words) && r.keysAt == 0; i++ {
		ok, left := true, len(words)-i-1
		switch option := strings.ToUpper(string(words[i])); {
		case option == "BLOCK" && left > 0:
			i++
			switch r.timeout, ok = strictInt(words[i]); {
			case !ok:
				return r, "ERR timeout is not an integer or out of range"
			case r.timeout < 0:
				return r, "ERR timeout is negative"
			case r.timeout > math.MaxInt64/2:
				return r, "ERR timeout is out of range"
			}
		case option == "COUNT" && left > 0:
			i++
			if r.count, ok = strictInt(words[i]); !ok {
				return r, notInteger
			}
			r.count = max(r.count, 0)
		case option == "STREAMS" && left%2 == 1:
			expected := "ID, '+', or '$'"
			if r.grouped {
				expected = "ID or '>'"
			}
			return r, "ERR Unbalanced '" + name + "' list of streams: for each stream key an " + expected + " must be specified."
		case option == "STREAMS" && left > 0:
			r.keysAt = i + 1
			r.keys, r.ids = words[r.keysAt:r.keysAt+left/2], words[r.keysAt+left/2:]
		case !r.grouped && (option == "GROUP" && left > 1 || option == "NOACK"):
			return r, "ERR The " + option + " option is only supported by XREADGROUP. You called XREAD instead."
		case option == "GROUP" && left > 1:
			r.group, r.consumer, hasGroup = words[i+1], words[i+2], true
			i += 2
		case option == "NOACK":
			r.noAck = true
		default:
			return r, syntaxError
		}
	}
	switch {
	case r.keysAt == 0:
		return r, syntaxError
	case r.grouped && !hasGroup:
		return r, "ERR Missing GROUP option for XREADGROUP"
	}
	return r, ""
}

func locateStreams(words [][]byte) (positions []int, problem string) {
	r, problem := parseStreamRead(words)
	if problem != "" {
		return nil, problem
	}
	for i := range r.keys {
		positions = append(positions, r.keysAt+i)
	}
	return positions, ""
}

// streamStarts checks the streams of a read and returns the IDs after which it starts. For ">" that
// is MaxStreamID.
func (c *call) streamStarts(r *streamRead) (after []keystore.StreamID, ok bool) {
	for i, name := range r.keys {
		s, ok := c.openStream(name)
		if !ok {
			return nil, false
		}
		id, problem := s.Last, ""
		switch word := string(r.ids[i]); {
		case r.grouped && s.Group(r.group) == nil:
			problem = noKeyOrGroup(name, r.group) + " in XREADGROUP with GROUP option"
		case r.grouped && (word == "$" || word == "+"):
			problem = "ERR The " + word + " ID is meaningless in the context of XREADGROUP: use > for new entries, or an ID for pending ones"
		case word == "$":
		case word == "+":
			if s.Length > 0 {
				id = s.Top().Previous()
			}
		case word == ">" && r.grouped:
			id = keystore.MaxStreamID
		case word == ">":
			problem = "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
		default:
			if id, ok = keystore.ParseStreamID(r.ids[i], 0); !ok {
				problem = invalidStreamID
			}
		}
		if problem != "" {
			c.fail(problem)
			return nil, false
		}
		after = append(after, id)
	}
	return after, true
}

// xread evaluates XREAD and XREADGROUP once. Package redisserver repeats them for BLOCK.
func xread(c *call) {
	r, _ := parseStreamRead(c.words) // locateStreams has accepted them
	after, ok := c.streamStarts(&r)
	if !ok {
		return
	}
	var names [][]byte
	var found [][]keystore.Entry
	for i, name := range r.keys {
		// The stream is opened again, because it may be named twice.
		s, _ := c.openStream(name)
		var entries []keystore.Entry
		history := r.grouped && after[i] != keystore.MaxStreamID
		switch {
		case r.grouped:
			if g := s.Group(r.group); g != nil {
				entries = r.serve(g, after[i], c.Now())
			}
		case after[i].Less(s.Last):
			entries = s.Entries(after[i].Next(), s.Last, false, r.count)
		}
		if history || len(entries) > 0 {
			names, found = append(names, name), append(found, entries)
		}
	}
	switch {
	case len(names) == 0:
		c.Out.NullArray()
	case c.Out.V3:
		c.Out.Map(len(names))
	default:
		c.Out.Array(len(names))
	}
	for i, name := range names {
		if !c.Out.V3 {
			c.Out.Array(2)
		}
		c.Out.Bulk(name)
		c.replyEntries(found[i])
	}
}

// One command delivers at most this much of a stream, so that a group can work off any backlog
// without COUNT.
const (
	maxDelivered      = 5000
	maxDeliveredBytes = 8 << 20
)

// delivery collects the entries that a command delivers to a consumer.
type delivery struct {
	entries []keystore.Entry
	bytes   int
}

// add reports whether there is room for more, given the command's COUNT.
func (d *delivery) add(e keystore.Entry, count int64) bool {
	d.entries, d.bytes = append(d.entries, e), d.bytes+e.Size()
	return int64(len(d.entries)) != count && len(d.entries) < maxDelivered && d.bytes < maxDeliveredBytes
}

// serve delivers new entries if after is MaxStreamID, and otherwise the consumer's pending entries.
func (r *streamRead) serve(g *keystore.Group, after keystore.StreamID, now int64) []keystore.Entry {
	var d delivery
	resolution := int64(seenResolution)
	if r.timeout >= 0 {
		resolution = blockedSeenResolution
	}
	m := g.Visit(r.consumer, now, resolution)
	switch {
	case after != keystore.MaxStreamID:
		g.EachPending(m, after.Next(), func(p *keystore.Pending) bool {
			e, exist := g.Stream().Entry(p.ID)
			if exist {
				p.Delivered, p.Deliveries = now, p.Deliveries+1
				g.Touch(p)
			}
			return d.add(e, r.count)
		})
	case g.Last.Less(g.Stream().Last):
		g.Stream().EachEntry(g.Last.Next(), g.Stream().Last, false, r.count, func(e keystore.Entry) bool { return d.add(e, r.count) })
		for _, e := range d.entries {
			g.Advance(e.ID)
			if !r.noAck {
				g.Deliver(e.ID, m, now).Deliveries = 1
			}
		}
	}
	g.Save()
	return d.entries
}

// StreamWait returns the timeout in milliseconds and the keys of an XREAD or XREADGROUP. blocks is
// false if the command is invalid or has no BLOCK option.
func StreamWait(words [][]byte) (timeoutMS int64, keys [][]byte, blocks bool) {
	r, problem := parseStreamRead(words)
	return r.timeout, r.keys, problem == "" && r.timeout >= 0
}

// StreamGroup returns the group of an XREADGROUP, or nil for an XREAD.
func StreamGroup(words [][]byte) []byte {
	r, _ := parseStreamRead(words)
	return r.group
}

// streamPin is the internal command that takes the arguments of XREAD and replies with its IDs,
// with "$" and "+" resolved.
const streamPin = "xreadpin"

// StreamPin returns the command that must run once before a blocking XREAD is repeated, or nil if
// its IDs do not depend on the time of the attempt.
func StreamPin(words [][]byte) [][]byte {
	r, problem := parseStreamRead(words)
	relative := func(id []byte) bool { return string(id) == "$" || string(id) == "+" }
	if problem != "" || r.grouped || !slices.ContainsFunc(r.ids, relative) {
		return nil
	}
	return append([][]byte{[]byte(streamPin)}, words[1:]...)
}

// StreamPinned returns an XREAD with the IDs from the reply to StreamPin, or nil if that reply is
// an error.
func StreamPinned(words [][]byte, reply []byte) [][]byte {
	parser := resp.Parser{MaxBytes: len(reply)}
	if !bytes.HasPrefix(reply, []byte("*")) {
		return nil
	}
	if n, _, err := parser.Next(bytes.Clone(reply)); err != nil || n == 0 || len(parser.Words) > len(words) {
		return nil
	}
	return slices.Concat(words[:len(words)-len(parser.Words)], parser.Words)
}

func xreadpin(c *call) {
	r, _ := parseStreamRead(c.words)
	if after, ok := c.streamStarts(&r); ok {
		c.Out.Array(len(after))
		for _, id := range after {
			c.replyID(id)
		}
	}
}
