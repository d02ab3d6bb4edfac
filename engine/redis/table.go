package redis

import (
	"cmp"
	"slices"
)

// The command table lists every command: those that primaries evaluate, those that the Redis port
// answers, and the internal ones between servers. The port, transactions, scripts, COMMAND and the
// manual all take their rules from it; rules.go applies them.

// Command is an entry in the command table.
type Command struct {
	Name string // in lower case
	// ID numbers the entries from 0. The Redis port indexes its handlers by it.
	ID int
	// Arity is the number of words including the command name; a negative value is a minimum.
	Arity int
	// MaxWords is the maximum number of words; 0: no limit.
	MaxWords int
	// Plain selects the arity error of the Apache Pegasus Redis proxy, which omits the word
	// "command".
	Plain bool
	// Write says that the command may write; see Writes.
	Write bool
	Flags Flags
	// NoMulti, unless empty, is the reason why a transaction cannot contain the command.
	NoMulti string
	// Points is the command's effect in a table of points.
	Points PointRule
	// Cost is the complexity that Redis documents, and Except the cases in which the command costs
	// more here. Every command that reads or writes keys by itself has a Cost.
	Cost   Complexity
	Except Exceptions

	Route Route
	// Keys says which words are keys.
	Keys Keys
	// Split says whether the command may be executed key by key, and how the replies are combined.
	Split Split

	// Group is the section of the manual, or empty for an internal command. Note describes
	// differences from Redis, and Tips tell cluster clients how to send the command.
	Group, Note, Tips string

	// run evaluates the command on a primary. It is nil if only the Redis port can execute it.
	run func(*call)
	// substitute, if set, returns the command that replaces this one in a transaction or script.
	substitute func(words [][]byte) [][]byte
	// timeout is the position of a timeout in seconds, from the end if negative; 0: none.
	timeout int
	// proxy, if set, holds the minimum word count in a table of points, and the name in the error.
	// Both are those of the Apache Pegasus Redis proxy.
	proxy *Command
	// locate, if set, finds the positions of the keys, or returns an error reply. Keys then only
	// describes the command to clients.
	locate func(words [][]byte) (positions []int, errText string)
	// writesIf, if set, reports whether a Write command writes with these words.
	writesIf func(words [][]byte) bool
	// writeOnly marks a command that needs no read permission, unless it has an option of
	// ReadsWith; see NeedsRead.
	writeOnly bool
	ReadsWith ReadOptions
	// names are the positions of field or member names; from is 0 if there are none.
	names struct{ from, step int }
	// blind is the word count at which the command overwrites a string without reading it.
	blind int
}

// Flags say where a command is allowed, and how it is ordered among those of its connection.
type Flags uint16

// The flags of commands.
const (
	// BeforeLogin allows the command to a client that has yet to authenticate.
	BeforeLogin Flags = 1 << iota
	// WhileSubscribed allows it on a RESP2 connection that has subscriptions.
	WhileSubscribed
	// Immediate executes it at once after MULTI, instead of queueing it.
	Immediate
	// NoScripts refuses it in scripts. It is implied if no primary can evaluate the command.
	NoScripts
	// Blocking marks a command that may wait for a key. A transaction or script tries it once.
	Blocking
	// Barrier makes it wait until all earlier commands have been answered, because it reads the
	// whole table, or changes the user or protocol with which they are sent and answered.
	Barrier
	// Announces marks a command that makes an element available to consumers.
	Announces
	// Signals marks another write that consumers commonly wait for, such as the release of a lock
	// by its holder. In the spread layout it is ordered like one that Announces.
	Signals
	// Releases marks a deletion, which may release a lock on the data of earlier writes.
	Releases
	// Consumes marks a command that takes such an element, unless it is Blocking.
	Consumes
	// HiddenKeys marks a command that may write keys which Keys does not name.
	HiddenKeys
	// FreshRoutes means that it needs recent routing information for a slot-layout table.
	FreshRoutes
	// ShowsMode means that its reply depends on the table's layout, although it needs no table.
	ShowsMode

	// The following flags guard internal writes. The port never takes those from a client, but the
	// native protocol reaches a primary directly. The primary enforces the flags, and audits every
	// request with such a command; see Refusal.

	// Background means that only a primary starts the command, so no request may contain it.
	Background
	// ServersOnly refuses it to all but the servers of the cluster.
	ServersOnly
	// Flushes marks a command that empties a partition, which redis.flush must allow.
	Flushes

	guards = Background | ServersOnly | Flushes
)

// Route says where a command is executed.
type Route uint8

// The kinds of Route.
const (
	// ToKeys is the primary of the command's keys.
	ToKeys Route = iota
	// ToTable is all partitions. In a transaction or script that needs the single layout.
	ToTable
	// ToPort is the Redis port, once it knows the table's layout.
	ToPort
	// ToConnection is the Redis port, even if the table cannot be reached.
	ToConnection
)

// PointRule is the effect of a command in a table of points, where strings hold coordinates and an
// index has to follow their changes.
type PointRule uint8

// The kinds of PointRule. An entry that names none gets the result of defaultPointRule.
const (
	PointUnaffected PointRule = iota + 1 // it runs as in any table
	PointRefused                         // only the primary learns the new value, too late for the index
	PointGeo                             // the port executes it with the index
	PointKept                            // only the expiry may change
	PointRemoved
	PointInWord2 // words[2] is the new value
	PointInWord3
	PointInPayload // see RestoredString
)

