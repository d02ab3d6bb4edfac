package redisserver

import (
	"fmt"
	"slices"
	"strconv"

	"pegasus/engine/redis"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/membudget"
)

// Replies that many commands share.
var (
	okReply     = []byte("+OK\r\n")
	queuedReply = []byte("+QUEUED\r\n")
)

// replyQueue sends the replies of a connection in command order, however they arrive. Replies are
// numbered from 0, apart from those that are sent at once.
type replyQueue struct {
	host    Host
	tally   *tally
	pending []answer // the unsent replies, starting at next
	next    int
	first   uint64 // number of pending[next]
	early   []byte // buffer for the texts of pending replies
	bulk    []byte // buffer for encoding such a reply

	// These describe the command that is being started.
	effect          effect
	mutes, delivers bool

	pipeline pipeline
	cut      bool // the connection closes in place of the reply cutAt
	cutAt    uint64
}

// answer is a pending reply.
type answer struct {
	text  []byte
	large map[int][]byte // by part, the large strings whose header is in text or parts
	left  int            // calls still outstanding
	write bool
	steps bool // see stepwiseEffect
	split redis.Split
	parts [][]byte
	bytes int // of text and parts, as reported to Host.Queued

	muted    bool // see replyMode
	delivers bool // see cache.delays
	crossed  bool // see awaitsOwnInvalidations

	failed    bool // a part is an error
	streaming bool // its beginning has been sent
	streamed  int  // parts that have been sent
}

func (q *replyQueue) size() int  { return len(q.pending) - q.next }
func (q *replyQueue) idle() bool { return q.size() == 0 }

// drops reports whether a reply will not be sent, because the connection closes before it.
func (q *replyQueue) drops(number uint64) bool { return q.cut && number >= q.cutAt }

// exhausted reports whether no pending reply is left to send.
func (q *replyQueue) exhausted() bool { return q.idle() || q.drops(q.first) }

func (q *replyQueue) at(number uint64) *answer { return &q.pending[q.next+int(number-q.first)] }

// add queues a reply that cannot be sent yet, and returns its number.
func (q *replyQueue) add(a answer) uint64 {
	if q.effect != noEffect && a.left > 0 {
		a.write, a.steps, q.effect = true, q.effect == stepwiseEffect, noEffect
		q.pipeline.writes++
	}
	if a.left > 0 {
		a.muted, a.delivers = q.mutes, q.delivers && !q.mutes
	}
	q.pending = append(q.pending, a)
	return q.first + uint64(q.size()) - 1
}

// reserve is add for a reply that fill completes with one call.
func (q *replyQueue) reserve() uint64 { return q.add(answer{left: 1}) }

// buffer returns the buffer to which a reply is appended for addReady.
func (q *replyQueue) buffer() []byte {
	if q.idle() && !q.mutes {
		return q.host.Out()
	}
	return nil
}

// addReady sends or queues a complete reply.
func (q *replyQueue) addReady(buffer []byte) {
	if q.idle() {
		q.host.SetOut(buffer)
	} else {
		q.count(q.at(q.add(answer{text: buffer})), len(buffer))
	}
}

// fill takes the reply to a part of a command.
func (q *replyQueue) fill(number uint64, part int, text []byte, v3 bool) {
	if q.drops(number) {
		return
	}
	a := q.at(number)
	if closes(text, a.steps) {
		q.cut, q.cutAt, q.pipeline.executed = true, number, true
		return
	}
	if a.muted {
		if a.left--; a.write && a.left == 0 {
			q.pipeline.answered(text)
		}
		q.tally.sent(number, text)
		return
	}
	if a.split != redis.Whole {
		q.fillPart(a, part, text, v3)
		if a.write && a.left == 0 {
			q.pipeline.answered(a.text)
		}
		return
	}
	if a.write {
		q.pipeline.answered(text)
	}
	a.left = 0
	if number == q.first && string(text) != timedOut { // it is sent without a copy
		q.sendPart(a, 0, text)
		return
	}
	a.text = q.keep(text)
	q.count(a, len(text))
}

// A list of parts is sent as the parts arrive, once it holds streamBytes or lacks memory. It can
// then no longer fail as a whole, so errors become its elements.
const streamBytes = 1 << 20

