package redis

import (
	"bytes"
	"slices"
	"strings"

	"pegasus/engine/redis/keystore"
)

// Keyspace notifications are derived from a command and the keys that it has changed, so that the
// commands themselves know nothing of them.

// EnvNotifications is the table setting that switches keyspace notifications on. Its value is that
// of notify-keyspace-events in Redis.
const EnvNotifications = "redis.notify_keyspace_events"

// NotifyFlags is the internal command that replies with a partition's notification setting.
const NotifyFlags = "notifyflags"

func init() {
	register([]Command{{Name: NotifyFlags, Arity: 1, run: func(c *call) { c.Out.Text(c.classes().String()) }}})
}

// EventClasses is a set of the letters of EnvNotifications. Bit i stands for classLetters[i].
type EventClasses uint16

const (
	classLetters = "g$lshzxetdnKEm"
	// allClasses is what the letter A stands for: the letters before n.
	allClasses EventClasses = 1<<10 - 1
)

// ParseEventClasses parses a value of EnvNotifications. It returns 0 and false for an invalid one.
func ParseEventClasses(letters string) (classes EventClasses, ok bool) {
	for _, letter := range []byte(letters) {
		if letter == 'A' {
			classes |= allClasses
		} else if i := strings.IndexByte(classLetters, letter); i >= 0 {
			classes |= 1 << i
		} else {
			return 0, false
		}
	}
	return classes, true
}

// String returns the letters in the order in which Redis reports them.
func (e EventClasses) String() string {
	var letters []byte
	if e&allClasses == allClasses {
		letters, e = []byte{'A'}, e&^allClasses
	}
	for _, letter := range []byte(classLetters) {
		if e.has(letter) {
			letters = append(letters, letter)
		}
	}
	return string(letters)
}

func (e EventClasses) has(letter byte) bool { return e>>strings.IndexByte(classLetters, letter)&1 != 0 }

func (w *Work) classes() EventClasses { return EventClasses(w.Env.RedisEvents) }

// notifiesExpiry reports whether the table has the notification "expired" switched on.
func (w *Work) notifiesExpiry() bool {
	classes := w.classes()
	return classes != 0 && classes.has('x') && (classes.has('K') || classes.has('E'))
}

// notifier derives the notifications of one command.
type notifier struct {
	*call
	absent map[string]bool // keys that did not exist before; nil unless "new" is switched on
}

// notify adds a notification if its class is switched on. A write does not fail because it has too
// many notifications; the rest is dropped.
func (c notifier) notify(class byte, event string, key []byte) {
	if c.absent[string(key)] {
		delete(c.absent, string(key))
		c.send('n', "new", key)
	}
	c.send(class, event, key)
}

// notifyExpiry adds the notifications of an expiry, which precedes the command's own changes.
func (c notifier) notifyExpiry(ch keystore.Change) {
	if !ch.Fields {
		c.send('x', "expired", ch.Name)
		return
	}
	c.send('h', "hexpired", ch.Name)
	if ch.Gone {
		c.send('g', "del", ch.Name)
	}
}

// send is notify without the notification "new".
func (c notifier) send(class byte, event string, key []byte) {
	classes := c.classes()
	if !classes.has(class) {
		return
	}
	key = bytes.Clone(key)
	if classes.has('K') {
		c.addEvent(Event{Kind: Keyspace, Name: key, Text: []byte(event)})
	}
	if classes.has('E') {
		c.addEvent(Event{Kind: Keyevent, Name: key, Text: []byte(event)})
	}
}

// runAndNotify runs a write command on a table with keyspace notifications.
func (c *call) runAndNotify() { notifier{call: c}.runCommand() }

func (c notifier) runCommand() {
	c.notified = len(c.Changes())
	if c.classes().has('n') && c.cmd.Name != FirstOf && !c.cmd.Keys.Optional {
		c.absent = map[string]bool{}
		c.cmd.EachKey(c.words, func(i int) bool {
			c.absent[string(c.words[i])] = !c.Open(c.words[i]).Exists()
			return true
		})
	}
	edits, entries := c.Edits(), c.streamEntries()
	c.cmd.run(c.call)
	changes := c.Changes()[c.notified:] // without those of the commands that it has run itself
	c.notified = len(c.Changes())
	if c.Edits() == edits {
		return
	}
	// A command may change a key several times. Its last change counts.
	var keys []keystore.Change
	index := map[string]int{}
	for _, ch := range changes {
		i, seen := index[string(ch.Name)]
		if ch.Expired {
			c.notifyExpiry(ch)
		} else if seen {
			keys[i] = ch
		} else {
			index[string(ch.Name)], keys = len(keys), append(keys, ch)
		}
	}
	if len(keys) > 0 && !c.notifyMove(keys) {
		for _, ch := range keys {
			c.notifyChange(ch)
		}
		if entries >= 0 && c.streamEntries() <= entries {
			c.notify('t', "xtrim", c.words[1])
		}
	}
}

// streamEntries returns the length of the stream of an XADD, and -1 for other commands.
func (c notifier) streamEntries() int64 {
	if c.cmd.Name != "xadd" {
		return -1
	}
	return c.Open(c.words[1]).Stream().Length
}

