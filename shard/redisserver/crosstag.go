package redisserver

import (
	"bytes"
	"slices"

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

// maxListedTags is the number of keys above which a request runs exclusively instead of being
// compared with the others.
const maxListedTags = 512

// tagSet is the partition hashes of a request in the spread layout.
type tagSet struct {
	// hashes may contain duplicates. It stops growing at maxListedTags, and isIncomplete is set if
	// a hash is missing. Such a request runs exclusively.
	hashes       []uint64
	hasSeveral   bool // The request has more than one hash key.
	isIncomplete bool
	firstHashKey []byte // firstHashKey is the hash key of hashes[0].
}

func (s *tagSet) add(hashKey []byte) {
	if len(s.hashes) == 0 {
		s.firstHashKey = append(s.firstHashKey[:0], hashKey...)
	} else if bytes.Equal(hashKey, s.firstHashKey) {
		return
	} else {
		s.hasSeveral = true
		if len(s.hashes) == maxListedTags {
			s.isIncomplete = true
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

func (s *tagSet) reset() { *s = tagSet{hashes: s.hashes[:0], firstHashKey: s.firstHashKey[:0]} }

// crossTagUses counts, by partition hash, the reads and the writes of a connection that cross hash
// keys or are queued.
type crossTagUses map[uint64]struct{ reads, writes int32 }

func (x *crossTagUses) count(hashes []uint64, write bool, n int32) {
	if *x == nil {
		*x = crossTagUses{}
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

// crossTagRequest is the part of a Call that crosses hash keys.
type crossTagRequest struct {
	hashes  []uint64 // as counted in callList.crossTagUses
	isWrite bool
}

// markCrossTag records that a call, which has yet to start, uses all hash keys of a set.
func (l *callList) markCrossTag(call *Call, tags *tagSet) {
	call.crossTag = &crossTagRequest{isWrite: call.isWrite}
	if tags.isIncomplete {
		call.isExclusive = true
		l.conn.exclusiveCommands++
	} else {
		call.crossTag.hashes = slices.Clone(tags.hashes)
		l.crossTagUses.count(tags.hashes, call.isWrite, 1)
	}
	if call.isWrite {
		l.conn.latestWrites.addForAllHashes(call.replyNumber)
		l.conn.replies.at(call.replyNumber).markCrossTagWrite()
	}
}

// markRebuiltCrossTag is markCrossTag for a started call that adaptToLayout has rebuilt. It records
// no hashes, because no other call is sent and no command starts until the call ends.
func (l *callList) markRebuiltCrossTag(call *Call) {
	*l.activeCounter(call)--
	if call.crossTag == nil {
		call.crossTag = &crossTagRequest{isWrite: call.isWrite}
	}
	*l.activeCounter(call)++
}

// resendAcrossTags repeats a request that has met a key of another hash tag, and so has had no
// effect. It returns false if the request already was a transaction across partitions.
func (l *callList) resendAcrossTags(call *Call) bool {
	var req proto.RedisRequest
	if req.DecodeArgs(call.Args) != nil || req.CrossTag {
		return false
	}
	req.CrossTag = true
	call.Args = req.AppendArgs(nil)
	l.markRebuiltCrossTag(call)
	if call.isWrite {
		l.conn.replies.at(call.replyNumber).markCrossTagWrite()
	}
	l.sendNext(call)
	return true
}

func (l *callList) releaseCrossTag(call *Call) {
	if x := call.crossTag; x != nil {
		l.crossTagUses.count(x.hashes, x.isWrite, -1)
		x.hashes = nil
	}
}

// startCondition says when a request in the spread layout may start.
type startCondition uint8

const (
	startNow startCondition = iota
	// startAfterWrites is for a write that must follow earlier writes. It may join the writeQueue.
	startAfterWrites
	// startAfterReplies postpones the command, which is checked again when a reply has arrived.
	startAfterReplies
)

// startConditionOf compares a request in the spread layout with the active calls and the queued
// writes. It changes no state. consumerMayWait orders a write behind the earlier writes to other
// hash keys too.
func (c *Conn) startConditionOf(tags *tagSet, write, consumerMayWait bool) startCondition {
	l := &c.calls
	switch {
	case c.replies.isEmpty():
		return startNow
	case c.pendingWatches > 0, tags.isIncomplete:
		return startAfterReplies
	}
	hasEarlierWrite := false
	for _, hash := range tags.hashes {
		uses := l.crossTagUses[hash]
		switch {
		case uses.reads > 0, (write || tags.hasSeveral) && l.hasActiveRead(hash):
			return startAfterReplies
		case l.writePathReads[hash%hashBuckets] > 0 && (tags.hasSeveral || write && len(c.writeQueue.writes) > 0): // no chain orders them
			return startAfterReplies
		case !write && (uses.writes > 0 || tags.hasSeveral && l.hasActiveWrite(hash) || l.readMustWait(hash)):
			return startAfterReplies
		}
		hasEarlierWrite = hasEarlierWrite || uses.writes > 0
	}
	if write && (hasEarlierWrite || len(c.writeQueue.writes) > 0 ||
		tags.hasSeveral && c.latestWrites.hasUnanswered(&c.replies) && !plantedbug.Is(CrossWithoutWaiting) ||
		consumerMayWait && c.latestWrites.hasUnansweredElsewhere(tags.hashes[0], &c.replies) && !plantedbug.Is(SignalWithoutWaiting)) {
		return startAfterWrites
	}
	return startNow
}

// routeSpread is the last step of Conn.route for a command on keys in the spread layout.
func (c *Conn) routeSpread(cmd *command) verdict {
	tags := &c.currentTags
	tags.reset()
	if cmd.mayBlock { // it runs exclusively
		return proceed
	}
	consumerMayWait := cmd.Has(redis.Announces|redis.Signals) || cmd.Group == redis.ScriptGroup
	if cmd.Has(redis.Releases) {
		consumerMayWait = c.deletionBarrier > c.replies.headNumber
	} else if cmd.isWrite {
		c.advanceDeletionBarrier()
	}
	// crossTagUses also counts queued writes, so without any the write queue is empty.
	if !cmd.placement.Spread && !consumerMayWait && (len(c.calls.crossTagUses) == 0 || plantedbug.Is(OvertakeCrossing)) {
		if c.couldOvertake(cmd) {
			return postpone
		}
		return proceed
	}
	tags.addCommand(cmd)
	if len(tags.hashes) == 0 {
		tags.add(cmd.placement.Hash)
	}
	switch c.startConditionOf(tags, cmd.isWrite, consumerMayWait) {
	case startAfterWrites:
		if cmd.joinsWriteQueue = c.writeQueue.accepts(cmd); !cmd.joinsWriteQueue {
			return postpone
		}
	case startAfterReplies:
		return postpone
	case startNow:
	}
	return proceed
}

// advanceDeletionBarrier makes later deletions wait for the write that is being served.
func (c *Conn) advanceDeletionBarrier() {
	c.deletionBarrier = c.replies.headNumber + uint64(c.replies.size()) + 1
}

// mustWaitForCrossTag reports whether a command that does not go to its keys could overtake a
// queued write, or a request across hash keys.
func (c *Conn) mustWaitForCrossTag(cmd *command) bool {
	return !cmd.inTransaction && cmd.Route != redis.ToKeys && (len(c.writeQueue.writes) > 0 || cmd.Name == "watch")
}

// placeSpread is transaction.placeCommand for the spread layout.
func (t *transaction) placeSpread(cmd *command) verdict {
	if cmd.Route == redis.ToTable {
		t.tags.hasSeveral, t.tags.isIncomplete = true, true
	} else {
		t.tags.addCommand(cmd)
	}
	return proceed
}

// tagsWith returns the hash keys of a transaction and of its watched keys.
func (t *transaction) tagsWith(watched []*watchedKey) *tagSet {
	tags := t.tags
	tags.hashes, tags.firstHashKey = slices.Clip(tags.hashes), slices.Clone(tags.firstHashKey)
	for _, w := range watched {
		tags.add(keystore.HashKey(w.name))
	}
	if len(tags.hashes) == 0 {
		tags.add(nil)
	}
	return &tags
}
