package shard

import (
	"errors"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/duplicate"
	"pegasus/shard/internal/session"
)

// The change feed: clients read committed mutations from the log. All members retain the log for a
// reader that resumes later; see duplicate.Position.

const (
	// changesBytes is the approximate size of one answer.
	changesBytes = 1 << 20
	// changesPause is how often a waiting reader is polled.
	changesPause = 10 * time.Millisecond
	// maxChangesWait bounds how long a request may wait for changes.
	maxChangesWait = 10 * time.Second
)

// changesCall is a CHANGES that waits for its answer.
type changesCall struct {
	session.Call
	proto.ChangesRequest
	p     *partition
	until int64 // loop time at which it gets an empty answer
}

// changes answers a CHANGES.
func (p *partition) changes(d session.Dest, req *proto.Request) {
	c := &changesCall{Call: session.Call{Dest: d, To: req.ReplyTo()}, p: p}
	if err := proto.UnmarshalArgs(req.Args, &c.ChangesRequest); err != nil || c.Next < 0 {
		p.shard.replies.Fail(&c.Call, proto.ErrInvalidParameters)
		return
	}
	wait := min(time.Duration(c.WaitMS)*time.Millisecond, maxChangesWait)
	c.until = p.shard.loop.Now() + int64(wait)
	c.look()
}

// look answers the request if there are changes or its deadline has passed.
func (c *changesCall) look() {
	p, sh := c.p, c.p.shard
	if !p.mayWrite() {
		sh.replies.Fail(&c.Call, proto.ErrInvalidState)
		return
	}
	if self := p.shared.identity(); self.Cluster.Conflicts(c.Cluster) || self.Table.Conflicts(c.Table) {
		c.answer(&proto.ChangesResponse{Err: proto.ErrObjectNotFound})
		return
	}
	committed, now := p.replica.Committed(), sh.loop.Now()
	if c.Partitions != p.partitions() || c.Follow != 0 && c.Follow != p.gpid.Part+1 {
		resp := proto.ChangesResponse{Next: c.Next, Changes: []proto.RecordChange{}, Partitions: p.partitions(), SplitAt: p.splitAt}
		switch {
		case c.Follow != p.gpid.Part+1 || c.Partitions > p.partitions():
			sh.replies.Fail(&c.Call, proto.ErrParentPartitionMisused) // the client retries after refreshing its configuration
			return
		case 2*c.Partitions != p.partitions() || p.splitAt == 0:
			resp.Err = proto.ErrParentPartitionMisused // it was split more than once
			c.answer(&resp)
			return
		case c.Next == 0 || c.Next > p.splitAt:
			c.answer(&resp)
			return
		}
		committed = p.splitAt
	}
	first, position := sh.log.First(p.gpid), c.Next == 0
	switch {
	case c.Next > committed+1 && !p.mayReadAt(false, sh.clock()):
		c.wait(now) // a new primary has yet to commit what the reader got from its predecessor
		return
	case position || c.Next > committed+1:
		c.Next = committed + 1
	case c.Next <= committed && (first == 0 || first > c.Next):
		c.answer(&proto.ChangesResponse{Err: proto.ErrObjectNotFound, Next: committed + 1})
		return
	}
	if c.Reader != 0 {
		if p.shared.Reads(c.Reader, c.Next-1, now) {
			p.shared.publish()
		}
		p.shared.Hold(sh.log, p.gpid, committed, sh.pinBytes())
	}
	switch {
	case c.Next <= committed:
		c.read(committed)
	case now >= c.until && (position || p.logComplete()):
		c.answer(&proto.ChangesResponse{Next: c.Next, Changes: []proto.RecordChange{}})
	default:
		c.wait(now)
	}
}

// wait polls again. At the deadline it refuses the request, so that the client retries: an empty
// answer would report the end of the log.
func (c *changesCall) wait(now int64) {
	if sh := c.p.shard; now < c.until {
		sh.loop.After(changesPause, c.look)
	} else {
		sh.replies.Fail(&c.Call, proto.ErrInvalidState)
	}
}

// logComplete reports whether the committed log has every write that was admitted so far. Like a
// read, that needs the lease, and no child of a running split may be serving yet.
func (p *partition) logComplete() bool {
	v := p.splitView()
	return v.Prepared == v.Committed && !v.Writing && p.mayReadAt(false, p.shard.clock()) &&
		!(p.split.under() && p.split.Holds(false, 0))
}

// answer sends a response with the identity of the table.
func (c *changesCall) answer(resp *proto.ChangesResponse) {
	self := c.p.shared.identity()
	resp.Cluster, resp.Table = self.Cluster, self.Table
	c.p.shard.replies.Answer(&c.Call, resp)
}

// read reads the log in a lane.
func (c *changesCall) read(committed proto.Decree) {
	sh := c.p.shard
	reader := sh.log.ReadSeveral([]mutlog.Wanted{{GPID: c.p.gpid, Range: mutlog.Range{First: c.Next, Last: committed}}})
	resp := &proto.ChangesResponse{Next: c.Next, Changes: []proto.RecordChange{}}
	sh.lane(sh.node.learning, func() message {
		err := duplicate.ReadChanges(reader, changesBytes, resp)
		return onLoop(func() {
			missed := len(reader.Missed()) > 0
			if errors.Is(err, engine.ErrIngestion) {
				missed, err = true, nil
			}
			_ = reader.Close() // read errors have been handled
			switch {
			case missed && len(resp.Changes) == 0:
				resp.Err = proto.ErrObjectNotFound
			case err != nil:
				sh.replies.Fail(&c.Call, proto.ErrFileOperationFailed)
				return
			case resp.Next == c.Next: // the log returns only durable entries
				c.wait(sh.loop.Now())
				return
			}
			c.answer(resp)
		})
	})
}
