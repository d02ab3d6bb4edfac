package redis

import (
	"strings"

	"pegasus/engine"
)

// unknownCount is the read counter of a group whose position in the stream is not known.
const unknownCount = -1

// streamGroup is a consumer group. It buffers the changes of one command until save.
type streamGroup struct {
	s    *stream
	name []byte

	number        int64
	last          streamID // the last ID delivered
	read          int64    // the number of entries added up to last, or unknownCount
	consumerCount int64
	list          pendingList

	dirty            bool
	consumers        map[string]*streamConsumer
	changedConsumers []*streamConsumer
	pendings         map[streamID]*pendingEntry
	changedPendings  []*pendingEntry
}

func (g *streamGroup) code(c *streamCodec) {
	c.ints(&g.number, &g.read, &g.consumerCount)
	c.ids(&g.last)
	g.list.code(c)
}

// streamConsumer is a consumer of a group.
type streamConsumer struct {
	name []byte
	// seen and active are the times of the last attempt to read and of the last delivery, in Unix
	// milliseconds. active is -1 before the first delivery.
	seen, active int64
	list         pendingList

	changed, gone bool
}

func (m *streamConsumer) code(c *streamCodec) {
	c.ints(&m.seen, &m.active)
	m.list.code(c)
}

func (s *stream) groupKey(name []byte) []byte { return s.raw([]byte(streamMarkGroup), name) }

func (s *stream) decodeGroup(name, value []byte) *streamGroup {
	g := &streamGroup{s: s, name: name, consumers: map[string]*streamConsumer{}, pendings: map[streamID]*pendingEntry{}}
	g.code(readingCodec(value))
	return g
}

// group returns the group with a name, or nil.
func (s *stream) group(name []byte) *streamGroup {
	if s.groups > 0 {
		if v, exist := s.k.w.get(s.groupKey(name)); exist {
			return s.decodeGroup(name, v.User)
		}
	}
	return nil
}

func (s *stream) allGroups() (all []*streamGroup) {
	s.eachWithPrefix(s.groupKey(nil), func(name, value []byte) { all = append(all, s.decodeGroup(name, value)) })
	return all
}

// addGroup creates a group, and the stream if it is absent.
func (s *stream) addGroup(name []byte) *streamGroup {
	s.create()
	g := s.decodeGroup(name, nil)
	g.number, g.dirty = s.nextGroup, true
	s.nextGroup, s.groups = s.nextGroup+1, s.groups+1
	s.save()
	return g
}

func (g *streamGroup) destroy() {
	members := g.memberKey("", nil)
	g.s.drop(members, engine.AppendNext(nil, members))
	g.s.k.w.remove(g.s.groupKey(g.name))
	g.s.groups--
	g.s.save()
}

func (g *streamGroup) memberKey(mark string, name []byte) []byte {
	return g.s.raw([]byte(streamMarkMembers), sortableNumber(g.number), []byte(mark), name)
}

// consumer returns the consumer with a name, or nil.
func (g *streamGroup) consumer(name []byte) *streamConsumer {
	m := g.consumers[string(name)]
	if m == nil {
		if v, exist := g.s.k.w.get(g.memberKey(streamMarkConsumer, name)); exist {
			m = &streamConsumer{name: name}
			m.code(readingCodec(v.User))
			g.consumers[string(name)] = m
		}
	}
	return m
}

func (g *streamGroup) allConsumers() (all []*streamConsumer) {
	g.s.eachWithPrefix(g.memberKey(streamMarkConsumer, nil), func(name, value []byte) {
		m := &streamConsumer{name: name}
		m.code(readingCodec(value))
		all = append(all, m)
	})
	return all
}

// A consumer that finds nothing is recorded as seen only at these intervals, in milliseconds.
// Otherwise every poll would be a replicated write, and blocked readers could wake each other.
const (
	seenResolution        = 50
	blockedSeenResolution = 10_000
)

// visit returns a consumer, which it creates if necessary, and records that it was seen.
func (g *streamGroup) visit(name []byte, now, resolution int64) *streamConsumer {
	m := g.consumer(name)
	if m == nil {
		m = &streamConsumer{name: name, active: -1}
		g.consumers[string(name)] = m
		g.consumerCount, g.dirty = g.consumerCount+1, true
		g.changed(m)
	}
	if now-m.seen >= resolution || m.seen-now >= resolution { // the cluster time may have gone back
		g.changed(m)
	}
	m.seen = now
	return m
}

