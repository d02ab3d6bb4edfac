package redissim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The keys of the spread layout. Two of them share the hash tags of others.
var (
	stringKeys = []string{"a", "b", "{a}c", "d", "e", "f"}
	listKeys   = []string{longList, "m", "n", "{a}o"}
)

// longList may start with more elements than a participant sends unasked, so that an evaluation
// has to pause for further records.
const longList, longListSize = "l", 300

// pausesOften reports whether many commands of a run move the last element of the long list.
func (w *world) pausesOften() bool { return w.seed%4 == 1 }

// action is a command or a transaction of a spreadClient.
type action struct {
	sent     []string
	commands []string // that a primary executes
	tags     []string
	write    bool
	// signals marks a write that must follow all earlier writes of its connection.
	signals bool
	deletes bool // like signals, except that it may pass other deletions
	// watch and read are the WATCH of a transaction, and the read that has followed it.
	watch, read *action

	observation
}

// spreadClient uses any keys together.
type spreadClient struct {
	w       *world
	rand    random
	timeout time.Duration // 0: none
	think   time.Duration
	strings []string
	socket  *socket
	audited bool
}

func startSpreadClients(w *world, r random) {
	keys, think := stringKeys[:3+r.IntN(4)], pick(r, 40*time.Millisecond, 150*time.Millisecond)
	for i := range 2 + r.IntN(3) {
		c := &spreadClient{w: w, rand: w.newRand(), think: think, strings: keys}
		c.timeout = pick(c.rand, 0, 0, 0, 100*time.Millisecond, 2*time.Second)
		if w.working++; i > 0 || r.IntN(2) == 0 && !w.pausesOften() {
			c.next()
			continue
		}
		command := "rpush " + longList
		for range longListSize {
			command += fmt.Sprint(" ", w.history.unique())
		}
		c.send([]*action{newAction(command, longList)}, c.next)
	}
}

func (c *spreadClient) next() {
	c.w.after(c.rand.between(0, c.think), func() {
		if c.w.storming() {
			pick(c.rand, c.pipeline, c.pipeline, c.pipeline, c.watchedTransaction)()
		} else if !c.audited {
			c.audit()
		} else if c.w.working--; c.socket.usable() {
			c.socket.close()
		}
	})
}

// audit reads all keys after the storm, which shows the effects that no later command has read.
func (c *spreadClient) audit() {
	actions := []*action{newAction("mget "+strings.Join(c.strings, " "), c.strings...)}
	for _, key := range listKeys {
		actions = append(actions, newAction(join("lrange", key, "0 -1"), key))
	}
	c.send(actions, func() {
		c.audited = true
		c.next()
	})
}

// send calls then if every action has had a regular reply.
func (c *spreadClient) send(actions []*action, then func()) {
	if !c.socket.usable() {
		c.socket = c.w.dial(c.rand.IntN(portCount))
	}
	var commands []string
	for _, a := range actions {
		commands = append(commands, a.sent...)
	}
	s, patience := c.socket, c.timeout
	if patience > 0 && strings.Contains(strings.Join(commands, ";"), "blmove") {
		patience += blockTime
	}
	c.w.ledger.begin(s, actions)
	s.send(patience, commands, func(e *exchange) {
		if c.w.ledger.end(s, e) {
			then()
			return
		}
		s.close() // the connection may have a watch or an open transaction
		c.next()
	})
}

// pipeline repeats no command, so that a request identifies its actions.
func (c *spreadClient) pipeline() {
	var actions []*action
	var used []string
	for range 1 + c.rand.IntN(8) {
		a := c.command()
		switch n := c.rand.IntN(40); {
		case n < 4:
			a = c.transaction()
		case n < 6:
			a = c.script()
		case n < 7:
			a = c.blockingMove()
		}
		if !slices.ContainsFunc(a.commands, func(s string) bool { return slices.Contains(used, s) }) {
			actions, used = append(actions, a), append(used, a.commands...)
		}
	}
	c.send(actions, c.next)
}

// some returns distinct keys.
func (c *spreadClient) some(keys []string, n int) (some []string) {
	for _, i := range c.rand.Perm(len(keys))[:n] {
		some = append(some, keys[i])
	}
	return some
}

