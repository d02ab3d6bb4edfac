package txn

import (
	"slices"

	"pegasus/netcore/plantedbug"
)

// decision is a committed transaction at its home, until all participants have applied it.
type decision struct {
	id        ID
	deletions []Record // deletions has the records that delete the decision.
	// unacknowledged holds the participants that have yet to acknowledge the commit. It grows when
	// an acknowledgement reveals a split. Once it is empty, the next tick deletes the decision.
	unacknowledged         []Range
	createdAt, announcedAt int64 // These are Host.Now values.
}

func (p *Partition) addDecision(id ID, slot uint32, participants []Range) *decision {
	// A restore into fewer partitions joins the copies that a split has made.
	d := p.decisions[id]
	if d == nil {
		now := p.host.Now()
		d = &decision{id: id, unacknowledged: participants, createdAt: now, announcedAt: now - checkInterval}
		p.decisions[id], p.decisionList = d, append(p.decisionList, d)
		p.startTicking()
	}
	d.deletions = append(d.deletions, Record{Slot: slot})
	return d
}

// announce sends a decision to the participants that have not acknowledged it.
func (p *Partition) announce(d *decision) {
	d.announcedAt = p.host.Now()
	for _, r := range d.unacknowledged {
		p.announceTo(d, r)
	}
}

func (p *Partition) announceTo(d *decision, r Range) {
	p.send(&Request{Kind: KindCommit, ID: d.id, Hash: uint64(r.Index)}, func(resp *Response) {
		at := slices.Index(d.unacknowledged, r)
		if at < 0 || (resp.Status != OK || resp.Count <= 0) && !plantedbug.Is(ForgetEarly) {
			return
		}
		p.observe(resp.Timestamp)
		d.unacknowledged = slices.Delete(d.unacknowledged, at, at+1)
		if resp.Status != OK || plantedbug.Is(ForgetOtherHalf) {
			return
		}
		for _, other := range r.otherOverlaps(resp.Count) {
			if !slices.Contains(d.unacknowledged, other) {
				d.unacknowledged = append(d.unacknowledged, other)
				p.announceTo(d, other)
			}
		}
	})
}

// checkDecisions repeats the announcements, and deletes the acknowledged decisions in one step.
func (p *Partition) checkDecisions(now int64) {
	var finished []*decision
	s := &Step{Kind: Resolve}
	p.decisionList = slices.DeleteFunc(p.decisionList, func(d *decision) bool {
		if len(d.unacknowledged) == 0 {
			finished, s.Records = append(finished, d), append(s.Records, d.deletions...)
		} else if now-d.announcedAt >= checkInterval {
			p.announce(d)
		}
		return len(d.unacknowledged) == 0
	})
	if len(finished) == 0 || p.state == stateClosed {
		return
	}
	p.execute(s, func(o Outcome) {
		if o != Executed {
			p.decisionList = append(p.decisionList, finished...)
			p.startTicking()
			return
		}
		for _, d := range finished {
			delete(p.decisions, d.id)
		}
		p.slots.release(s.Records)
	})
}

// handleQuery answers a participant's question about the outcome of an attempt.
func (p *Partition) handleQuery(r *Request, respond func(*Response)) {
	switch {
	case p.decisions[r.ID] != nil:
		respond(p.response(Committed))
	case p.attempts[r.ID] != nil && !plantedbug.Is(AbortRunning):
		respond(p.response(Running))
	case r.ID.Term == p.lastID.Term, plantedbug.Is(AbortWithoutFence):
		// It has ended here. If it was committed, the sender has applied it since it asked.
		respond(p.response(Aborted))
	case r.Prepared:
		p.respondAfterFence(Aborted, respond)
	default:
		respond(p.response(Retry))
	}
}
