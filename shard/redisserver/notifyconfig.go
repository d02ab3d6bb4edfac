package redisserver

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// CONFIG GET and CONFIG SET of notify-keyspace-events refer to a setting of the selected table.

const (
	notifyParameter = "notify-keyspace-events"
	// settingPause is how often CONFIG SET asks a partition that lacks the new value.
	settingPause = 10 * time.Millisecond

	settingDelayedReply = "-ERR ERR_TIMEOUT the setting is stored, but has not reached all partitions yet\r\n"
)

// configuringHost is a Host that can change the settings of tables.
type configuringHost interface {
	// Configure changes a setting if the client may. It calls done on the loop, with an error
	// whose text is an error reply.
	Configure(table, key, value string, done func(error))
}

// runConfig runs or queues CONFIG.
func runConfig(c *Conn, cmd *command) verdict {
	words := cmd.words
	sub := strings.ToLower(string(words[1]))
	sets := sub == "set" && len(words) == 4 && strings.EqualFold(string(words[2]), notifyParameter)
	gets := sub == "get" && slices.ContainsFunc(words[2:], func(pattern []byte) bool {
		return redis.Match(bytes.ToLower(pattern), []byte(notifyParameter))
	})
	switch {
	case sub == "resetstat" && len(words) == 2:
		return resetStats(c, cmd)
	case !sets && !gets, cmd.inTransaction:
		return respondNow(c, cmd)
	case !c.replies.isEmpty():
		return postpone
	case sets:
		return setNotifications(c, &command{Command: cmd.Command, words: cloneWords(words)})
	default:
		getNotifications(c, cloneWords(words))
	}
	return proceed
}

func getNotifications(c *Conn, words [][]byte) {
	call := c.preparePartitionCall(c.replies.reserve(), 0, false, []byte(redis.NotifyFlags))
	call.convertReply = func(_ *Call, text []byte) ([]byte, bool) {
		w := resp.Writer{V3: c.v3}
		if letters, _, _ := resp.Cut(text); letters.IsString() {
			c.writeConfig(words, &w, [2]string{notifyParameter, string(letters.Text)})
		} else {
			c.writeConfig(words, &w) // the other parameters need neither a table nor a permission
		}
		return w.B, true
	}
	c.calls.startExclusive(call)
}

// settingChange is a CONFIG SET under way.
type settingChange struct {
	conn         *Conn
	eventClasses string
	deadline     int64 // 0 until the first partition has answered
	reply        func([]byte)
}

// setNotifications changes the setting unless the table has that value, and replies when all
// primaries have it, so that the client's next write is reported.
func setNotifications(c *Conn, cmd *command) verdict {
	classes, ok := redis.ParseEventClasses(string(cmd.words[3]))
	if !ok {
		return "ERR CONFIG SET failed (possibly related to argument '" + notifyParameter +
			"') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
	}
	s := &settingChange{conn: c, eventClasses: classes.String(), reply: c.replyLater()}
	s.queryPartition(0, func(has bool) {
		s.deadline = c.host.Now() + int64(2*c.server.Limits.Reply)
		if has {
			s.awaitPartitions(0)
			return
		}
		c.host.(configuringHost).Configure(c.db.table.Name, redis.EnvNotifications, s.eventClasses, func(err error) {
			if err == nil {
				s.awaitPartitions(0)
				return
			}
			s.reply(c.refusalReply(cmd, verdict(err.Error())))
		})
	})
	return proceed
}

// awaitPartitions replies when a partition and all later ones have the value.
func (s *settingChange) awaitPartitions(partition int32) {
	c := s.conn
	if m := c.db.table.View().Map; m != nil && int(partition) >= len(m.Entries) {
		s.reply(okReply)
		return
	}
	s.queryPartition(partition, func(has bool) {
		switch {
		case has:
			s.awaitPartitions(partition + 1)
		case c.host.Now() > s.deadline:
			s.reply([]byte(settingDelayedReply))
		default:
			c.host.After(settingPause, func() { s.awaitPartitions(partition) })
		}
	})
}

// queryPartition finds out whether a partition has the value, or replies with an error. done may
// send further requests.
func (s *settingChange) queryPartition(partition int32, done func(has bool)) {
	c := s.conn
	if c.closed {
		return
	}
	call := c.preparePartitionCall(0, partition, false, []byte(redis.NotifyFlags))
	call.onResult = func(result, failure []byte) {
		var m proto.ReadResponse
		var letters resp.Reply
		if failure == nil && m.DecodeResult(result) == nil {
			letters, _, _ = resp.Cut(m.Value)
		}
		if failure == nil && !letters.IsString() {
			failure = errorText(proto.ErrHandlerNotFound)
		}
		if s.deadline != 0 && string(failure) == timedOutReply { // which would mean "not executed"
			failure = []byte(settingDelayedReply)
		}
		has := string(letters.Text) == s.eventClasses
		c.host.After(0, func() {
			switch {
			case failure == nil:
				done(has)
			case partition > 0 && bytes.Equal(failure, errorText(proto.ErrObjectNotFound)) && c.host.Now() <= s.deadline:
				s.awaitPartitions(0) // a merge has replaced the table by one with fewer partitions
			default:
				s.reply(failure)
			}
		})
	}
	c.calls.start(call)
}
