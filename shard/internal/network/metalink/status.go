package metalink

import (
	"time"

	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
)

const (
	// statusPause is the least time between two statuses.
	statusPause = 200 * time.Millisecond
	// sizesEvery is the number of status reports per survey of store sizes, which queries every
	// store.
	sizesEvery = 5
)

// status is the state of the status reports, which are sent every few seconds and soon after a
// change.
type status struct {
	gathering bool
	paused    bool
	due       bool // another report follows the current one or the pause
	rounds    int
	teller    loadreport.DeltaEncoder
}

func (l *Link) tickStatus() {
	if !l.stopped {
		l.StatusDue()
		l.host.AtMultiple(l.StatusInterval, l.tickStatus)
	}
}

// StatusDue sends the status, unless one was sent just now: then after a pause.
func (l *Link) StatusDue() {
	if l.status.gathering || l.status.paused {
		l.status.due = true
		return
	}
	l.sendStatus()
}

func (l *Link) sendStatus() {
	s := &l.status
	if !l.up || s.gathering {
		return
	}
	s.due, s.gathering = false, true
	sizes := s.rounds%sizesEvery == 0
	s.rounds++
	l.server.Status(sizes, func(report *proto.NodeStatusReport) {
		s.gathering, s.paused = false, true
		if l.up {
			if l.changes {
				s.teller.Encode(report)
			}
			l.send(proto.PeerStatus, report)
		}
		l.host.After(statusPause, func() {
			s.paused = false
			if s.due {
				l.sendStatus()
			}
		})
	})
}