func newAction(command string, keys ...string) *action {
	a := &action{sent: []string{command}, commands: []string{command}}
	name, _, _ := strings.Cut(command, " ")
	a.write = !slices.Contains([]string{"get", "mget", "llen", "lrange", "watch"}, name)
	for _, key := range keys {
		tag, _, _ := strings.Cut(strings.TrimPrefix(key, "{"), "}")
		a.tags = append(a.tags, tag)
	}
	a.deletes = name == "del"
	a.signals = a.write && a.crosses() || name == "rpush" || name == "lmove" || name == "eval"
	return a
}

func (a *action) crosses() bool {
	return slices.ContainsFunc(a.tags, func(tag string) bool { return tag != a.tags[0] })
}

func join(words ...any) string { return strings.TrimSpace(fmt.Sprintln(words...)) }

func (c *spreadClient) command() *action {
	s, l, n := c.some(c.strings, 2+c.rand.IntN(2)), c.some(listKeys, 2), c.w.history.unique()
	if c.w.pausesOften() && c.rand.IntN(3) == 0 {
		other := pick(c.rand, listKeys[1:]...)
		l = pick(c.rand, []string{longList, other}, []string{other, longList})
		return newAction(join("lmove", l[0], l[1], "right right"), l...)
	}
	switch name := pick(c.rand, "get", "get", "set", "set", "incrby", "incrby", "mget", "mget",
		"mset", "del", "rename", "rpush", "rpush", "lpop", "lpop", "llen", "lmove"); name {
	case "get":
		return newAction(join(name, s[0]), s[0])
	case "set", "incrby":
		return newAction(join(name, s[0], n), s[0])
	case "del":
		s = s[:1+c.rand.IntN(len(s))]
		fallthrough
	case "mget":
		return newAction(join(name, strings.Join(s, " ")), s...)
	case "mset":
		return newAction(join(name, strings.Join(s, fmt.Sprintf(" %d ", n)), n), s...)
	case "rename":
		if c.rand.IntN(3) == 0 {
			s = c.some(listKeys[1:], 2)
		}
		return newAction(join(name, s[0], s[1]), s[:2]...)
	case "rpush":
		return newAction(join(name, l[0], n), l[0])
	case "lmove":
		return newAction(join(name, l[0], l[1], pick(c.rand, "left", "right"), "right"), l...)
	default:
		return newAction(join(name, l[0]), l[0])
	}
}

// script makes each source unique, because the leases of cached scripts follow the real clock.
func (c *spreadClient) script() *action {
	keys, n := append(c.some(c.strings, 2), pick(c.rand, listKeys...)), c.w.history.unique()
	return newAction(join("eval", fmt.Sprint(script, "--", n), 3, strings.Join(keys, " "), n), keys...)
}

func (c *spreadClient) blockingMove() *action {
	l := c.some(listKeys, 2)
	a := newAction(join("lmove", l[0], l[1], "left right"), l...)
	a.sent = []string{join("b"+a.sent[0], blockTime.Seconds())}
	return a
}

func (c *spreadClient) transaction() *action {
	t := &action{}
	for range 1 + c.rand.IntN(4) {
		a := c.command()
		t.commands, t.tags = append(t.commands, a.commands...), append(t.tags, a.tags...)
		t.write = t.write || a.write
	}
	t.sent, t.signals = slices.Concat([]string{"multi"}, t.commands, []string{"exec"}), t.write
	return t
}

func (c *spreadClient) watchedTransaction() {
	keys := c.some(c.strings, 1+c.rand.IntN(2))
	watch := newAction("watch "+strings.Join(keys, " "), keys...)
	read := newAction("mget "+strings.Join(keys, " "), keys...)
	c.send([]*action{watch, read}, func() {
		c.w.after(c.rand.between(0, 40*time.Millisecond), func() {
			if !c.socket.usable() {
				c.next()
				return
			}
			t := c.transaction()
			t.watch, t.read, t.tags = watch, read, append(t.tags, watch.tags...)
			c.send([]*action{t}, c.next)
		})
	})
}
