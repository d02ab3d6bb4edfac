package redisserver

import "pegasus/shard/internal/redis/inspect"

// statsRecorder counts the commands of a connection in the counters of its loop. It reads no clock:
// the loop's latest reading is that of the turn, or of the reads or writes that it has just
// answered.
type statsRecorder struct {
	*inspect.Loop
	current unansweredCommand // the command that is being executed, if stats is set
	pending []unansweredCommand
	head    int // of pending
}

// unansweredCommand is a command whose reply has not been sent.
type unansweredCommand struct {
	stats       *inspect.CommandStats
	replyNumber uint64 // its number in the replyQueue
	startedAt   int64  // untimed if the command may block
}

const untimed = -1

// countInput counts the input of a command.
func (t *statsRecorder) countInput(bytes int, now int64) {
	t.InputBytes += int64(bytes)
	t.CountRate(1, now)
}

// execute is largeCommands.execute with counting.
func (t *statsRecorder) execute(c *Conn, cmd *command) verdict {
	q := &c.replies
	u := unansweredCommand{stats: &t.Commands[cmd.ID], replyNumber: q.headNumber + uint64(q.size()), startedAt: untimed}
	if !cmd.mayBlock {
		u.startedAt = c.host.Recent()
	}
	t.current = u
	v := c.largeCommands.execute(cmd)
	t.current.stats = nil
	if v == postpone {
		return v
	}
	u.stats.Calls++
	if v != proceed {
		u.stats.Failed++
	} else if u.replyNumber >= q.headNumber && u.replyNumber < q.headNumber+uint64(q.size()) {
		t.pending = append(t.pending, u)
	}
	return v
}

// countReply counts a reply if it is an error. A reply that is sent at once has the number of the
// next entry.
func (t *statsRecorder) countReply(reply uint64, text []byte) {
	if len(text) > 0 && text[0] == '-' {
		t.countFailure(reply, text)
	}
}

func (t *statsRecorder) countFailure(reply uint64, text []byte) {
	t.CountError(text)
	if t.current.stats != nil && t.current.replyNumber == reply {
		t.current.stats.Failed++
		return
	}
	for _, u := range t.pending[t.head:] {
		if u.replyNumber == reply {
			u.stats.Failed++
		}
		if u.replyNumber >= reply {
			return
		}
	}
}

// countLatencies adds the latencies of the commands whose replies have left the queue.
func (t *statsRecorder) countLatencies(q *replyQueue) {
	if t.head == len(t.pending) || t.pending[t.head].replyNumber >= q.headNumber {
		return
	}
	now := q.host.Recent()
	for ; t.head < len(t.pending) && t.pending[t.head].replyNumber < q.headNumber; t.head++ {
		if u := &t.pending[t.head]; u.startedAt != untimed {
			u.stats.Nanos += now - u.startedAt
		}
	}
	if t.head > len(t.pending)/2 {
		t.pending, t.head = t.pending[:copy(t.pending, t.pending[t.head:])], 0
	}
	if len(t.pending) == 0 && cap(t.pending) > maxIdleQueueCapacity {
		t.pending = nil
	}
}
