package redisserver

import (
	"slices"

	"pegasus/engine/redis"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// maxSplitWindow limits the parts of a command that are in flight, so that a command with many keys
// does not hold the event loop. Large parts are limited to about maxSplitWindowBytes instead.
const maxSplitWindow, maxSplitWindowBytes = 1000, largebuf.Above

// splitCommand is a multi-key command that is executed as one call, or part, for each key.
type splitCommand struct {
	scope
	conn        *Conn
	cmd         *redis.Command
	words       [][]byte
	replyNumber uint64

	// The remaining fields are used only if the command has more parts than windowSize, the limit
	// of its unanswered parts. It then runs exclusively until the last part has started.
	windowSize                  int
	startedParts, answeredParts int
	hasFailedPart               bool // No further part is sent once it is set.
	fillScheduled               bool
}

func startSplit(c *Conn, cmd *command) verdict {
	if (len(cmd.words)-1)%cmd.Keys.Step != 0 {
		return verdict(cmd.ArityError(cmd.words[0]))
	}
	startParts(c, c.db.scope, cmd, c.replies.reserve())
	return proceed
}

// startParts executes a command key by key, for a reply that is reserved.
func startParts(c *Conn, in scope, cmd *command, number uint64) {
	n := cmd.placement.Keys
	s := splitCommand{scope: in, conn: c, cmd: cmd.Command, words: cmd.words, replyNumber: number}
	a := c.replies.at(number)
	*a = pendingReply{missingParts: n, isWrite: cmd.isWrite, split: cmd.Split, parts: make([][]byte, n), isMuted: a.isMuted}
	if s.windowSize = min(maxSplitWindow, max(maxSplitWindowBytes*n/(len(cmd.raw)+1), 1)); n <= s.windowSize {
		for i := range n {
			s.startPart(i)
		}
		return
	}
	c.windowedSplit = &splitCommand{scope: in, conn: c, cmd: cmd.Command, replyNumber: s.replyNumber, windowSize: s.windowSize}
	if largebuf.Is(cmd.raw) { // the words are views of it
		c.windowedSplit.words = slices.Clone(cmd.words)
	} else {
		c.windowedSplit.words = cloneWords(cmd.words)
	}
	c.order.BeginExclusive()
	c.windowedSplit.fillWindow()
}

func (s *splitCommand) startPart(i int) {
	c, step := s.conn, s.cmd.Keys.Step
	part := s.words[1+i*step : 1+(i+1)*step]
	hash := s.layout.HashKey(part[0])
	if s.cmd.Split == redis.List {
		c.startGet(&s.scope, s.replyNumber, i, hash, proto.KeyHash(hash), part[0])
		return
	}
	one := resp.AppendCommand(nil, append([][]byte{s.words[0]}, part...)...)
	call := c.prepareCall(&s.scope, s.replyNumber, i, s.cmd.Write, hash, &proto.RedisRequest{Commands: one})
	call.mayBeLocal = c.mayBeLocal(s.cmd)
	c.calls.start(call)
}

func (s *splitCommand) fillWindow() {
	c := s.conn
	s.fillScheduled = false
	n := len(c.replies.at(s.replyNumber).parts)
	end := s.answeredParts + s.windowSize
	for s.startedParts < n && (s.startedParts < end || s.hasFailedPart) {
		i := s.startedParts
		if s.startedParts++; s.startedParts == n {
			c.windowedSplit = nil
			c.order.EndExclusive()
		}
		if s.hasFailedPart {
			c.fillReply(s.replyNumber, i, []byte(tryAgainReply))
		} else {
			s.startPart(i)
		}
	}
}

// recordPartReply schedules further parts for a later turn of the loop. s may be nil.
func (s *splitCommand) recordPartReply(number uint64, text []byte) {
	if s == nil || s.replyNumber != number {
		return
	}
	s.answeredParts++
	s.hasFailedPart = s.hasFailedPart || text[0] == '-'
	c := s.conn
	if !s.fillScheduled {
		s.fillScheduled = true
		c.host.After(0, func() {
			if c.windowedSplit == s && !c.closed {
				s.fillWindow()
			}
		})
	}
}