func (q *replyQueue) fillPart(a *answer, part int, text []byte, v3 bool) {
	switch list := a.split == redis.List; {
	case text[0] == '-':
		a.failed = true
	case list && a.failed && !a.streaming:
		text = okReply // the reply is the error, so no value is kept
	}
	a.parts[part] = q.keep(text)
	a.left--
	q.count(a, len(text))
	if a.split == redis.List && a == &q.pending[q.next] && !a.streaming && !a.failed && a.left > 0 &&
		a.bytes > membudget.Guaranteed && (a.bytes > streamBytes || !q.host.MayKeep(0, false)) {
		w := resp.Writer{B: q.host.Out()}
		w.Array(len(a.parts))
		q.host.SetOut(w.B)
		a.streaming = true
	}
	switch {
	case a.streaming:
		for ; a.streamed < len(a.parts) && a.parts[a.streamed] != nil; a.streamed++ {
			q.count(a, -len(a.parts[a.streamed]))
			q.sendPart(a, a.streamed, a.parts[a.streamed])
			a.parts[a.streamed] = nil
		}
	case a.left > 0:
	case a.split == redis.List && !a.failed && a.bytes > streamBytes: // flush sends the parts
		w := resp.Writer{}
		w.Array(len(a.parts))
		a.text = w.B
	default:
		a.text, a.parts, a.large = merge(a, v3), nil, nil
	}
}

// count records that an answer holds more or fewer bytes.
func (q *replyQueue) count(a *answer, bytes int) {
	if bytes != 0 {
		a.bytes += bytes
		q.host.Queued(bytes)
	}
}

// out returns the output buffer for some more bytes. Large output doubles, since append would copy
// it many times.
func (q *replyQueue) out(bytes int) []byte {
	out := q.host.Out()
	if len(out) > streamBytes && cap(out)-len(out) < bytes {
		return slices.Grow(out, max(bytes, len(out)))
	}
	return out
}

func (q *replyQueue) send(text []byte) {
	q.tally.sent(q.first, text)
	q.write(text)
}

// write appends bytes to the output. Large ones are not copied, if the host can avoid that.
func (q *replyQueue) write(b []byte) {
	if largebuf.Is(b) {
		if h, ok := q.host.(interface{ Attach([]byte) }); ok {
			h.Attach(b)
			return
		}
	}
	q.host.SetOut(append(q.out(len(b)), b...))
}

// sendPart sends the text of a part, and the large string that it announces, if any.
func (q *replyQueue) sendPart(a *answer, part int, text []byte) {
	q.send(text)
	if value := a.large[part]; value != nil {
		delete(a.large, part)
		q.count(a, -len(value))
		q.write(value)
		q.write([]byte("\r\n"))
	}
}

// bulkFraming is more than the bytes around the value of a string.
const bulkFraming = 32

// encodeString returns the text with which fill gets a string. It is empty if the reply is next,
// because the string is then written straight to the client. Of a large string it is the header.
func (q *replyQueue) encodeString(number uint64, part int, value []byte) []byte {
	switch a := q.at(number); {
	case largebuf.Is(value):
		if !a.muted && !a.failed || a.streaming {
			if a.large == nil {
				a.large = map[int][]byte{}
			}
			a.large[part] = value
			q.count(a, len(value))
		}
		return fmt.Appendf(nil, "$%d\r\n", len(value))
	case number == q.first && a.split == redis.Whole && !a.muted:
		q.host.SetOut(resp.AppendBulk(q.out(len(value)+bulkFraming), value))
		return nil
	}
	encoded := resp.AppendBulk(q.bulk[:0], value)
	if cap(encoded) <= earlyBytes {
		q.bulk = encoded
	}
	return encoded
}

