package driver

import (
	"math"
	"slices"

	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Claims are the reasons to keep a replica: the register names its server, or a primary may rely on
// its acknowledgements.
type Claims struct {
	consensus.Assignment
	Self   proto.NodeID
	synced consensus.Event // the last log sync that was reported during a move

	// For a replica that could not be opened: heard is the first ballot received from the register;
	// misser is the last primary that got the answer "absent", and missed its ballot.
	heard, missed proto.Ballot
	misser        proto.NodeID
}

// Verdict is a server's response to a configuration from the register.
type Verdict uint8

const (
	Outdated Verdict = iota // ignore it
	Later                   // keep it until the replica has closed, see Life.Next
	GiveUp                  // set the replica aside
	Act                     // Adopt it
)

// Told handles a configuration from the register for an existing replica; r is nil if the replica
// could not be opened.
func (c *Claims) Told(l *Life, r *consensus.Replica, to consensus.Config) Verdict {
	if c.heard == 0 {
		c.heard = to.Ballot
	}
	switch {
	case l.state == Closing:
		if to.Has(c.Self) && !plantedbug.Is(consensus.ForgetRecall) {
			l.next = Reopen
		} else if l.next == Reopen {
			l.next = Stay
		}
		return Later
	case !c.Assign(to):
		return Outdated
	case l.state == Failed && c.Released(r):
		return GiveUp
	}
	return Act
}

// Synced handles a log sync, and reports whether to pass it to the replica now. A replica that is
// moving gets it after the move. A replica whose store is being replaced never does, because the
// log forgets those records.
func (c *Claims) Synced(l *Life, ev *consensus.Event) bool {
	if l.task == Move && l.state == Replacing && !plantedbug.Is(consensus.DeafWhileMoving) {
		c.synced = *ev
	}
	return l.state == Open
}

// Adopt stores pending ballots and passes the events that are due to the replica.
func (c *Claims) Adopt(l *Life, h Host) {
	if l.state != Open {
		return
	}
	if c.synced.Decree > 0 {
		ev := c.synced
		c.synced = consensus.Event{}
		h.Step(&ev)
	}
	if b, due := c.Write(); due && plantedbug.Is(consensus.SkipWriteRecord) {
		c.Written(b)
	} else if due {
		h.WriteRecord(b)
	}
	for l.state == Open && c.Due() {
		var ev consensus.Event // allocated only when there is one
		c.Next(&ev)
		if !plantedbug.Is(consensus.SkipStep) {
			h.Step(&ev)
		}
	}
}

// Heard returns the highest ballot that the register or an inviting primary has named.
func (c *Claims) Heard() proto.Ballot { return max(c.Newest(), c.heard, c.missed) }

// Named reports whether the newest configuration has this server in it.
func (c *Claims) Named() bool { return c.Wanted().Has(c.Self) }

// Unneeded reports whether no configuration names the replica. If it is not invited to learn for a
// while it may close, or its prepared mutations would pin the log for ever.
func (c *Claims) Unneeded(l *Life, r *consensus.Replica) bool {
	return l.state == Open && r.Role() == consensus.Inactive && c.Wanted().Ballot > 0 && c.Settled() && !c.Named()
}

// Counted reports whether a primary may rely on the replica's acknowledgements, given the
// register's ballot; see consensus.Replica.CountedOn. A replica that could not be opened (r is nil)
// may have acknowledged writes under any ballot up to the first one received.
func (c *Claims) Counted(r *consensus.Replica, register proto.Ballot) bool {
	switch {
	case r != nil:
		return r.CountedOn(register)
	case register == 0 || register == math.MaxInt64: // meta knows no such partition
		return false
	case c.heard == 0:
		c.heard = register
	}
	return register <= max(c.heard, c.Durable())
}

// MayRecreate reports whether a failed replica may be replaced by an empty one when a primary
// invites this server to learn. After a refusal the primary invites it again under a new ballot. If
// the replica's acknowledgements are unknown, only that second invitation proves that the ballot is
// current: a primary that was deposed long ago and does not know it may invite too.
func (c *Claims) MayRecreate(r *consensus.Replica, from proto.NodeID, invited proto.Ballot) bool {
	switch {
	case plantedbug.Is(consensus.BeginAnewAtOnce):
		return true
	case r != nil || plantedbug.Is(consensus.HeedAnybody):
		return !c.Counted(r, invited)
	case invited <= c.missed || invited < c.Newest():
		return false
	case from == c.misser:
		return true
	}
	c.misser, c.missed = from, invited
	return false
}

// Released reports whether the group has gone on without a replica that failed.
func (c *Claims) Released(r *consensus.Replica) bool {
	w := c.Wanted()
	return !w.Primary.IsZero() && !c.Named() && (!c.Counted(r, w.Ballot) || plantedbug.Is(consensus.ReleaseCounted))
}

// Discard handles meta's order to discard the replica, and reports whether it is obeyed: at once
// for a failed replica, otherwise after it has closed. Meta decided on the basis of the ballot
// register, and the replica may know a newer one.
func (c *Claims) Discard(l *Life, r *consensus.Replica, register proto.Ballot) bool {
	if c.Newest() > register || r != nil && r.Ballot() > register {
		return false
	}
	switch l.state {
	case Closing:
		if l.next == Reopen {
			return false
		}
		l.next = ThrowAway
		return true
	case Open:
		if r.Role() != consensus.Inactive {
			return false
		}
	case Failed:
	default:
		return false
	}
	if c.Named() || c.Counted(r, register) && !plantedbug.Is(consensus.DiscardCounted) {
		return false
	}
	l.next = ThrowAway
	return true
}

// Transfer returns the request with which a server hands the lead to another member, when it is
// named as the primary of a partition that it cannot serve.
func Transfer(self proto.NodeID, from consensus.Config, to proto.NodeID) (ask consensus.Ask, ok bool) {
	at := slices.Index(from.Secondaries, to)
	if from.Primary != self || at < 0 {
		return ask, false
	}
	next := consensus.Config{Ballot: from.Ballot + 1, Primary: to, Secondaries: slices.Clone(from.Secondaries)}
	next.Secondaries[at] = self
	return consensus.Ask{Type: proto.CTUpgradeToPrimary, Node: to, Config: next}, true
}
