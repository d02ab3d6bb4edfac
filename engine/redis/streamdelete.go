package redis

import (
	"strings"

	"pegasus/engine/redis/keystore"
)

// XDELEX and XACKDEL delete entries with regard to the consumer groups, and reply for each ID.

func init() {
	register([]Command{
		{Name: "xdelex", Arity: -5, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Group: "streams", run: xdelex},
		{Name: "xackdel", Arity: -6, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Group: "streams", run: xackdel},
	})
}

// The replies for an ID.
const (
	entryAbsent  = -1
	entryDeleted = 1
	entryNeeded  = 2
)

var referenceOptions = map[string]keystore.References{
	"KEEPREF": keystore.KeepReferences, "DELREF": keystore.DeleteReferences, "ACKED": keystore.OnlyAcknowledged,
}

// deletionOptions parses the words from i on. If ok is false, the command has been answered: with
// an error, or with entryAbsent for every ID because its stream or group does not exist.
func (c *call) deletionOptions(i int, exists bool) (references keystore.References, ids []keystore.StreamID, ok bool) {
	var words [][]byte
	for chosen := false; i < len(c.words); i++ {
		option := strings.ToUpper(string(c.words[i]))
		if r, is := referenceOptions[option]; is && !chosen {
			references, chosen = r, true
			continue
		}
		if option != "IDS" || i+1 == len(c.words) {
			c.fail(syntaxError)
			return 0, nil, false
		}
		switch n, ok := strictInt(c.words[i+1]); {
		case !ok || n < 1:
			c.fail("ERR Number of IDs must be a positive integer")
			return 0, nil, false
		case n > int64(len(c.words)-i-2):
			c.fail("ERR The `numids` parameter must match the number of arguments")
			return 0, nil, false
		default:
			words, i = c.words[i+2:][:n], i+1+int(n)
		}
	}
	if words == nil {
		c.fail("ERR IDS option is required")
		return 0, nil, false
	}
	if !exists {
		c.Out.Array(len(words))
		for range words {
			c.Out.Int(entryAbsent)
		}
		return 0, nil, false
	}
	ids, ok = c.parseIDs(words)
	return references, ids, ok
}

func xdelex(c *call) {
	s, ok := c.openStream(c.words[1])
	if !ok {
		return
	}
	references, ids, ok := c.deletionOptions(2, s.Exists())
	if !ok {
		return
	}
	d := s.NewDeletion(references, nil)
	c.Out.Array(len(ids))
	for _, id := range ids {
		switch deleted, needed := d.Delete(id); {
		case needed:
			c.Out.Int(entryNeeded)
		case deleted:
			c.Out.Int(entryDeleted)
		default:
			c.Out.Int(entryAbsent)
		}
	}
	d.Save()
}

func xackdel(c *call) {
	s, ok := c.openStream(c.words[1])
	if !ok {
		return
	}
	g := s.Group(c.words[2])
	references, ids, ok := c.deletionOptions(3, g != nil)
	if !ok {
		return
	}
	d := s.NewDeletion(references, g)
	c.Out.Array(len(ids))
	for _, id := range ids {
		p := g.Pending(id)
		if p == nil {
			c.Out.Int(entryAbsent)
			continue
		}
		g.Acknowledge(p)
		if _, needed := d.Delete(id); needed {
			c.Out.Int(entryNeeded)
		} else {
			c.Out.Int(entryDeleted) // also if the entry was gone already
		}
	}
	d.Save()
}