// changed marks a consumer, or the group if m is nil, to be written by save.
func (g *streamGroup) changed(m *streamConsumer) {
	if m == nil {
		g.dirty = true
	} else if !m.changed {
		m.changed, g.changedConsumers = true, append(g.changedConsumers, m)
	}
}

// deliver makes an entry pending for a consumer as of now.
func (g *streamGroup) deliver(id streamID, to *streamConsumer, now int64) *pendingEntry {
	p := g.assign(id, to)
	p.delivered, to.active = now, now
	g.changed(to)
	return p
}

// save writes the changes. The group must not be used afterwards.
func (g *streamGroup) save() {
	g.savePendings()
	for _, m := range g.changedConsumers {
		if raw := g.memberKey(streamMarkConsumer, m.name); m.gone {
			g.s.k.w.remove(raw)
		} else {
			g.s.put(raw, encodeStreamRecord(m.code))
		}
	}
	if g.dirty {
		g.s.put(g.s.groupKey(g.name), encodeStreamRecord(g.code))
	}
}

// advance moves the group to the entry that follows its last one.
func (g *streamGroup) advance(id streamID) {
	if g.counterHolds() {
		g.read++
	} else {
		g.read = g.s.addedUpTo(id)
	}
	g.last, g.dirty = id, true
}

// counterHolds reports whether the read counter is known and no unread entry has been removed.
func (g *streamGroup) counterHolds() bool {
	s := g.s
	return g.read != unknownCount && !g.last.less(s.first) && (s.maxDeleted.isZero() || s.maxDeleted.less(g.last))
}

// lag returns the number of entries that the group has not read, or unknownCount.
func (g *streamGroup) lag() int64 {
	s, read := g.s, g.read
	switch {
	case s.length == 0:
		return 0
	case g.last.less(s.first) && s.maxDeleted.less(s.first):
		return s.length
	case !g.counterHolds():
		read = s.addedUpTo(g.last)
	}
	if read == unknownCount {
		return unknownCount
	}
	return s.added - read
}

// addedUpTo returns the number of entries ever added up to an ID. That is known only at the ends of
// the stream, and at its start only if it has no gaps.
func (s *stream) addedUpTo(id streamID) int64 {
	switch {
	case id == s.last:
		return s.added
	case !s.maxDeleted.less(s.first), s.first.less(id), !id.isZero() && id.less(s.maxDeleted):
		return unknownCount
	case id == s.first:
		return s.added - s.length + 1
	}
	return s.added - s.length
}

// openGroup opens the stream and the group that words 1 and 2 name. If g is nil, an error was
// replied.
func (c *call) openGroup() (g *streamGroup) {
	s, ok := c.openStream(c.words[1])
	if !ok {
		return nil
	}
	if g = s.group(c.words[2]); g == nil {
		c.fail(noKeyOrGroup(c.words[1], c.words[2]))
	}
	return g
}

func noKeyOrGroup(key, group []byte) string {
	return "NOGROUP No such key '" + string(key) + "' or consumer group '" + string(group) + "'"
}

func noGroup(key, group []byte) string {
	return "NOGROUP No such consumer group '" + string(group) + "' for key name '" + string(key) + "'"
}

// streamSubcommand describes a subcommand of XGROUP or XINFO.
type streamSubcommand struct {
	name  string
	arity int // as Command.Arity
	usage string
	run   func(*call)
}

func (c *call) runStreamSubcommand(all []streamSubcommand) {
	if isWord(c.words[1], "help") && len(c.words) == 2 {
		c.Out.Array(1 + len(all))
		c.Out.Status(strings.ToUpper(c.cmd.Name) + " <subcommand> [<arg> ...]. Subcommands are:")
		for _, sub := range all {
			c.Out.Status(strings.ToUpper(sub.name) + " " + sub.usage)
		}
		return
	}
	for _, sub := range append(all[:len(all):len(all)], streamSubcommand{name: "help", arity: 2}) {
		if !isWord(c.words[1], sub.name) {
			continue
		}
		if cmd := (Command{Name: c.cmd.Name + "|" + sub.name, Arity: sub.arity}); cmd.AcceptsArity(len(c.words)) {
			sub.run(c)
		} else {
			c.fail(cmd.ArityError(nil))
		}
		return
	}
	c.failSubcommand("unknown subcommand")
}

const badSubcommandWords = "unknown subcommand or wrong number of arguments for"

