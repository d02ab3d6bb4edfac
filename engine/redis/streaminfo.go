package redis

var xinfoSubcommands = []streamSubcommand{
	{"stream", -3, "<key> [FULL [COUNT <count>]]", xinfoStream},
	{"groups", 3, "<key>", xinfoGroups},
	{"consumers", 4, "<key> <group>", xinfoConsumers},
}

func xinfo(c *call) { c.runStreamSubcommand(xinfoSubcommands) }

// xinfoKey opens the stream of an XINFO subcommand. If it is nil, an error was replied.
func (c *call) xinfoKey() *stream {
	s, ok := c.openStream(c.words[2])
	if ok && !s.exists() {
		c.fail(noSuchKey)
		return nil
	}
	return s
}

func (c *call) intField(name string, n int64) {
	c.Out.Text(name)
	c.Out.Int(n)
}

func (c *call) idField(name string, id streamID) {
	c.Out.Text(name)
	c.replyID(id)
}

func (c *call) nameField(name []byte) {
	c.Out.Text("name")
	c.Out.Bulk(name)
}

// positionFields replies with the three fields that say how far a group has read.
func (c *call) positionFields(g *streamGroup) {
	c.idField("last-delivered-id", g.last)
	for i, n := range []int64{g.read, g.lag()} {
		if c.Out.Text([]string{"entries-read", "lag"}[i]); n == unknownCount {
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
	groups := s.allGroups()
	c.Out.Array(len(groups))
	for _, g := range groups {
		c.Out.Map(6)
		c.nameField(g.name)
		c.intField("consumers", g.consumerCount)
		c.intField("pending", g.list.count)
		c.positionFields(g)
	}
}

func xinfoConsumers(c *call) {
	s := c.xinfoKey()
	if s == nil {
		return
	}
	g := s.group(c.words[3])
	if g == nil {
		c.fail(noGroup(c.words[2], c.words[3]))
		return
	}
	consumers, now := g.allConsumers(), c.now()
	c.Out.Array(len(consumers))
	for _, m := range consumers {
		c.Out.Map(4)
		c.nameField(m.name)
		c.intField("pending", m.list.count)
		c.intField("idle", max(now-m.seen, 0))
		if m.active < 0 {
			c.intField("inactive", -1)
		} else {
			c.intField("inactive", max(now-m.active, 0))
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
		c.intField("groups", s.groups)
		for i, name := range []string{"first-entry", "last-entry"} {
			c.Out.Text(name)
			if end := s.entries(s.first, s.last, i == 1, 1); len(end) > 0 {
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
	c.replyEntries(s.entries(s.first, s.last, false, count))
	groups := s.allGroups()
	c.Out.Text("groups")
	c.Out.Array(len(groups))
	for _, g := range groups {
		c.replyFullGroup(g, count)
	}
}

// streamFields replies with the seven fields that both forms of XINFO STREAM start with.
func (c *call) streamFields(s *stream) {
	nodes := s.Nodes()
	c.intField("length", s.length)
	c.intField("radix-tree-keys", nodes)
	c.intField("radix-tree-nodes", nodes+1)
	c.idField("last-generated-id", s.last)
	c.idField("max-deleted-entry-id", s.maxDeleted)
	c.intField("entries-added", s.added)
	c.idField("recorded-first-entry-id", s.first)
}

func (c *call) replyFullGroup(g *streamGroup, count int64) {
	c.Out.Map(7)
	c.nameField(g.name)
	c.positionFields(g)
	c.pendingFields(g, nil, count)
	consumers := g.allConsumers()
	c.Out.Text("consumers")
	c.Out.Array(len(consumers))
	for _, m := range consumers {
		c.Out.Map(5)
		c.nameField(m.name)
		c.intField("seen-time", m.seen)
		c.intField("active-time", m.active)
		c.pendingFields(g, m, count)
	}
}

// pendingFields replies with the size and the first entries of a group's or consumer's list.
func (c *call) pendingFields(g *streamGroup, owner *streamConsumer, count int64) {
	list := g.list
	if owner != nil {
		list = owner.list
	}
	c.intField("pel-count", list.count)
	var found []*pendingEntry
	g.eachPending(owner, streamID{}, func(p *pendingEntry) bool {
		found = append(found, p)
		return int64(len(found)) != count
	})
	c.Out.Text("pending")
	c.Out.Array(len(found))
	for _, p := range found {
		if owner == nil {
			c.Out.Array(4)
			c.replyID(p.id)
			c.Out.Bulk(p.consumer)
		} else {
			c.Out.Array(3)
			c.replyID(p.id)
		}
		c.Out.Int(p.delivered)
		c.Out.Int(p.deliveries)
	}
}
