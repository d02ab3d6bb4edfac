package redisserver

import (
	"slices"

	"pegasus/engine/redis"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// splitWindow limits the parts of a command that are in flight, so that a command with many keys
// does not hold the event loop. Large parts are limited to about splitBytes instead.
const splitWindow, splitBytes = 1000, largebuf.Above

// splitCommand is a command that is executed key by key.
type splitCommand struct {
	scope
	conn   *Conn
	cmd    *redis.Command
	words  [][]byte
	number uint64 // of its reply

	// These are used if it has more parts than its window. Later commands then wait for the last
	// part to start.
	window            int
	started, answered int
	failed            bool // a part has failed, so no further one starts
	scheduled         bool
}

func split(c *Conn, cmd *command) verdict {
	if (len(cmd.words)-1)%cmd.Keys.Step != 0 {
		return verdict(cmd.ArityError(cmd.words[0]))
	}
	startParts(c, c.db.scope, cmd, c.replies.reserve())
	return proceed
}

// startParts executes a command key by key, for a reply that is reserved.
func startParts(c *Conn, in scope, cmd *command, number uint64) {
	n := cmd.placement.Keys
	s := splitCommand{scope: in, conn: c, cmd: cmd.Command, words: cmd.words, number: number}
	a := c.replies.at(number)
	*a = pendingReply{missingParts: n, isWrite: cmd.isWrite, split: cmd.Split, parts: make([][]byte, n), isMuted: a.isMuted}
	if cmd.isWrite {
		c.stores.addSpread(s.number)
	}
	if s.window = min(splitWindow, max(splitBytes*n/(len(cmd.raw)+1), 1)); n <= s.window {
		for i := range n {
			s.startPart(i)
		}
		return
	}
	c.wide = &splitCommand{scope: in, conn: c, cmd: cmd.Command, number: s.number, window: s.window}
	if largebuf.Is(cmd.raw) { // the words are views of it
		c.wide.words = slices.Clone(cmd.words)
	} else {
		c.wide.words = cloneWords(cmd.words)
	}
	c.exclusiveCommands++
	c.wide.fillWindow()
}

func (s *splitCommand) startPart(i int) {
	c, step := s.conn, s.cmd.Keys.Step
	part := s.words[1+i*step : 1+(i+1)*step]
	hash := s.layout.HashKey(part[0])
	if s.cmd.Split == redis.List {
		c.startGet(&s.scope, s.number, i, hash, part[0])
		return
	}
	one := resp.AppendCommand(nil, append([][]byte{s.words[0]}, part...)...)
	c.calls.start(c.prepareCall(&s.scope, s.number, i, s.cmd.Write, hash, &proto.RedisRequest{Commands: one}))
}

func (s *splitCommand) fillWindow() {
	c := s.conn
	s.scheduled = false
	n := len(c.replies.at(s.number).parts)
	end := s.answered + s.window
	for s.started < n && (s.started < end || s.failed) {
		i := s.started
		if s.started++; s.started == n {
			c.wide = nil
			c.exclusiveCommands--
		}
		if s.failed {
			c.fillReply(s.number, i, []byte(tryAgainReply))
		} else {
			s.startPart(i)
		}
	}
}

// partAnswered has further parts start in a later turn of the loop. s may be nil.
func (s *splitCommand) partAnswered(number uint64, text []byte) {
	if s == nil || s.number != number {
		return
	}
	s.answered++
	s.failed = s.failed || text[0] == '-'
	c := s.conn
	if !s.scheduled {
		s.scheduled = true
		c.host.After(0, func() {
			if c.wide == s && !c.closed {
				s.fillWindow()
			}
		})
	}
}
