package redisserver

import "slices"

// progress records when the calls of a connection were executed. A call may have waited for earlier
// ones, so they restart its time limit. Later ones do not, or a busy connection would defer the
// timeout of a failing call, and with it all replies, without end.
type progress struct {
	marks           []progressMark // ascending in both fields
	slowReaderAt    int64          // when a call last waited for the client to read
	replyProgressAt int64          // when more of a large reply last arrived
}

type progressMark struct {
	seq int32
	at  int64
}

// minMarks is how many marks are added at least before the obsolete ones are removed again.
const minMarks = 16

// marksBefore returns the number of marks below a sequence number.
func (p *progress) marksBefore(seq int32) int {
	if n := len(p.marks); n == 0 || p.marks[n-1].seq-seq < 0 { // true of every new call
		return n
	}
	n, _ := slices.BinarySearchFunc(p.marks, seq, func(m progressMark, seq int32) int { return int(m.seq - seq) })
	return n
}

// recordExecution records a call. oldest is the lowest sequence number that is still in use.
func (p *progress) recordExecution(seq, oldest int32, now int64) {
	n := len(p.marks)
	for n > 0 && p.marks[n-1].seq-seq >= 0 {
		n--
	}
	if p.marks = p.marks[:n]; n == cap(p.marks) {
		p.marks = slices.Delete(p.marks, 0, max(p.marksBefore(oldest)-1, 0))
		p.marks = slices.Grow(p.marks, max(len(p.marks), minMarks))
	}
	p.marks = append(p.marks, progressMark{seq, now})
}

// restartedAt returns when the time limit of a call was last restarted.
func (p *progress) restartedAt(seq int32) int64 {
	if n := p.marksBefore(seq); n > 0 {
		return max(p.marks[n-1].at, p.slowReaderAt)
	}
	return p.slowReaderAt
}

// ReplyProgress restarts the time limits of the calls in flight, since any of them may be behind
// the large reply that is arriving. A refused call keeps its limit.
func (c *Conn) ReplyProgress() { c.calls.progress.replyProgressAt = c.host.Now() }
