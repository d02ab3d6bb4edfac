package redisserver

import (
	"strings"

	"pegasus/netcore/resp"
)

// replyMode is the setting of CLIENT REPLY.
type replyMode uint8

const (
	repliesOn replyMode = iota
	repliesOff
	skipNextReply
)

// mutes reports whether the reply to a command is dropped. As in Redis, the confirmations of
// subscriptions count as messages, and RESET and CLIENT REPLY ON are answered.
func (m replyMode) mutes(cmd *command) bool {
	if m == repliesOn {
		return false
	}
	return cmd.Command == nil || cmd.Name != "reset" && !strings.HasSuffix(cmd.Name, "subscribe")
}

// setReplyMode runs CLIENT REPLY.
func setReplyMode(c *Conn, cmd *command) verdict {
	switch {
	case len(cmd.words) != 3:
		return "ERR wrong number of arguments for 'client|reply' command"
	case cmd.inTransaction:
		return "ERR Command not allowed inside a transaction" // the reply to EXEC would lack elements
	}
	switch strings.ToLower(string(cmd.words[2])) {
	case "on":
		c.replyMode, c.replies.currentIsMuted = repliesOn, false
		c.replyWith(func(w *resp.Writer) { w.Status("OK") })
	case "off":
		c.replyMode = repliesOff
	case "skip":
		if c.replyMode != repliesOff {
			c.replyMode, c.commandToSkip = skipNextReply, c.commandCount+1
		}
	default:
		return "ERR syntax error"
	}
	return proceed
}

// updateReplyMode is called after each command that was not postponed.
func (c *Conn) updateReplyMode() {
	if c.replyMode == skipNextReply && c.commandCount >= c.commandToSkip {
		c.replyMode = repliesOn
	}
}
