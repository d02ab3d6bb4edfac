package redisserver

import "slices"

// progress records when the calls of a connection were executed. A call may have waited for earlier
// ones, so they restart its time limit. Later ones do not, or a busy connection would defer the
// timeout of a failing call, and with it all replies, without end.
type progress struct {
	marks    []mark // ascending in both fields
	readerAt int64  // when a call last waited for the client to read
}

type mark struct {
	seq int32
	at  int64
}

// earlier returns the number of marks below a sequence number.
func (p *progress) earlier(seq int32) int {
	n, _ := slices.BinarySearchFunc(p.marks, seq, func(m mark, seq int32) int { return int(m.seq - seq) })
	return n
}

// executed records a call. oldest is the lowest sequence number that is still in use.
func (p *progress) executed(seq, oldest int32, now int64) {
	p.marks = append(p.marks[:p.earlier(seq)], mark{seq, now})
	if n := p.earlier(oldest); n > 1 {
		p.marks = slices.Delete(p.marks, 0, n-1)
	}
}

// before returns when the time limit of a call was last restarted.
func (p *progress) before(seq int32) int64 {
	if n := p.earlier(seq); n > 0 {
		return max(p.marks[n-1].at, p.readerAt)
	}
	return p.readerAt
}
