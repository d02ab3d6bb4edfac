package redis

import (
	"bytes"
	"strconv"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

func init() {
	const note = "returns 0 in a script"
	register([]Command{
		{Name: "publish", Arity: 3, Write: true, writeOnly: true, Flags: Announces, Group: "pub/sub", run: publish, Note: note},
		{Name: "spublish", Arity: 3, Write: true, writeOnly: true, Flags: Announces, Group: "pub/sub", run: publish, Note: note},
	})
}

// Message returns the channel and the payload of an event in a database.
func (e *Event) Message(db string) (channel, payload []byte) {
	switch e.Kind {
	case Keyspace:
		return append([]byte("__keyspace@"+db+"__:"), e.Name...), e.Text
	case Keyevent:
		return append([]byte("__keyevent@"+db+"__:"), e.Text...), e.Name
	}
	return e.Name, e.Text
}

// maxEventBytes bounds the events of a request, each of which counts as eventOverhead and its text.
const (
	maxEventBytes = 16 << 20
	eventOverhead = 32
)

// addEvent adds an event unless the request has too many.
func (w *Work) addEvent(e Event) (added bool) {
	size := eventOverhead + len(e.Name) + len(e.Text)
	if w.eventBytes += size; w.eventBytes > maxEventBytes {
		return false
	}
	w.Spend(keystore.CostWrite + size/keystore.BytesPerUnit)
	w.events = append(w.events, e)
	return true
}

const countPlaceholder = ":0\r\n"

func publish(c *call) {
	if len(c.words[1]) > engine.MaxHashKeyLen {
		c.fail("ERR the channel name is longer than " + strconv.Itoa(engine.MaxHashKeyLen) + " bytes")
		return
	}
	c.Out.B = append(c.Out.B, countPlaceholder...)
	e := Event{Name: bytes.Clone(c.words[1]), Text: bytes.Clone(c.words[2])}
	if c.cmd.Name == "spublish" {
		e.Kind = ShardPublished
	}
	if c.Depth() == 1 { // otherwise a script has consumed the reply
		e.countEnd = len(c.Out.B)
	}
	if !c.addEvent(e) {
		c.abort("ERR the request publishes more than 16 MiB")
	}
}

// WithReceivers returns the reply of a request with the number of receivers of each of its PUBLISH
// commands. receivers gives that number for an index in events.
func WithReceivers(reply []byte, events []Event, receivers func(i int) int64) []byte {
	var out []byte
	done := 0
	for i := range events {
		if end := events[i].countEnd; end != 0 {
			out = append(out, reply[done:end-len(countPlaceholder)]...)
			out = append(strconv.AppendInt(append(out, ':'), receivers(i), 10), '\r', '\n')
			done = end
		}
	}
	return append(out, reply[done:]...)
}
