package duplicate

import (
	"context"
	"errors"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

// A duplication targets whichever remote table has the name. That table may be renamed or dropped,
// and an empty or restored table may take the name. The new table lacks the confirmed writes, so
// everything is sent again. Each round addresses one table ID, so that its confirmations refer to
// that table. A client notices a replaced table late, so the remote meta servers are polled.

var errTableReplaced = errors.New("the other cluster has another table of this name")

// pollInterval is the interval for polling the remote meta servers.
const pollInterval = int64(10 * time.Second)

// pollDue reports whether it is time to poll. A duplication of new writes only does not poll, since
// its remote table never had all records.
func (c *partitionStream) pollDue(d *proto.TableDuplication, now int64) bool {
	return d.Copy && !d.Paused && len(d.Metas) > 0 && now-c.asked >= pollInterval
}

// mayAsk reports whether this round polls the remote meta servers.
func (r *Round) mayAsk(now int64) (due bool) {
	for i := range r.all {
		due = due || r.all[i].streams[r.dup.ID].pollDue(r.dup, now)
	}
	for i := range r.all {
		if due {
			r.all[i].streams[r.dup.ID].asked = now
		}
	}
	return due
}

// find opens the remote table for the round. It queries the meta servers when a poll is due or the
// cached table has failed.
func (r *Round) find(ctx context.Context, remotes *Remotes) (*clientlib.Table, error) {
	creates, known := false, !r.asks
	for _, w := range r.parts {
		creates = creates || w.course.copying
		known = known && !w.course.copying && w.course.trouble == "" && w.course.remoteTableID != 0
	}
	to, err := remotes.open(ctx, r.dup, r.table, creates, known)
	if errors.Is(err, clientlib.ErrNoTable) {
		r.absent = explained(err, r.dup, r.own)
	}
	if err == nil {
		r.opened = to.ID()
		r.there = r.opened
	}
	return to, err
}

// replaced restarts the partitions whose writes were confirmed by a different remote table. A
// duplication of new writes only just switches to the new table.
func (r *Round) replaced() (found bool) {
	if r.there == 0 && r.absent == nil {
		return false
	}
	for i := range r.all {
		p := &r.all[i]
		c := p.streams[r.dup.ID]
		switch {
		case c == nil: // no longer the primary
		case !r.dup.Copy:
			c.remoteTableID = r.there
		case r.absent != nil:
			if c.absent == "" {
				c.lagKnown = false // the confirmed writes are gone with the table
			}
			c.absent = r.absent.Error()
		default:
			if c.absent != "" {
				c.lagKnown = false // the confirmed writes are back
			}
			if c.remoteTableID == 0 {
				c.remoteTableID = r.opened
			}
			if c.remoteTableID != r.opened || r.opened != r.there {
				c.whole, c.stored, c.lagKnown, found = 0, 0, false, true
				c.restartStream()
				p.fillGap(c, errTableReplaced)
			}
			c.remoteTableID, c.absent = r.there, ""
		}
	}
	return found
}
