package redis

import (
	"strings"

	"pegasus/engine/redis/keystore"
)

// A consumer that finds nothing is recorded as seen only at these intervals, in milliseconds.
// Otherwise every poll would be a replicated write, and blocked readers could wake each other.
const (
	seenResolution        = 50
	blockedSeenResolution = 10_000
)

// openGroup opens the stream and the group that words 1 and 2 name. If g is nil, an error was
// replied.
func (c *call) openGroup() (g *keystore.Group) {
	s, ok := c.openStream(c.words[1])
	if !ok {
		return nil
	}
	if g = s.Group(c.words[2]); g == nil {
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

func xgroup(c *call) {
	defer c.KeepWatches(len(c.Changes())) // as in Redis
	c.runStreamSubcommand(xgroupSubcommands)
}

// groupOptions parses the options of XGROUP CREATE and SETID.
func (c *call) groupOptions(creating bool) (read int64, makeStream, ok bool) {
	read = keystore.UnknownCount
	for i := 5; i < len(c.words); i++ {
		switch {
		case creating && isWord(c.words[i], "mkstream"):
			makeStream = true
		case isWord(c.words[i], "entriesread") && i+1 < len(c.words):
			i++
			if read, ok = c.intAt(i); !ok {
				return 0, false, false
			}
			if read < keystore.UnknownCount {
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
func (c *call) xgroupStream(mayBeAbsent bool) *keystore.Stream {
	s, ok := c.openStream(c.words[2])
	if ok && !s.Exists() && !mayBeAbsent {
		c.fail("ERR The XGROUP subcommand requires the key to exist. " +
			"Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.")
		return nil
	}
	return s
}

// xgroupGroup is like xgroupStream for a group that must exist.
func (c *call) xgroupGroup() (g *keystore.Group) {
	if s := c.xgroupStream(false); s != nil {
		if g = s.Group(c.words[3]); g == nil {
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
	last := s.Last
	if string(c.words[4]) != "$" {
		if last, ok = c.idAt(4); !ok {
			return
		}
	}
	if s.Group(c.words[3]) != nil {
		c.fail("BUSYGROUP Consumer Group name already exists")
		return
	}
	g := s.AddGroup(c.words[3])
	g.SetPosition(last, min(read, s.Added))
	g.Save()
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
	var last keystore.StreamID
	switch string(c.words[4]) {
	case "$":
		last = g.Stream().Last
	case "-", "+":
		last, _ = c.boundAt(4, false)
	default:
		if last, ok = c.idAt(4); !ok {
			return
		}
	}
	g.SetPosition(last, min(read, g.Stream().Added))
	g.Save()
	g.Stream().Save()
	c.Out.Status("OK")
}

func xgroupDestroy(c *call) {
	s := c.xgroupStream(false)
	if s == nil {
		return
	}
	g := s.Group(c.words[3])
	if g != nil {
		g.Destroy()
	}
	c.Out.Yes(g != nil)
}

func xgroupCreateConsumer(c *call) {
	g := c.xgroupGroup()
	if g == nil {
		return
	}
	absent := g.Consumer(c.words[4]) == nil
	if absent {
		g.Visit(c.words[4], c.Now(), 0)
		g.Save()
		g.Stream().Save()
	}
	c.Out.Yes(absent)
}

func xgroupDelConsumer(c *call) {
	g := c.xgroupGroup()
	if g == nil {
		return
	}
	m := g.Consumer(c.words[4])
	if m == nil {
		c.Out.Int(0)
		return
	}
	c.Out.Int(m.PendingList.Count)
	g.RemoveConsumer(m)
	g.Save()
	g.Stream().Save()
}