// defaultPointRule refuses every command that may write a string, so that a new one cannot bypass
// the index.
func defaultPointRule(c *Command) PointRule {
	switch {
	case c.Group == "places":
		return PointGeo
	case c.Group == ScriptGroup,
		c.Write && c.Route == ToKeys && slices.Contains([]string{"strings", "keys", "hyperloglog"}, c.Group):
		return PointRefused
	}
	return PointUnaffected
}

// Keys gives the positions of keys: from First to Last in steps of Step. A negative Last counts
// from the end. With Counted, First is the position of the key count that precedes the keys, and
// Last is that of the destination key, if any. With Optional, the count may be 0.
type Keys struct {
	First, Last, Step int
	Counted, Optional bool

	inputs bool // the error for a count of 0 speaks of input keys
}

// Key positions that many commands share.
var (
	one     = Keys{First: 1, Last: 1, Step: 1}
	twoKeys = Keys{First: 1, Last: 2, Step: 1}
	allKeys = Keys{First: 1, Last: -1, Step: 1}
)

// names says which words are fields or members.
func names(from, step int) struct{ from, step int } { return struct{ from, step int }{from, step} }

// Split says how the replies to the parts of a command are combined.
type Split uint8

// The kinds of Split.
const (
	Whole    Split = iota // not split: all keys must have one hash key
	List                  // the replies form an array
	Sum                   // the replies are integers, which are added up
	All                   // every reply is OK
	FirstHit              // the first key that has an element gives the reply
)

var (
	table    []Command
	commands = map[string]*Command{}
)

// groups are the sections of the manual, in order. Internal commands have none.
var groups = []string{
	"strings", "keys", "hashes", "sets", "sorted sets", "lists", "streams", "hyperloglog", "places",
	ScriptGroup, "pub/sub", "transactions", "connection", "server", "cluster", "",
}

// register adds commands to the table. It is for init functions.
func register(list []Command) {
	for i := range list {
		c := &list[i]
		if commands[c.Name] != nil || !slices.Contains(groups, c.Group) {
			panic("redis: command " + c.Name + " is registered twice or has an unknown group")
		}
		if c.run == nil && c.substitute == nil {
			c.Flags |= NoScripts
		}
		c.ID, c.Points = len(commands), cmp.Or(c.Points, defaultPointRule(c))
		commands[c.Name] = c
		addShortName(c)
		if c.Has(guards) && len(c.Name) < len(guardedInitials) {
			guardedInitials[len(c.Name)] |= initialBit(c.Name[0])
		}
	}
	table = append(table, list...)
	slices.SortStableFunc(table, func(a, b Command) int {
		return cmp.Compare(slices.Index(groups, a.Group), slices.Index(groups, b.Group))
	})
}

// Commands returns all commands, in the order of the manual.
func Commands() []Command { return table }

// Find returns the command with a name, ignoring case, or nil.
func Find(name []byte) *Command {
	if c := findShortName(name); c != nil {
		return c
	}
	var room [24]byte
	if len(name) > len(room) {
		return nil
	}
	lower := room[:len(name)]
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		lower[i] = c
	}
	return commands[string(lower)]
}

// FindPublic is Find without the internal commands.
func FindPublic(name []byte) *Command {
	if c := Find(name); c != nil && c.Group != "" {
		return c
	}
	return nil
}

// Has reports whether the command has any of the flags. c may be nil.
func (c *Command) Has(f Flags) bool { return c != nil && c.Flags&f != 0 }

// Writes reports whether the command writes when it is called with these words.
func (c *Command) Writes(words [][]byte) bool {
	return c.Write && (c.writesIf == nil || c.writesIf(words))
}

// MovableKeys reports whether the positions of the keys depend on the other words.
func (c *Command) MovableKeys() bool { return c.Keys.Counted || c.locate != nil }

// AcceptsArity reports whether the command accepts that number of words.
func (c *Command) AcceptsArity(words int) bool {
	return words == c.Arity || c.Arity < 0 && words >= -c.Arity && (c.MaxWords == 0 || words <= c.MaxWords)
}

// ArityError returns the error for a wrong number of arguments.
func (c *Command) ArityError(word []byte) string {
	if c.Plain {
		return "ERR wrong number of arguments for '" + string(word) + "'"
	}
	return "ERR wrong number of arguments for '" + c.Name + "' command"
}

// EachKey calls visit with the position of each key, until visit returns false. It returns false if
// the key count is invalid.
func (c *Command) EachKey(words [][]byte, visit func(i int) bool) bool {
	if c.locate != nil {
		positions, errText := c.locate(words)
		for _, i := range positions {
			if !visit(i) {
				break
			}
		}
		return errText == ""
	}
	first, last, step := c.Keys.First, c.Keys.Last, c.Keys.Step
	if first == 0 {
		return true
	}
	if c.Keys.Counted {
		if last > 0 && !visit(last) {
			return true
		}
		n, ok := strictInt(words[first])
		if !ok || n < 0 || n == 0 && !c.Keys.Optional || n > int64(len(words)-first-1) {
			return false
		}
		first, last, step = first+1, first+int(n), 1
	}
	if last < 0 {
		last += len(words)
	}
	for i := first; i <= last && i < len(words); i += step {
		if !visit(i) {
			break
		}
	}
	return true
}
