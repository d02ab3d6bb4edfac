package redis

import "pegasus/engine/redis/keystore"

var xinfoSubcommands = []streamSubcommand{
	{"stream", -3, "<key> [FULL [COUNT <count>]]", xinfoStream},
	{"groups", 3, "<key>", xinfoGroups},
	{"consumers", 4, "<key> <group>", xinfoConsumers},
}

func xinfo(c *call) { c.runStreamSubcommand(xinfoSubcommands) }

// xinfoKey opens the stream of an XINFO subcommand. If it is nil, an error was replied.
func (c *call) xinfoKey() *keystore.Stream {
	s, ok := c.openStream(c.words[2])
	if ok && !s.Exists() {
		c.fail(noSuchKey)
		return nil
	}
	return s
}

func (c *call) intField(name string, n int64) {
	c.Out.Text(name)
	c.Out.Int(n)
}

func (c *call) idField(name string, id keystore.StreamID) {
	c.Out.Text(name)
	c.replyID(id)
}

func (c *call) nameField(name []byte) {
	c.Out.Text("name")
	c.Out.Bulk(name)
}

// positionFields replies with the three fields that say how far a group has read.
func (c *call) positionFields(g *keystore.Group) {
	c.idField("last-delivered-id", g.Last)
	for i, n := range []int64{g.Read, g.Lag()} {
		c.Out.Text([]string{"entries-read", "lag"}[i])
		if n == keystore.UnknownCount {
			c.Out.Null()
		} else {
			c.Out.Int(n)
		}
	}
}

func xinfoGroups(c *call) {
	s := c.xinfoKey()
	if s == nil {
		return
	}
	groups := s.AllGroups()
	c.Out.Array(len(groups))
	for _, g := range groups {
		c.Out.Map(6)
		c.nameField(g.Name)
		c.intField("consumers", g.ConsumerCount)
		c.intField("pending", g.PendingList.Count)
		c.positionFields(g)
	}
}

func xinfoConsumers(c *call) {
	s := c.xinfoKey()
	if s == nil {
		return
	}
	g := s.Group(c.words[3])
	if g == nil {
		c.fail(noGroup(c.words[2], c.words[3]))
		return
	}
	consumers, now := g.AllConsumers(), c.Env.Present()
	c.Out.Array(len(consumers))
	for _, m := range consumers {
		c.Out.Map(4)
		c.nameField(m.Name)
		c.intField("pending", m.PendingList.Count)
		c.intField("idle", max(now-m.Seen, 0))
		if m.Active < 0 {
			c.intField("inactive", -1)
		} else {
			c.intField("inactive", max(now-m.Active, 0))
		}
	}
}

// xinfoCount is the default COUNT of XINFO STREAM FULL.
const xinfoCount = 10

func xinfoStream(c *call) {
	s := c.xinfoKey()
	if s == nil {
		return
	}
	options, count := c.words[3:], int64(xinfoCount)
	switch {
	case len(options) == 0:
		c.Out.Map(10)
		c.streamFields(s)
		c.intField("groups", s.GroupCount)
		for i, name := range []string{"first-entry", "last-entry"} {
			c.Out.Text(name)
			if end := s.Entries(s.First, s.Last, i == 1, 1); len(end) > 0 {
				c.replyEntry(end[0])
			} else {
				c.Out.Null()
			}
		}
		return
	case len(options) == 1 && isWord(options[0], "full"):
	case len(options) == 3 && isWord(options[0], "full") && isWord(options[1], "count"):
		var ok bool
		if count, ok = c.intAt(5); !ok {
			return
		}
		if count < 0 {
			count = xinfoCount
		}
	default:
		c.failSubcommand(badSubcommandWords)
		return
	}
	c.Out.Map(9)
	c.streamFields(s)
	c.Out.Text("entries")
	c.replyEntries(s.Entries(s.First, s.Last, false, count))
	groups := s.AllGroups()
	c.Out.Text("groups")
	c.Out.Array(len(groups))
	for _, g := range groups {
		c.replyFullGroup(g, count)
	}
}

// streamFields replies with the seven fields that both forms of XINFO STREAM start with.
func (c *call) streamFields(s *keystore.Stream) {
	nodes := s.Nodes()
	c.intField("length", s.Length)
	c.intField("radix-tree-keys", nodes)
	c.intField("radix-tree-nodes", nodes+1)
	c.idField("last-generated-id", s.Last)
	c.idField("max-deleted-entry-id", s.MaxDeleted)
	c.intField("entries-added", s.Added)
	c.idField("recorded-first-entry-id", s.First)
}

func (c *call) replyFullGroup(g *keystore.Group, count int64) {
	c.Out.Map(7)
	c.nameField(g.Name)
	c.positionFields(g)
	c.pendingFields(g, nil, count)
	consumers := g.AllConsumers()
	c.Out.Text("consumers")
	c.Out.Array(len(consumers))
	for _, m := range consumers {
		c.Out.Map(5)
		c.nameField(m.Name)
		c.intField("seen-time", m.Seen)
		c.intField("active-time", m.Active)
		c.pendingFields(g, m, count)
	}
}

// pendingFields replies with the size and the first entries of a group's or consumer's list.
func (c *call) pendingFields(g *keystore.Group, owner *keystore.Consumer, count int64) {
	list := g.PendingList
	if owner != nil {
		list = owner.PendingList
	}
	c.intField("pel-count", list.Count)
	c.Out.Text("pending")
	start, found := len(c.Out.B), 0
	g.EachPending(owner, keystore.StreamID{}, func(p *keystore.Pending) bool {
		if owner == nil {
			c.Out.Array(4)
			c.replyID(p.ID)
			c.Out.Bulk(p.Consumer)
		} else {
			c.Out.Array(3)
			c.replyID(p.ID)
		}
		c.Out.Int(p.Delivered)
		c.Out.Int(p.Deliveries)
		found++
		return int64(found) != count
	})
	c.wrapInArray(start, found)
}
