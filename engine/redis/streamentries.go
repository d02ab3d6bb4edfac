package redis

import (
	"bytes"
	"math"
	"strings"

	"pegasus/engine/redis/keystore"
)

// newID is the ID argument of XADD: "*", "MS-*" or an ID.
type newID struct {
	id              keystore.StreamID
	autoMS, autoSeq bool
}

func parseNewID(word []byte) (n newID, ok bool) {
	if string(word) == "*" {
		return newID{autoMS: true, autoSeq: true}, true
	}
	word, n.autoSeq = bytes.CutSuffix(word, []byte("-*"))
	n.id, ok = keystore.ParseStreamID(word, 0)
	return n, ok && !(n.autoSeq && bytes.Contains(word, []byte("-")))
}

// resolve returns the ID for a stream whose last ID is below MaxStreamID. The caller checks that it
// is above last.
func (n newID) resolve(last keystore.StreamID, now int64) keystore.StreamID {
	switch {
	case n.autoMS && uint64(now) > last.MS:
		return keystore.StreamID{MS: uint64(now)}
	case n.autoMS, n.autoSeq && n.id.MS == last.MS && last.Seq < math.MaxUint64:
		return last.Next()
	}
	return n.id
}

func xadd(c *call) {
	var r trimOptions
	create, i := true, 2
	for i < len(c.words) {
		next, ok := c.trimOption(&r, i)
		if !ok {
			return
		}
		if next == i && isWord(c.words[i], "nomkstream") {
			create, next = false, i+1
		}
		if next == i {
			break
		}
		i = next
	}
	var want newID
	if i < len(c.words) {
		var ok bool
		if want, ok = parseNewID(c.words[i]); !ok {
			c.fail(invalidStreamID)
			return
		}
	}
	fields := c.words[min(i+1, len(c.words)):]
	switch {
	case !c.checkTrimRule(&r, false):
		return
	case len(fields) == 0 || len(fields)%2 == 1:
		c.fail(c.cmd.ArityError(c.words[0]))
		return
	case want == newID{}:
		c.fail("ERR The ID specified in XADD must be greater than 0-0")
		return
	}
	s, ok := c.openStream(c.words[1])
	if !ok {
		return
	}
	switch id := want.resolve(s.Last, c.Now()); {
	case !s.Exists() && !create:
		c.Out.Null()
	case s.Last == keystore.MaxStreamID:
		c.fail("ERR The stream has exhausted the last possible ID, unable to add more items")
	case !s.Last.Less(id):
		c.fail("ERR The ID specified in XADD is equal or smaller than the target stream top item")
	default:
		s.Add(id, fields)
		s.Trim(&r.TrimRule)
		s.Save()
		c.replyID(id)
	}
}

func xlen(c *call) {
	if s, ok := c.openStream(c.words[1]); ok {
		c.Out.Int(s.Length)
	}
}

func xrange(c *call)    { c.streamRange(2, 3) }
func xrevrange(c *call) { c.streamRange(3, 2) }

func (c *call) streamRange(start, end int) {
	from, to, ok := c.boundsAt(start, end)
	if !ok {
		return
	}
	count := int64(math.MaxInt64)
	for i := 4; i < len(c.words); i += 2 {
		if !isWord(c.words[i], "count") || i+1 == len(c.words) {
			c.fail(syntaxError)
			return
		}
		if count, ok = c.intAt(i + 1); !ok {
			return
		}
	}
	switch s, ok := c.openStream(c.words[1]); {
	case !ok:
	case s.Exists() && count <= 0:
		c.Out.NullArray()
	default:
		c.replyEntries(s.Entries(from, to, end < start, count))
	}
}

func xdel(c *call) {
	s, ok := c.openStream(c.words[1])
	if !ok {
		return
	}
	if !s.Exists() {
		c.Out.Int(0)
		return
	}
	ids, ok := c.parseIDs(c.words[2:])
	if !ok {
		return
	}
	d := s.NewDeletion(keystore.KeepReferences, nil)
	for _, id := range ids {
		d.Delete(id)
	}
	c.Out.Int(d.Save())
}

func xsetid(c *call) {
	defer c.KeepWatches(len(c.Changes())) // as in Redis
	last, ok := c.idAt(2)
	if !ok {
		return
	}
	added, maxDeleted := int64(-1), keystore.StreamID{}
	for i := 3; i < len(c.words); i += 2 {
		problem := ""
		switch option := strings.ToUpper(string(c.words[i])); {
		case option == "ENTRIESADDED" && i+1 < len(c.words):
			if added, ok = c.intAt(i + 1); ok && added < 0 {
				problem = "ERR entries_added must be positive"
			}
		case option == "MAXDELETEDID" && i+1 < len(c.words):
			if maxDeleted, ok = c.idAt(i + 1); ok && last.Less(maxDeleted) {
				problem = "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"
			}
		default:
			problem = syntaxError
		}
		if problem != "" {
			c.fail(problem)
		}
		if !ok || problem != "" {
			return
		}
	}
	switch s, ok := c.openStream(c.words[1]); {
	case !ok:
	case !s.Exists():
		c.fail(noSuchKey)
	case last.Less(s.MaxDeleted):
		c.fail("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
	case last.Less(s.Last) && last.Less(s.Top()):
		c.fail("ERR The ID specified in XSETID is smaller than the target stream top item")
	case added >= 0 && added < s.Length:
		c.fail("ERR The entries_added specified in XSETID is smaller than the target stream length")
	default:
		s.SetLast(last)
		if added >= 0 {
			s.Added = added
		}
		if !maxDeleted.IsZero() {
			s.MaxDeleted = maxDeleted
		}
		s.Save()
		c.Out.Status("OK")
	}
}

// openStream opens a key that must be a stream or absent. If ok is false, an error was replied.
func (c *call) openStream(name []byte) (s *keystore.Stream, ok bool) {
	k, ok := c.as(name, keystore.KindStream)
	if !ok {
		return nil, false
	}
	return k.Stream(), true
}

// replyEntry replies with an entry's ID and its fields.
func (c *call) replyEntry(e keystore.Entry) {
	c.Out.Array(2)
	c.replyID(e.ID)
	if e.Deleted() {
		c.Out.NullArray()
		return
	}
	n := 0
	for range e.Fields() {
		n++
	}
	c.Out.Array(n)
	for field := range e.Fields() {
		c.Out.Bulk(field)
	}
}

func (c *call) replyEntries(all []keystore.Entry) {
	c.Out.Array(len(all))
	for _, e := range all {
		c.replyEntry(e)
	}
}
