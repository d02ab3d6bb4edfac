package redis

import (
	"bytes"
	"strconv"
	"strings"

	"pegasus/engine/redis/keystore"
)

// In the spread layout a request may use several hash keys. Its caller locks them, sets
// Work.Locked, and gives the Work a store with the records of all their partitions. Everything that
// cannot be locked beforehand is refused.

const (
	orSingle = ", or the table must have redis.layout=single"
	// NeedsSingle ends the error for a command that the spread layout cannot execute.
	NeedsSingle = " needs a table with redis.layout=single"
	// EmptyKey is the error for a collection with the empty name.
	EmptyKey = emptyKey
	// ReservedKey is the error for a key with the hash key of intents and decisions.
	ReservedKey = "ERR this key or hash tag is reserved"
)

// leavesHashTag is the error of a request for one hash key that has met another.
const leavesHashTag = "ERR the request uses keys of other hash tags, and must be sent with CrossTag; it had no effect"

// NeedsCrossTag reports whether a reply says that the request has had no effect, and must be sent
// again with proto.RedisRequest.CrossTag.
func NeedsCrossTag(reply []byte) bool { return string(reply) == "-"+leavesHashTag+"\r\n" }

// WholeTableError returns the error for a command on the whole table in a transaction or script.
func (c *Command) WholeTableError() string {
	return "ERR " + strings.ToUpper(strings.Replace(c.Name, flushKeys, "flushdb", 1)) + " in a transaction or script" + NeedsSingle
}

// hiddenKey returns the key that a command with HiddenKeys writes, or nil.
func (c *Command) hiddenKey(words [][]byte) []byte {
	q, _ := ofSets.ReadGeoQuery(c, words)
	return q.Store
}

// EachUsedKey visits the keys of a command that Place has accepted, including a hidden one.
func (c *Command) EachUsedKey(words [][]byte, visit func(key []byte)) {
	c.EachKey(words, func(i int) bool {
		visit(words[i])
		return true
	})
	if c.Has(HiddenKeys) {
		if key := c.hiddenKey(words); key != nil {
			visit(key)
		}
	}
}

// mayUse reports whether the request may read and write a key.
func (w *Work) mayUse(name []byte) bool {
	if w.CrossTag {
		return w.Locked(keystore.HashKey(name))
	}
	return bytes.Equal(w.HashKeyOf(name), w.HashKey())
}

// maxQuotedKey bounds a key in an error, in bytes.
const maxQuotedKey = 200

// confineScript aborts the request unless its script may run a command in the spread layout. An
// error that the script could catch, or that came after its first writes, would leave half of it
// executed.
func (w *Work) confineScript(cmd *Command, words [][]byte, p *Placement) {
	if cmd.Route == ToTable {
		w.abort(cmd.WholeTableError() + "; it had no effect")
		return
	}
	cmd.EachUsedKey(words, func(key []byte) {
		if !w.mayUse(key) && !w.CrossTag {
			w.abort(leavesHashTag)
		} else if !w.mayUse(key) {
			w.abort("ERR the script must declare the key " + strconv.Quote(string(key[:min(len(key), maxQuotedKey)])) +
				" or one with its hash tag" + orSingle + "; it had no effect")
		}
	})
	if w.CrossTag {
		w.UseHashKey(p.Hash)
	}
}

// Rehearse runs a command only for the records that it reads. It must be called within Native.
func (w *Work) Rehearse(words [][]byte) {
	w.Out.B, w.rehearsing = w.Out.B[:0], true
	w.run(words)
	w.CloseKeys()
	if text, ok := w.Err.(aborted); ok {
		w.Err = keystore.LimitError(text)
	}
}
