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

// replyQueue sends the replies of a connection in command order, whatever their order of arrival.
// Entries are numbered consecutively from 0, so an entry has been sent if its number is below
// headNumber. A reply that is complete while the queue is empty is sent at once, without an entry.
type replyQueue struct {
	host  Host
	stats *statsRecorder
	// pending[head:] holds the unsent replies. headNumber is the number of pending[head], or of the
	// next entry if there is none. add and flush move the entries, which invalidates pointers.
	pending    []pendingReply
	head       int
	headNumber uint64
	// textBuffer stores the short texts of pending replies, and is reused once the queue is empty.
	textBuffer []byte
	bulkBuffer []byte // encodeString uses it as scratch space.

	// serve sets these three fields while it starts a command, and add copies them to its entry.
	currentEffect                        effect
	currentIsMuted, currentMayDeliverJob bool

	pipeline pipeline
	// isTruncated is set when the reply with the number truncatedAt has an unknown outcome. The
	// connection closes in its place, and no later reply is sent.
	isTruncated bool
	truncatedAt uint64
}

// pendingReply is an entry of a replyQueue: a reply, or a Pub/Sub message behind one. It is
// complete when missingParts is 0.
type pendingReply struct {
	// text is the encoded reply, or only its header if parts or a large value follow. It is empty
	// if the reply is muted or went straight to the output.
	text []byte
	// largeValues holds, by part, the uncopied large strings whose headers are in text or parts.
	largeValues  map[int][]byte
	missingParts int
	// isWrite is true if the command counts in pipeline.pendingWrites until the entry is complete.
	isWrite bool
	// isStepwise is true for a write of several requests, whose outcome is unknown after a timeout.
	isStepwise bool
	// split says how the replies in parts are merged. With redis.Whole, parts is nil.
	split redis.Split
	parts [][]byte
	// bytes is the memory that the entry has reported to Host.Queued.
	bytes int

	// isMuted is true if CLIENT REPLY drops the reply. The entry still orders later commands.
	isMuted bool
	// mayDeliverJob and isCrossTagWrite may delay the reply to a tracking client until its
	// invalidations have arrived. delayForInvalidations clears both, so that it waits only once.
	mayDeliverJob   bool
	isCrossTagWrite bool

	hasFailedPart bool
	// isStreaming is set when the array header has been sent before all parts have arrived, which
	// happens only at the head of the queue. streamedParts counts the parts sent since.
	isStreaming   bool
	streamedParts int
}

func (q *replyQueue) size() int     { return len(q.pending) - q.head }
func (q *replyQueue) isEmpty() bool { return q.size() == 0 }

// nextNumber returns the number of the next entry.
func (q *replyQueue) nextNumber() uint64 { return q.headNumber + uint64(q.size()) }

// firstIncomplete returns the number of the first reply that has not arrived.
func (q *replyQueue) firstIncomplete() uint64 {
	number := q.headNumber
	for number < q.nextNumber() && q.at(number).missingParts == 0 {
		number++
	}
	return number
}

// willDrop reports whether a reply will not be sent, because the connection closes before it.
func (q *replyQueue) willDrop(number uint64) bool { return q.isTruncated && number >= q.truncatedAt }

// isDrained reports whether no pending reply is left to send.
func (q *replyQueue) isDrained() bool { return q.isEmpty() || q.willDrop(q.headNumber) }

func (q *replyQueue) at(number uint64) *pendingReply {
	return &q.pending[q.head+int(number-q.headNumber)]
}

// add queues a reply that cannot be sent yet, and returns its number.
func (q *replyQueue) add(a pendingReply) uint64 {
	if q.currentEffect != noEffect && a.missingParts > 0 {
		a.isWrite, a.isStepwise, q.currentEffect = true, q.currentEffect == stepwiseEffect, noEffect
		q.pipeline.pendingWrites++
	}
	if a.missingParts > 0 {
		a.isMuted, a.mayDeliverJob = q.currentIsMuted, q.currentMayDeliverJob && !q.currentIsMuted
	}
	q.pending = append(q.pending, a)
	return q.headNumber + uint64(q.size()) - 1
}

// reserve adds an entry with one part, which fill completes, and returns its number.
func (q *replyQueue) reserve() uint64 { return q.add(pendingReply{missingParts: 1}) }

// buffer returns the buffer to which a reply is appended for addReady.
func (q *replyQueue) buffer() []byte {
	if q.isEmpty() && !q.currentIsMuted {
		return q.host.Out()
	}
	return nil
}

