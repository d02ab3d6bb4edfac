// Package changefeed answers CHANGES, with which clients read committed mutations from the log. All
// members retain the log for a reader that resumes later; see duplicate.Position.
//
// It does not know stores, or how the log is replicated.
package changefeed

import (
	"errors"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/request/session"
)

const (
	// answerBytes is the approximate size of one answer.
	answerBytes = 1 << 20
	// pageBytes is the size of the parts of a large mutation. Each of them reads all of it.
	pageBytes = 32 << 20
	// pollPause is how often a waiting reader is polled.
	pollPause = 10 * time.Millisecond
	// maxWait bounds how long a request may wait for changes.
	maxWait = 10 * time.Second
	// blockedWait replaces the wait while writes are blocked, because clients then wait for a
	// reader to reach the end of the log.
	blockedWait = 50 * time.Millisecond
	// intentWait is how long a request for the position may wait for transactions.
	intentWait = time.Second
)

// Loop is the event loop of a Feed.
type Loop interface {
	Now() int64
	After(d time.Duration, fn func())
}

// Feed answers the requests for the partitions of one loop.
type Feed struct {
	Loop    Loop
	Log     duplicate.Log
	Replies *session.Replies
	// Lane runs a job off the loop, and then the returned function on it.
	Lane func(job func() (done func()))
}

// Primary is the replica that a request is for.
type Primary interface {
	GPID() proto.GPID
	Identity() duplicate.Identity
	// Writable reports whether it is the primary, and Leased whether it may also answer reads.
	Writable() bool
	Leased() bool
	Committed() proto.Decree
	// Visible is the newest decree that reads see. It is behind while the store stalls.
	Visible() proto.Decree
	Partitions() int32
	// SplitAt is the last decree that it shares with the other half of a split, or 0.
	SplitAt() proto.Decree
	// LogComplete reports whether the committed log has every write that was admitted so far.
	LogComplete() bool
	// IntentsResolved reports whether the log has the effects of all transactions that were decided
	// at least some time ago.
	IntentsResolved(age time.Duration) bool
	// Block returns the block on the table's clients.
	Block() proto.ClientBlock
	// RetainLog has all members retain the log after the decree that a reader has got.
	RetainLog(reader int64, got, committed proto.Decree)
}

// call is a CHANGES that waits for its answer.
type call struct {
	session.Call
	proto.ChangesRequest
	feed    *Feed
	primary Primary
	began   int64 // loop time
	until   int64 // loop time at which it gets an empty answer
}

// Serve answers a CHANGES.
func (f *Feed) Serve(p Primary, d session.Dest, req *proto.Request) {
	c := &call{Call: session.Call{Dest: d, To: req.ReplyTo()}, feed: f, primary: p}
	if err := proto.UnmarshalArgs(req.Args, &c.ChangesRequest); err != nil || c.Next < 0 {
		f.Replies.Fail(&c.Call, proto.ErrInvalidParameters)
		return
	}
	if c.AskBlock {
		c.answerBlock()
		return
	}
	c.began = f.Loop.Now()
	c.until = c.began + int64(min(time.Duration(c.WaitMS)*time.Millisecond, maxWait))
	c.look()
}

// answerBlock needs the lease, like a read: later primaries then know the block too.
func (c *call) answerBlock() {
	switch p := c.primary; {
	case !p.Writable() || !p.Leased():
		c.feed.Replies.Fail(&c.Call, proto.ErrInvalidState)
	case (c.Follow-1)%max(p.Partitions(), 1) != p.GPID().Part:
		c.feed.Replies.Fail(&c.Call, proto.ErrParentPartitionMisused)
	default:
		block := p.Block()
		c.answer(&proto.ChangesResponse{Changes: []proto.RecordChange{}, Block: &block})
	}
}

