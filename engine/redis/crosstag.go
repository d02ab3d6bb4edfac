package redis

import (
	"bytes"
	"strconv"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
)

// In the spread layout a request may use several hash keys. Its caller locks them, sets
// Work.Locked, and gives the Work a store with the records of all their partitions. That store
// locks undeclared keys when they are read. A request for one hash key is stopped at such a key.

const (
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

// MayUseAnyKey reports whether a command can use keys that EachUsedKey does not visit.
func (c *Command) MayUseAnyKey(words [][]byte) bool {
	return c.Group == ScriptGroup || strings.HasPrefix(c.Name, "sort") && hasSortPattern(words)
}

// holds reports whether the request has the hash key of a key.
func (w *Work) holds(name []byte) bool {
	if w.CrossTag {
		return w.Locked(keystore.HashKey(name))
	}
	return bytes.Equal(w.HashKeyOf(name), w.HashKey())
}

// mayUseAll reports whether the request may read and write every key of the table.
func (w *Work) mayUseAll() bool {
	return w.Env.RedisSingle || w.CrossTag && w.Env.Version >= clusterversion.FurtherLocks
}

// leaveHashTag aborts a request in the spread layout that needs further hash keys. An error that a
// script could catch, or that came after its first writes, would leave half of it executed.
func (w *Work) leaveHashTag(feature string) {
	err := clusterversion.Require(w.Env.Version, clusterversion.FurtherLocks, feature)
	if err != nil {
		w.abort("ERR " + err.Error() + "; it had no effect")
	} else {
		w.abort(leavesHashTag)
	}
}

// maxQuotedKey bounds a key in an error, in bytes.
const maxQuotedKey = 200

// confineScript aborts the request unless its script may run a command in the spread layout.
func (w *Work) confineScript(cmd *Command, words [][]byte, p *Placement) {
	switch {
	case w.mayUseAll():
	case cmd.Route == ToTable:
		w.leaveHashTag("a script's command on the whole table")
	default:
		cmd.EachUsedKey(words, func(key []byte) {
			if !w.Stopped() && !w.holds(key) {
				w.leaveHashTag("the undeclared key " + strconv.Quote(string(key[:min(len(key), maxQuotedKey)])))
			}
		})
	}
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
