package redisserver

import "pegasus/shard/internal/redis/inspect"

// tally counts the commands of a connection in the counters of its loop. It reads no clock: the
// loop's latest reading is that of the turn, or of the reads or writes that it has just answered.
type tally struct {
	*inspect.Loop
	starting unanswered // the command that is being executed, if stats is set
	pending  []unanswered
	next     int // of pending
}

// unanswered is a command whose reply has not been sent.
type unanswered struct {
	stats *inspect.CommandStats
	reply uint64 // its number in the replyQueue
	began int64  // untimed if the command may block
}

const untimed = -1

// received counts the input of a command.
func (t *tally) received(bytes int, now int64) {
	t.InputBytes += int64(bytes)
	t.CountRate(1, now)
}

// execute is largeCommands.execute with counting.
func (t *tally) execute(c *Conn, cmd *command) verdict {
	q := &c.replies
	u := unanswered{stats: &t.Commands[cmd.ID], reply: q.first + uint64(q.size()), began: untimed}
	if !cmd.blocks {
		u.began = c.host.Recent()
	}
	t.starting = u
	v := c.large.execute(cmd)
	t.starting.stats = nil
	if v == postpone {
		return v
	}
	u.stats.Calls++
	if v != proceed {
		u.stats.Failed++
	} else if u.reply >= q.first && u.reply < q.first+uint64(q.size()) {
		t.pending = append(t.pending, u)
	}
	return v
}

// sent takes the text of a reply. One that is sent at once has the number of the next pending one.
func (t *tally) sent(reply uint64, text []byte) {
	if len(text) > 0 && text[0] == '-' {
		t.failed(reply, text)
	}
}

func (t *tally) failed(reply uint64, text []byte) {
	t.CountError(text)
	if t.starting.stats != nil && t.starting.reply == reply {
		t.starting.stats.Failed++
		return
	}
	for _, u := range t.pending[t.next:] {
		if u.reply == reply {
			u.stats.Failed++
		}
		if u.reply >= reply {
			return
		}
	}
}

// flushed ends the commands whose replies have left a queue.
func (t *tally) flushed(q *replyQueue) {
	if t.next == len(t.pending) || t.pending[t.next].reply >= q.first {
		return
	}
	now := q.host.Recent()
	for ; t.next < len(t.pending) && t.pending[t.next].reply < q.first; t.next++ {
		if u := &t.pending[t.next]; u.began != untimed {
			u.stats.Nanos += now - u.began
		}
	}
	if t.next > len(t.pending)/2 {
		t.pending, t.next = t.pending[:copy(t.pending, t.pending[t.next:])], 0
	}
	if len(t.pending) == 0 && cap(t.pending) > keptAnswers {
		t.pending = nil
	}
}