func (c *call) failSubcommand(problem string) {
	name := c.words[1][:min(len(c.words[1]), 128)]
	c.fail("ERR " + problem + " '" + string(name) + "'. Try " + strings.ToUpper(c.cmd.Name) + " HELP.")
}

var xgroupSubcommands = []streamSubcommand{
	{"create", -5, "<key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]", xgroupCreate},
	{"setid", -5, "<key> <group> <id|$> [ENTRIESREAD <count>]", xgroupSetID},
	{"destroy", 4, "<key> <group>", xgroupDestroy},
	{"createconsumer", 5, "<key> <group> <consumer>", xgroupCreateConsumer},
	{"delconsumer", 5, "<key> <group> <consumer>", xgroupDelConsumer},
}

func xgroup(c *call) { c.runStreamSubcommand(xgroupSubcommands) }

// groupOptions parses the options of XGROUP CREATE and SETID.
func (c *call) groupOptions(creating bool) (read int64, makeStream, ok bool) {
	read = unknownCount
	for i := 5; i < len(c.words); i++ {
		switch {
		case creating && isWord(c.words[i], "mkstream"):
			makeStream = true
		case isWord(c.words[i], "entriesread") && i+1 < len(c.words):
			i++
			if read, ok = c.intAt(i); !ok {
				return 0, false, false
			}
			if read < unknownCount {
				c.fail("ERR value for ENTRIESREAD must be positive or -1")
				return 0, false, false
			}
		default:
			c.failSubcommand(badSubcommandWords)
			return 0, false, false
		}
	}
	return read, makeStream, true
}

// xgroupStream opens the stream of an XGROUP subcommand. If it is nil, an error was replied.
func (c *call) xgroupStream(mayBeAbsent bool) *stream {
	s, ok := c.openStream(c.words[2])
	if ok && !s.exists() && !mayBeAbsent {
		c.fail("ERR The XGROUP subcommand requires the key to exist. " +
			"Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.")
		return nil
	}
	return s
}

// xgroupGroup is like xgroupStream for a group that must exist.
func (c *call) xgroupGroup() (g *streamGroup) {
	if s := c.xgroupStream(false); s != nil {
		if g = s.group(c.words[3]); g == nil {
			c.fail(noGroup(c.words[2], c.words[3]))
		}
	}
	return g
}

func xgroupCreate(c *call) {
	read, makeStream, ok := c.groupOptions(true)
	if !ok {
		return
	}
	s := c.xgroupStream(makeStream)
	if s == nil {
		return
	}
	last := s.last
	if string(c.words[4]) != "$" {
		if last, ok = c.idAt(4); !ok {
			return
		}
	}
	if s.group(c.words[3]) != nil {
		c.fail("BUSYGROUP Consumer Group name already exists")
		return
	}
	g := s.addGroup(c.words[3])
	g.last, g.read = last, read
	g.save()
	c.Out.Status("OK")
}

func xgroupSetID(c *call) {
	read, _, ok := c.groupOptions(false)
	if !ok {
		return
	}
	g := c.xgroupGroup()
	if g == nil {
		return
	}
	switch string(c.words[4]) {
	case "$":
		g.last = g.s.last
	case "-", "+":
		g.last, _ = c.boundAt(4, false)
	default:
		if g.last, ok = c.idAt(4); !ok {
			return
		}
	}
	g.read, g.dirty = read, true
	g.save()
	g.s.save()
	c.Out.Status("OK")
}

func xgroupDestroy(c *call) {
	s := c.xgroupStream(false)
	if s == nil {
		return
	}
	g := s.group(c.words[3])
	if g != nil {
		g.destroy()
	}
	c.Out.Yes(g != nil)
}

func xgroupCreateConsumer(c *call) {
	g := c.xgroupGroup()
	if g == nil {
		return
	}
	absent := g.consumer(c.words[4]) == nil
	if absent {
		g.visit(c.words[4], c.now(), 0)
		g.save()
		g.s.save()
	}
	c.Out.Yes(absent)
}

func xgroupDelConsumer(c *call) {
	g := c.xgroupGroup()
	if g == nil {
		return
	}
	m := g.consumer(c.words[4])
	if m == nil {
		c.Out.Int(0)
		return
	}
	c.Out.Int(m.list.count)
	g.eachPending(m, streamID{}, func(p *pendingEntry) bool {
		g.acknowledge(p)
		return true
	})
	m.gone, g.consumerCount, g.dirty = true, g.consumerCount-1, true
	g.changed(m)
	g.save()
	g.s.save()
}