// look answers the request if there are changes or its deadline has passed.
func (c *call) look() {
	p, f := c.primary, c.feed
	if !p.Writable() {
		f.Replies.Fail(&c.Call, proto.ErrInvalidState)
		return
	}
	if self := p.Identity(); self.Cluster.Conflicts(c.Cluster) || self.Table.Conflicts(c.Table) {
		c.answer(&proto.ChangesResponse{Err: proto.ErrObjectNotFound})
		return
	}
	committed, now := p.Committed(), f.Loop.Now()
	g, partitions, splitAt := p.GPID(), p.Partitions(), p.SplitAt()
	if c.Partitions != partitions || c.Follow != 0 && c.Follow != g.Part+1 {
		resp := proto.ChangesResponse{Next: c.Next, Changes: []proto.RecordChange{}, Partitions: partitions, SplitAt: splitAt}
		switch {
		case c.Follow != g.Part+1 || c.Partitions > partitions:
			f.Replies.Fail(&c.Call, proto.ErrParentPartitionMisused) // the client retries after refreshing its configuration
			return
		case 2*c.Partitions != partitions || splitAt == 0:
			resp.Err = proto.ErrParentPartitionMisused // it was split more than once
			c.answer(&resp)
			return
		case c.Next == 0 || c.Next > splitAt:
			c.answer(&resp)
			return
		}
		committed = splitAt
	}
	// A reader that also scans must not find older records there than the feed has passed.
	visible := min(committed, p.Visible())
	first, position := f.Log.First(g), c.Next == 0
	switch {
	case c.Next > committed+1 && !p.Leased():
		c.wait(now) // a new primary has yet to commit what the reader got from its predecessor
		return
	case position && !c.hasEarlierTransactions(now):
		c.until = max(c.until, c.began+int64(intentWait))
		c.wait(now)
		return
	case position:
		c.Next = visible + 1
		if c.WaitMS == 0 {
			c.until = now
		}
	case c.Next > committed+1:
		c.Next = committed + 1
	case c.Next <= committed && (first == 0 || first > c.Next):
		c.answer(&proto.ChangesResponse{Err: proto.ErrObjectNotFound, Next: committed + 1})
		return
	}
	if c.Reader != 0 {
		p.RetainLog(c.Reader, c.Next-1, committed)
	}
	switch {
	case c.Next <= visible:
		c.read(visible)
	case c.Next <= committed && !position:
		c.wait(now)
	case now >= c.until && (position || p.LogComplete() && c.hasEarlierTransactions(now)),
		p.Block().Lease != 0 && now >= c.began+int64(blockedWait) && p.LogComplete() && c.hasEarlierTransactions(now):
		c.answer(&proto.ChangesResponse{Next: c.Next, Changes: []proto.RecordChange{}})
	default:
		c.wait(now)
	}
}

// hasEarlierTransactions reports whether the log has every transaction that was acknowledged before
// the request. While writes are blocked, it must have all that can still be.
func (c *call) hasEarlierTransactions(now int64) bool {
	if c.primary.Block().Lease != 0 {
		return c.primary.IntentsResolved(0)
	}
	return c.primary.IntentsResolved(time.Duration(now - c.began))
}

// wait polls again. At the deadline it refuses the request, so that the client retries: an empty
// answer would report the end of the log.
func (c *call) wait(now int64) {
	f := c.feed
	if now < c.until {
		f.Loop.After(pollPause, c.look)
	} else {
		f.Replies.Fail(&c.Call, proto.ErrInvalidState)
	}
}

// answer sends a response with the identity of the table.
func (c *call) answer(resp *proto.ChangesResponse) {
	self := c.primary.Identity()
	resp.Cluster, resp.Table = self.Cluster, self.Table
	c.feed.Replies.Answer(&c.Call, resp)
}

// read reads the log in a lane.
func (c *call) read(committed proto.Decree) {
	f := c.feed
	reader := f.Log.ReadSeveral([]mutlog.Wanted{{GPID: c.primary.GPID(), Range: mutlog.Range{First: c.Next, Last: committed}}})
	resp := &proto.ChangesResponse{Next: c.Next, Changes: []proto.RecordChange{}}
	var page duplicate.Page
	if c.Pages {
		page = duplicate.Page{Skip: c.Skip, Bytes: pageBytes}
	}
	f.Lane(func() func() {
		err := duplicate.ReadChanges(reader, answerBytes, page, resp)
		return func() {
			missed := len(reader.Missed()) > 0
			if errors.Is(err, engine.ErrIngestion) {
				missed, err = true, nil
			}
			_ = reader.Close() // read errors have been handled
			switch {
			case missed && len(resp.Changes) == 0:
				resp.Err = proto.ErrObjectNotFound
			case err != nil:
				f.Replies.Fail(&c.Call, proto.ErrFileOperationFailed)
				return
			case resp.Next == c.Next && resp.Skip == 0: // the log returns only durable entries
				c.wait(f.Loop.Now())
				return
			}
			c.answer(resp)
		}
	})
}