// flush sends the replies that are ready, in order. It reports whether the next one is a timeout
// that waits for the rest of its pipeline.
func (q *replyQueue) flush() (undecided bool) {
	for !q.idle() && q.pending[q.next].left == 0 {
		a := &q.pending[q.next]
		if string(a.text) == timedOut {
			reply := q.pipeline.timeoutReply()
			if undecided = reply == ""; undecided {
				break
			}
			a.text = []byte(reply)
		}
		if a.split == redis.Whole {
			q.sendPart(a, 0, a.text)
		} else {
			q.send(a.text)
			if !a.streaming && !a.muted {
				for i, text := range a.parts {
					q.sendPart(a, i, text)
				}
			}
		}
		q.count(a, -a.bytes)
		*a = answer{}
		q.next++
		q.first++
	}
	switch {
	case q.idle():
		q.pending, q.next, q.early = q.pending[:0], 0, q.early[:0]
		if cap(q.pending) > keptAnswers {
			q.pending = nil
		}
	case q.next > 1024 && q.next > len(q.pending)/2:
		n := copy(q.pending, q.pending[q.next:])
		clear(q.pending[n:])
		q.pending, q.next = q.pending[:n], 0
	}
	return undecided
}

// keptAnswers is the longest queue whose buffer an idle connection keeps.
const keptAnswers = 4096

// earlyBytes is the size of the buffer for replies that arrive before their turn.
const earlyBytes = 4 << 10

// keep returns a copy of a reply that is valid while any reply is pending.
func (q *replyQueue) keep(text []byte) []byte {
	if len(text) > earlyBytes/4 {
		return largebuf.Keep(text)
	}
	if len(text) > cap(q.early)-len(q.early) {
		q.early = make([]byte, 0, earlyBytes)
	}
	q.early = append(q.early, text...)
	return slices.Clip(q.early[len(q.early)-len(text):])
}

// merge combines the replies to the parts of a command.
func merge(a *answer, v3 bool) []byte {
	w := resp.Writer{V3: v3}
	sum := int64(0)
	for _, p := range a.parts {
		if p[0] == '-' {
			return mergeErrors(a)
		}
		if a.split == redis.Sum {
			n, _ := strconv.ParseInt(string(p[1:len(p)-2]), 10, 64)
			sum += n
		}
	}
	switch a.split {
	case redis.Sum:
		w.Int(sum)
	case redis.All:
		w.Status("OK")
	default:
		w.B = make([]byte, 0, a.bytes+bulkFraming)
		w.Array(len(a.parts))
		for _, p := range a.parts {
			w.B = append(w.B, p...)
		}
	}
	return w.B
}

// tryAgain promises that a command has had no effect, and clients repeat it.
const tryAgain = "-TRYAGAIN the server of the key has changed meanwhile\r\n"

// unknownOutcome ends a write that was sent and may have been executed; see closes.
const unknownOutcome = "-ERR ERR_TIMEOUT the outcome is unknown: the write may or may not have been executed\r\n"

// mergeErrors picks the error of a command of which some part has failed. It must not hide that
// another part has had an effect.
func mergeErrors(a *answer) []byte {
	var failure []byte
	executed := false
	for _, p := range a.parts {
		switch {
		case p[0] != '-':
			executed = true
		case failure == nil, string(failure) == tryAgain:
			failure = p
		}
	}
	const partly = "-ERR the command was executed for some of its keys only: "
	switch {
	case !a.write || !executed:
		return failure
	case string(failure) == overloaded:
		return []byte(partly + "the server of another key is overloaded\r\n")
	case string(failure) == tryAgain, string(failure) == timedOut:
		return []byte(partly + "the server of another key has changed meanwhile\r\n")
	}
	return append([]byte(partly+"another key got "), failure[1:]...)
}

// errorText returns the reply for an RPC error: its name, as the Apache Pegasus Redis proxy sends
// it, or the Redis error code if there is one.
func errorText(code proto.ErrCode) []byte {
	w := resp.Writer{}
	switch code {
	case proto.ErrACLDeny:
		w.Error("NOPERM this user has no permissions to run the command on this table")
	case proto.ErrUnauthenticated:
		w.Error("NOAUTH Authentication required.")
	case proto.ErrBusy:
		w.Error("ERR ERR_BUSY the server is overloaded or the table is throttled")
	case proto.ErrInvalidData:
		w.Error(tooLarge)
	case proto.ErrHandlerNotFound:
		w.Error("ERR ERR_HANDLER_NOT_FOUND the server with this key is of an earlier release")
	default:
		w.Error("ERR " + code.String())
	}
	return w.B
}