// addReady sends or queues a complete reply.
func (q *replyQueue) addReady(buffer []byte) {
	if q.isEmpty() {
		q.host.SetOut(buffer)
	} else {
		q.countBytes(q.at(q.add(pendingReply{text: buffer})), len(buffer))
	}
}

// fill stores the reply to a part of a command.
func (q *replyQueue) fill(number uint64, part int, text []byte, v3 bool) {
	if q.willDrop(number) {
		return
	}
	a := q.at(number)
	if hasUnknownOutcome(text, a.isStepwise) {
		q.isTruncated, q.truncatedAt, q.pipeline.hasExecutedWrite = true, number, true
		return
	}
	if a.isMuted {
		a.missingParts--
		if a.isWrite && a.missingParts == 0 {
			q.pipeline.recordWriteReply(text)
		} else if a.isWrite { // the parts are not merged, so each one counts
			q.pipeline.recordExecution(text)
		}
		q.stats.countReply(number, text)
		return
	}
	if a.split != redis.Whole {
		q.fillPart(a, part, text, v3)
		if a.isWrite && a.missingParts == 0 {
			q.pipeline.recordWriteReply(a.text)
		}
		return
	}
	if a.isWrite {
		q.pipeline.recordWriteReply(text)
	}
	a.missingParts = 0
	if number == q.headNumber && string(text) != timedOutReply { // it is sent without a copy
		q.sendPart(a, 0, text)
		return
	}
	a.text = q.copyText(text)
	q.countBytes(a, len(text))
}

// A list of parts is sent as the parts arrive, once it holds streamingThreshold or lacks memory. It
// can then no longer fail as a whole, so errors become its elements.
const streamingThreshold = 1 << 20

func (q *replyQueue) fillPart(a *pendingReply, part int, text []byte, v3 bool) {
	switch list := a.split == redis.List; {
	case text[0] == '-':
		a.hasFailedPart = true
	case list && a.hasFailedPart && !a.isStreaming:
		text = okReply // the reply is the error, so no value is kept
	}
	a.parts[part] = q.copyText(text)
	a.missingParts--
	q.countBytes(a, len(text))
	if a.split == redis.List && a == &q.pending[q.head] && !a.isStreaming && !a.hasFailedPart && a.missingParts > 0 &&
		a.bytes > membudget.Guaranteed && (a.bytes > streamingThreshold || !q.host.MayKeep(0, false)) {
		w := resp.Writer{B: q.host.Out()}
		w.Array(len(a.parts))
		q.host.SetOut(w.B)
		a.isStreaming = true
	}
	switch {
	case a.isStreaming:
		for ; a.streamedParts < len(a.parts) && a.parts[a.streamedParts] != nil; a.streamedParts++ {
			q.countBytes(a, -len(a.parts[a.streamedParts]))
			q.sendPart(a, a.streamedParts, a.parts[a.streamedParts])
			a.parts[a.streamedParts] = nil
		}
	case a.missingParts > 0:
	case a.split == redis.List && !a.hasFailedPart && a.bytes > streamingThreshold: // flush sends the parts
		w := resp.Writer{}
		w.Array(len(a.parts))
		a.text = w.B
	default:
		a.text, a.parts, a.largeValues = mergeParts(a, v3), nil, nil
	}
}

// countBytes records that an entry holds more or fewer bytes.
func (q *replyQueue) countBytes(a *pendingReply, bytes int) {
	if bytes != 0 {
		a.bytes += bytes
		q.host.Queued(bytes)
	}
}

// outputWithRoom returns the output buffer for some more bytes. Large output doubles, since append
// would copy it many times.
func (q *replyQueue) outputWithRoom(bytes int) []byte {
	out := q.host.Out()
	if len(out) > streamingThreshold && cap(out)-len(out) < bytes {
		return slices.Grow(out, max(bytes, len(out)))
	}
	return out
}

func (q *replyQueue) send(text []byte) {
	q.stats.countReply(q.headNumber, text)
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
	q.host.SetOut(append(q.outputWithRoom(len(b)), b...))
}

// sendPart sends the text of a part, and the large string that it announces, if any.
func (q *replyQueue) sendPart(a *pendingReply, part int, text []byte) {
	q.send(text)
	if value := a.largeValues[part]; value != nil {
		delete(a.largeValues, part)
		q.countBytes(a, -len(value))
		q.write(value)
		q.write([]byte("\r\n"))
	}
}

// bulkFraming is an upper bound on the RESP framing of a string, in bytes.
const bulkFraming = 32

