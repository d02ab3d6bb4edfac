package redis

import (
	"math"
	"slices"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

func xack(c *call) {
	s, ok := c.openStream(c.words[1])
	if !ok {
		return
	}
	g := s.Group(c.words[2])
	if g == nil {
		c.Out.Int(0)
		return
	}
	ids, ok := c.parseIDs(c.words[3:])
	if !ok {
		return
	}
	before := g.PendingList.Count
	for _, id := range ids {
		if p := g.Pending(id); p != nil {
			g.Acknowledge(p)
		}
	}
	c.Out.Int(before - g.PendingList.Count)
	g.Save()
}

func xpending(c *call) {
	n := len(c.words)
	if n == 3 {
		c.pendingSummary()
		return
	}
	if n < 6 || n > 9 {
		c.fail(syntaxError)
		return
	}
	at, minIdle, ok := 3, int64(0), true
	if isWord(c.words[3], "idle") {
		if minIdle, ok = c.intAt(4); !ok {
			return
		}
		at = 5
		if n < 8 {
			c.fail(syntaxError)
			return
		}
	}
	count, ok := c.intAt(at + 2)
	if !ok {
		return
	}
	from, to, ok := c.boundsAt(at, at+1)
	if !ok {
		return
	}
	g := c.openGroup()
	if g == nil {
		return
	}
	var owner *keystore.Consumer
	if at+3 < n {
		if owner = g.Consumer(c.words[at+3]); owner == nil {
			count = 0
		}
	}
	if count <= 0 {
		c.Out.Array(0)
		return
	}
	now, start, found := c.Env.Present(), len(c.Out.B), 0
	g.EachPending(owner, from, func(p *keystore.Pending) bool {
		if !to.Less(p.ID) && p.Idle(now) >= minIdle {
			found++
			c.Out.Array(4)
			c.replyID(p.ID)
			c.Out.Bulk(p.Consumer)
			c.Out.Int(p.Idle(now))
			c.Out.Int(p.Deliveries)
		}
		return p.ID.Less(to) && int64(found) < count
	})
	c.wrapInArray(start, found)
}

// wrapInArray makes an array of the n replies from an offset of the output on.
func (c *call) wrapInArray(start, n int) {
	var header resp.Writer
	header.Array(n)
	c.Out.B = slices.Insert(c.Out.B, start, header.B...)
}

func (c *call) pendingSummary() {
	g := c.openGroup()
	if g == nil {
		return
	}
	c.Out.Array(4)
	c.Out.Int(g.PendingList.Count)
	if g.PendingList.Count == 0 {
		c.Out.Null()
		c.Out.Null()
		c.Out.NullArray()
		return
	}
	c.replyID(g.PendingList.First)
	c.replyID(g.PendingList.Last)
	var busy []*keystore.Consumer
	for _, m := range g.AllConsumers() {
		if m.PendingList.Count > 0 {
			busy = append(busy, m)
		}
	}
	c.Out.Array(len(busy))
	for _, m := range busy {
		c.Out.Array(2)
		c.Out.Bulk(m.Name)
		c.Out.Bulk(formatInt(m.PendingList.Count))
	}
}

// claimNumber parses word i of XCLAIM or XAUTOCLAIM as the argument with that name.
func (c *call) claimNumber(i int, name string) (n int64, ok bool) {
	if n, ok = strictInt(c.words[i]); !ok {
		c.fail("ERR Invalid " + name + " argument for " + strings.ToUpper(c.cmd.Name))
	}
	return n, ok
}

// claimOptions holds the options of XCLAIM.
type claimOptions struct {
	delivered     int64
	deliveries    int64 // negative: count this delivery
	force, justID bool
	last          keystore.StreamID
}

func (c *call) claimOptions(i int, now int64) (o claimOptions, ok bool) {
	o.delivered, o.deliveries, ok = now, -1, true
	for ; i < len(c.words) && ok; i++ {
		switch option, hasValue := strings.ToUpper(string(c.words[i])), i+1 < len(c.words); {
		case option == "FORCE":
			o.force = true
		case option == "JUSTID":
			o.justID = true
		case (option == "IDLE" || option == "TIME") && hasValue:
			i++
			o.delivered, ok = c.claimNumber(i, option+" option")
			if option == "IDLE" {
				o.delivered = now - o.delivered
			}
		case option == "RETRYCOUNT" && hasValue:
			i++
			o.deliveries, ok = c.claimNumber(i, option+" option")
		case option == "LASTID" && hasValue:
			i++
			o.last, ok = c.idAt(i)
		default:
			c.fail("ERR Unrecognized XCLAIM option '" + string(c.words[i]) + "'")
			ok = false
		}
	}
	// A client's clock may differ, so an impossible time is not an error.
	if o.delivered < 0 || o.delivered > now {
		o.delivered = now
	}
	return o, ok
}

func xclaim(c *call) {
	g := c.openGroup()
	if g == nil {
		return
	}
	minIdle, ok := c.claimNumber(4, "min-idle-time")
	if !ok {
		return
	}
	var ids []keystore.StreamID
	for _, word := range c.words[5:] {
		id, ok := keystore.ParseStreamID(word, 0)
		if !ok {
			break
		}
		ids = append(ids, id)
	}
	now := c.Now()
	o, ok := c.claimOptions(5+len(ids), now)
	if !ok {
		return
	}
	if g.Last.Less(o.last) {
		g.SetPosition(o.last, g.Read)
	}
	m := g.Visit(c.words[3], now, seenResolution)
	var claimed []keystore.Entry
	for _, id := range ids {
		p := g.Pending(id)
		if p == nil && !o.force {
			continue
		}
		switch e, exist := g.Stream().Entry(id); {
		case !exist && p != nil:
			g.Acknowledge(p)
		case exist && (p == nil || p.Idle(now) >= minIdle):
			p = g.Deliver(id, m, now)
			p.Delivered = o.delivered
			if o.deliveries >= 0 {
				p.Deliveries = o.deliveries
			} else if !o.justID {
				p.Deliveries++
			}
			claimed = append(claimed, e)
		}
	}
	g.Save()
	c.replyClaimed(claimed, o.justID)
}

func (c *call) replyClaimed(all []keystore.Entry, justID bool) {
	if !justID {
		c.replyEntries(all)
		return
	}
	c.Out.Array(len(all))
	for _, e := range all {
		c.replyID(e.ID)
	}
}

// autoclaimAttempts is the number of pending entries that XAUTOCLAIM examines per unit of COUNT.
const autoclaimAttempts = 10

func xautoclaim(c *call) {
	minIdle, ok := c.claimNumber(4, "min-idle-time")
	if !ok {
		return
	}
	from, ok := c.boundAt(5, false)
	if !ok {
		return
	}
	count, justID := int64(100), false
	for i := 6; i < len(c.words); i++ {
		switch {
		case isWord(c.words[i], "count") && i+1 < len(c.words):
			i++
			if count, ok = strictInt(c.words[i]); !ok || count < 1 || count > math.MaxInt64/16 {
				c.fail("ERR COUNT must be > 0")
				return
			}
		case isWord(c.words[i], "justid"):
			justID = true
		default:
			c.fail(syntaxError)
			return
		}
	}
	g := c.openGroup()
	if g == nil {
		return
	}
	now := c.Now()
	m := g.Visit(c.words[3], now, seenResolution)
	var claimed delivery
	var deleted []keystore.Entry
	var cursor keystore.StreamID
	count = min(count, maxDelivered)
	attempts := count * autoclaimAttempts
	g.EachPending(nil, from, func(p *keystore.Pending) bool {
		room := true
		if e, exist := g.Stream().Entry(p.ID); !exist {
			g.Acknowledge(p)
			deleted = append(deleted, e)
		} else if p.Idle(now) >= minIdle {
			g.Deliver(p.ID, m, now)
			if !justID {
				p.Deliveries++
			}
			room = claimed.add(e, 0)
		}
		cursor, attempts = p.Next(), attempts-1
		return room && attempts > 0 && int64(len(claimed.entries)+len(deleted)) < count
	})
	g.Save()
	c.Out.Array(3)
	c.replyID(cursor)
	c.replyClaimed(claimed.entries, justID)
	c.replyClaimed(deleted, true)
}
