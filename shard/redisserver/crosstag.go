package redisserver

import (
	"bytes"
	"slices"
	"strings"

	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// In the spread layout, a command or transaction with several hash keys is one request to the
// primary of its first key, which coordinates it (package crosstag). No primary orders it among the
// other requests of its connection, so it runs only while none of those shares a hash key with it.
// It is in no chain of write IDs, and not counted in callList.activeByBucket.
//
// Commands on different hash keys run concurrently, except for the writes that a consumer may wait
// for: a write across hash keys, a transaction, a script, and a command that Announces or Signals.
// Each starts after the connection's earlier writes are answered; see also writequeue.go. So does a
// command that Releases, unless those are all of its kind.

// maxListedTags is the number of keys above which a request runs alone instead of being compared
// with the others.
const maxListedTags = 512

// tagSet is the partition hashes of a request in the spread layout.
type tagSet struct {
	hashes  []uint64 // may repeat; incomplete if wide
	several bool
	wide    bool
	first   []byte // the hash key of hashes[0]
}

func (s *tagSet) add(hashKey []byte) {
	if len(s.hashes) == 0 {
		s.first = append(s.first[:0], hashKey...)
	} else if bytes.Equal(hashKey, s.first) {
		return
	} else {
		s.several = true
		if len(s.hashes) == maxListedTags {
			s.wide = true
			return
		}
	}
	s.hashes = append(s.hashes, proto.KeyHash(hashKey))
}

// addCommand adds the keys of a command that has been placed.
func (s *tagSet) addCommand(cmd *command) {
	if cmd.placement.Spread {
		cmd.EachUsedKey(cmd.words, func(key []byte) { s.add(keystore.HashKey(key)) })
	} else if cmd.placement.Keys > 0 {
		s.add(cmd.placement.Hash)
	}
}

func (s *tagSet) reset() { *s = tagSet{hashes: s.hashes[:0], first: s.first[:0]} }

// crossings counts, by partition hash, the reads and the writes of a connection that cross hash keys
// or are queued.
type crossings map[uint64]struct{ reads, writes int32 }

func (x *crossings) count(hashes []uint64, write bool, n int32) {
	if *x == nil {
		*x = crossings{}
	}
	for _, hash := range hashes {
		uses := (*x)[hash]
		if write {
			uses.writes += n
		} else {
			uses.reads += n
		}
		if uses.reads+uses.writes == 0 {
			delete(*x, hash)
		} else {
			(*x)[hash] = uses
		}
	}
}

// crossing is the part of a Call that crosses hash keys.
type crossing struct {
	hashes []uint64 // as counted in callList.crossTagUses
	write  bool
}

// cross makes a call that has yet to start one across the hash keys of a set.
func (l *callList) cross(call *Call, tags *tagSet) {
	call.crossTag = &crossing{write: call.isWrite}
	if tags.wide {
		call.isExclusive = true
		l.conn.exclusiveCommands++
	} else {
		call.crossTag.hashes = slices.Clone(tags.hashes)
		l.crossTagUses.count(tags.hashes, call.isWrite, 1)
	}
	if call.isWrite {
		l.conn.stores.addSpread(call.replyNumber)
		l.conn.replies.at(call.replyNumber).markCrossTagWrite()
	}
}

// crossLate is cross for a call that was built for another layout. Until it ends, no other call is
// sent and no command starts; see adaptToLayout.
func (l *callList) crossLate(call *Call) {
	*l.activeCounter(call)--
	if call.crossTag == nil {
		call.crossTag = &crossing{write: call.isWrite}
	}
	*l.activeCounter(call)++
}

func (l *callList) uncross(call *Call) {
	if x := call.crossTag; x != nil {
		l.crossTagUses.count(x.hashes, x.write, -1)
		x.hashes = nil
	}
}

// turn is the time at which a request in the spread layout may start.
type turn uint8

const (
	startsNow turn = iota
	// afterWrites means after the connection's earlier writes.
	afterWrites
	// afterReplies means that it must be served again when a reply has arrived.
	afterReplies
)

// turnOf orders a request among the earlier ones. signals says that a consumer may wait for it.
func (c *Conn) turnOf(tags *tagSet, write, signals bool) turn {
	l := &c.calls
	switch {
	case c.replies.isEmpty():
		return startsNow
	case c.watching > 0, tags.wide:
		return afterReplies
	}
	follows := false
	for _, hash := range tags.hashes {
		uses := l.crossTagUses[hash]
		switch {
		case uses.reads > 0, (write || tags.several) && l.hasActiveRead(hash):
			return afterReplies
		case l.writePathReads[hash%hashBuckets] > 0 && (tags.several || write && len(c.queue.list) > 0): // no chain orders them
			return afterReplies
		case !write && (uses.writes > 0 || tags.several && l.hasActiveWrite(hash) || l.readMustWait(hash)):
			return afterReplies
		}
		follows = follows || uses.writes > 0
	}
	if write && (follows || len(c.queue.list) > 0 ||
		tags.several && c.stores.anyUnanswered(&c.replies) && !plantedbug.Is(CrossWithoutWaiting) ||
		signals && c.stores.unanswered(tags.hashes[0], &c.replies) && !plantedbug.Is(SignalWithoutWaiting)) {
		return afterWrites
	}
	return startsNow
}

// routeSpread is the end of Conn.route for a command that goes to its keys.
func (c *Conn) routeSpread(cmd *command) verdict {
	tags := &c.tags
	tags.reset()
	if cmd.mayBlock { // it runs alone
		if cmd.placement.Spread && cmd.Name != "blmove" && cmd.Name != "brpoplpush" {
			return verdict("ERR " + strings.ToUpper(cmd.Name) + " that blocks on keys of several hash tags" + redis.NeedsSingle)
		}
		return proceed
	}
	signals := cmd.Has(redis.Announces|redis.Signals) || cmd.Group == redis.ScriptGroup
	if cmd.Has(redis.Releases) {
		signals = c.guardedEnd > c.replies.headNumber
	} else if cmd.isWrite {
		c.guardNext()
	}
	// Without crossings, the queue is empty too.
	if !cmd.placement.Spread && !signals && (len(c.calls.crossTagUses) == 0 || plantedbug.Is(OvertakeCrossing)) {
		if c.couldOvertake(cmd) {
			return postpone
		}
		return proceed
	}
	tags.addCommand(cmd)
	if len(tags.hashes) == 0 {
		tags.add(cmd.placement.Hash)
	}
	switch c.turnOf(tags, cmd.isWrite, signals) {
	case afterWrites:
		if cmd.joinsWriteQueue = c.queue.admits(cmd); !cmd.joinsWriteQueue {
			return postpone
		}
	case afterReplies:
		return postpone
	case startsNow:
	}
	return proceed
}

// guardNext makes later deletions wait for the write that is being served.
func (c *Conn) guardNext() { c.guardedEnd = c.replies.headNumber + uint64(c.replies.size()) + 1 }

// awaitsCrossings reports whether a command that does not go to its keys could overtake a queued
// write, or a request across hash keys.
func (c *Conn) awaitsCrossings(cmd *command) bool {
	return !cmd.inTransaction && cmd.Route != redis.ToKeys && (len(c.queue.list) > 0 || cmd.Name == "watch")
}

// placeSpread is transaction.place for the spread layout.
func (t *transaction) placeSpread(cmd *command) verdict {
	if cmd.Route == redis.ToTable {
		return verdict(cmd.WholeTableError())
	}
	t.tags.addCommand(cmd)
	return proceed
}

// tagsWith returns the hash keys of a transaction and of its watched keys.
func (t *transaction) tagsWith(watched []*watch) *tagSet {
	tags := t.tags
	tags.hashes, tags.first = slices.Clip(tags.hashes), slices.Clone(tags.first)
	for _, w := range watched {
		tags.add(keystore.HashKey(w.name))
	}
	if len(tags.hashes) == 0 {
		tags.add(nil)
	}
	return &tags
}