// notifyMove adds the notifications of a command that moves data to a key from another one or
// from a payload. It returns false for other commands.
func (c notifier) notifyMove(keys []keystore.Change) bool {
	w := c.words
	sourceDeleted := func() {
		if slices.ContainsFunc(keys, func(ch keystore.Change) bool { return ch.Gone && bytes.Equal(ch.Name, w[1]) }) {
			c.notify('g', "del", w[1])
		}
	}
	switch c.cmd.Name {
	case "rename", "renamenx":
		delete(c.absent, string(w[2])) // it is new even if it replaces a key
		c.notify('n', "new", w[2])
		c.notify('g', "rename_from", w[1])
		c.notify('g', "rename_to", w[2])
	case "copy":
		c.notify('g', "copy_to", w[2])
	case "restore":
		if keys[0].Gone { // its expiry has passed
			c.notify('g', "del", w[1])
			break
		}
		delete(c.absent, string(w[1]))
		c.notify('n', "new", w[1])
		c.notify('g', "restore", w[1])
	case "smove":
		c.notify('s', "srem", w[1])
		sourceDeleted()
		if len(keys) > 1 {
			c.notify('s', "sadd", w[2])
		}
	case "rpoplpush":
		c.notify('l', "lpush", w[2])
		c.notify('l', "rpop", w[1])
		sourceDeleted()
	case "lmove":
		c.notify('l', sideLetter(w[4])+"push", w[2])
		c.notify('l', sideLetter(w[3])+"pop", w[1])
		sourceDeleted()
	default:
		return false
	}
	return true
}

// sideLetter returns "l" for LEFT and "r" for RIGHT.
func sideLetter(side []byte) string { return strings.ToLower(string(side[:1])) }

// eventNames lists the commands whose notification does not have the name of the command.
var eventNames = map[string]string{
	"setnx": "set", "setex": "set", "psetex": "set", "getset": "set", "mset": "set", "msetnx": "set", "msetex": "set",
	"incr": "incrby", "decr": "incrby", "decrby": "incrby", "bitop": "set", "bitfield": "setbit", "pfmerge": "pfadd",
	"unlink": "del", "getdel": "del", "delex": "del", "delifeq": "del",
	"pexpire": "expire", "expireat": "expire", "pexpireat": "expire", "getex": "expire",
	"hmset": "hset", "hsetnx": "hset", "hsetex": "hset", "hgetdel": "hdel",
	"hexpire": "hexpire", "hpexpire": "hexpire", "hexpireat": "hexpire", "hpexpireat": "hexpire",
	"lpushx": "lpush", "rpushx": "rpush", "sort": "sortstore", "xdelex": "xdel", "xackdel": "xdel",
	"zincrby": "zincr", "geoadd": "zadd", "georadius": "georadiusstore", "georadiusbymember": "georadiusstore",
}

// eventName returns the name of the command's notification, or "" if it has none.
func (c notifier) eventName() string {
	w := c.words
	switch name := c.cmd.Name; {
	case c.cmd.Group == "", name == "xack", name == "xclaim", name == "xautoclaim", name == "xreadgroup":
		return ""
	case name == "xgroup":
		return "xgroup-" + strings.ToLower(string(w[1]))
	case eventNames[name] == "hexpire" && c.expiresFieldsAtOnce():
		return "hdel"
	case name == "hgetex":
		return c.fieldEvent()
	case name == "getex" && hasWord(w[2:], "persist"):
		return "persist"
	case name == "zadd" && c.cmd.NeedsRead(w): // only INCR makes it reveal a score
		return "zincr"
	case name == "lmpop", name == "zmpop":
		keys, _ := strictInt(w[1])
		side := w[2+keys]
		if name == "lmpop" {
			return sideLetter(side) + "pop"
		}
		return "zpop" + strings.ToLower(string(w[2+keys]))
	case eventNames[name] != "":
		return eventNames[name]
	default:
		return name
	}
}

// expiresFieldsAtOnce reports whether the time of a command such as HEXPIRE has passed.
func (c notifier) expiresFieldsAtOnce() bool {
	n, _ := strictInt(c.words[2])
	_, past, _ := c.expiryIn(n, fieldExpiryUnits[c.cmd.Name])
	return past
}

// typeClasses gives the class of the notifications of each type.
var typeClasses = map[string]byte{"string": '$', "hash": 'h', "set": 's', "zset": 'z', "list": 'l', "stream": 't'}

// notifyChange adds the notifications for the change of one key.
func (c notifier) notifyChange(ch keystore.Change) {
	event := c.eventName()
	class, typed := typeClasses[ch.Kind.String()]
	switch {
	case event == "":
		return
	case ch.Gone && (event == "expire" || event == "set" || strings.HasSuffix(event, "store")), event == "del":
		// The key is deleted instead of being written.
	case event == "expire", event == "persist", !typed:
		c.notify('g', event, ch.Name)
	case c.cmd.Name == "msetex" && c.setsExpiry(): // the reverse order of SET
		c.notify('g', "expire", ch.Name)
		c.notify(class, event, ch.Name)
		return
	default:
		c.notify(class, event, ch.Name)
	}
	if c.cmd.Name == "hsetex" && c.fieldEvent() != "" {
		c.notify('h', c.fieldEvent(), ch.Name)
	}
	if ch.Gone {
		c.notify('g', "del", ch.Name)
	} else if c.setsExpiry() {
		c.notify('g', "expire", ch.Name)
	}
}

// setsExpiry reports whether the command sets strings with an expiry.
func (c notifier) setsExpiry() bool {
	var options [][]byte
	switch c.cmd.Name {
	case "setex", "psetex":
		return true
	case "set":
		options = c.words[3:]
	case "msetex":
		options = c.words[pairsEnd(c.words):]
	}
	return slices.ContainsFunc([]string{"ex", "px", "exat", "pxat"}, func(o string) bool { return hasWord(options, o) })
}