// encodeString encodes a string value for fill. If the reply is next, it writes the string straight
// to the output and returns nil. For a large string it returns only the header.
func (q *replyQueue) encodeString(number uint64, part int, value []byte) []byte {
	switch a := q.at(number); {
	case largebuf.Is(value):
		if !a.isMuted && !a.hasFailedPart || a.isStreaming {
			if a.largeValues == nil {
				a.largeValues = map[int][]byte{}
			}
			a.largeValues[part] = value
			q.countBytes(a, len(value))
		}
		return fmt.Appendf(nil, "$%d\r\n", len(value))
	case number == q.headNumber && a.split == redis.Whole && !a.isMuted:
		q.host.SetOut(resp.AppendBulk(q.outputWithRoom(len(value)+bulkFraming), value))
		return nil
	}
	encoded := resp.AppendBulk(q.bulkBuffer[:0], value)
	if cap(encoded) <= textBufferBytes {
		q.bulkBuffer = encoded
	}
	return encoded
}

// flush sends the replies that are ready, in order. It reports whether the next one is a timeout
// that waits for the rest of its pipeline.
func (q *replyQueue) flush() (deferred bool) {
	for !q.isEmpty() && q.pending[q.head].missingParts == 0 {
		a := &q.pending[q.head]
		if string(a.text) == timedOutReply {
			reply := q.pipeline.replyForTimeout()
			if deferred = reply == ""; deferred {
				break
			}
			a.text = []byte(reply)
		}
		if a.split == redis.Whole {
			q.sendPart(a, 0, a.text)
		} else {
			q.send(a.text)
			if !a.isStreaming && !a.isMuted {
				for i, text := range a.parts {
					q.sendPart(a, i, text)
				}
			}
		}
		q.countBytes(a, -a.bytes)
		*a = pendingReply{}
		q.head++
		q.headNumber++
	}
	switch {
	case q.isEmpty():
		q.pending, q.head, q.textBuffer = q.pending[:0], 0, q.textBuffer[:0]
		if cap(q.pending) > maxIdleQueueCapacity {
			q.pending = nil
		}
	case q.head > 1024 && q.head > len(q.pending)/2:
		n := copy(q.pending, q.pending[q.head:])
		clear(q.pending[n:])
		q.pending, q.head = q.pending[:n], 0
	}
	return deferred
}

// maxIdleQueueCapacity is the longest queue whose buffer an idle connection keeps.
const maxIdleQueueCapacity = 4096

// textBufferBytes is the size of the buffer for replies that arrive before earlier ones.
const textBufferBytes = 4 << 10

// copyText returns a copy of a reply that is valid while any reply is pending.
func (q *replyQueue) copyText(text []byte) []byte {
	if len(text) > textBufferBytes/4 {
		return largebuf.Keep(text)
	}
	if len(text) > cap(q.textBuffer)-len(q.textBuffer) {
		q.textBuffer = make([]byte, 0, textBufferBytes)
	}
	q.textBuffer = append(q.textBuffer, text...)
	return slices.Clip(q.textBuffer[len(q.textBuffer)-len(text):])
}

// mergeParts combines the replies to the parts of a command.
func mergeParts(a *pendingReply, v3 bool) []byte {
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

// tryAgainReply promises that a command has had no effect, and clients repeat it.
const tryAgainReply = "-TRYAGAIN the server of the key has changed meanwhile\r\n"

// unknownOutcomeReply ends a write that was sent and may have been executed. The client never sees
// it, because the connection closes in its place.
const unknownOutcomeReply = "-ERR ERR_TIMEOUT the outcome is unknown: the write may or may not have been executed\r\n"

// mergeErrors picks the error of a command of which some part has failed. It must not hide that
// another part has had an effect.
func mergeErrors(a *pendingReply) []byte {
	var failure []byte
	executed := false
	for _, p := range a.parts {
		switch {
		case p[0] != '-':
			executed = true
		case failure == nil, string(failure) == tryAgainReply:
			failure = p
		}
	}
	if !a.isWrite || !executed {
		return failure
	}
	return partialFailureReply(failure)
}

// partialFailureReply is the reply to a write that was executed for one key and failed for another.
func partialFailureReply(failure []byte) []byte {
	const partly = "-ERR the command was executed for some of its keys only: "
	switch {
	case string(failure) == overloadedReply:
		return []byte(partly + "the server of another key is overloaded\r\n")
	case string(failure) == tryAgainReply, string(failure) == timedOutReply:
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
		w.Error(commandTooLarge)
	case proto.ErrHandlerNotFound:
		w.Error("ERR ERR_HANDLER_NOT_FOUND the server with this key is of an earlier release")
	default:
		w.Error("ERR " + code.String())
	}
	return w.B
}
