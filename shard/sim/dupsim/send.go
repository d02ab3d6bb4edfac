package dupsim

import (
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
)

// A sender waits retryPause after an error, and attemptTimeout plus the latency for an answer.
const (
	retryPause     = 20 * millisecond
	attemptTimeout = second
)

// sendRound sends the requests of a round. done is called when all are answered, or on a timeout.
func (sv *server) sendRound(round *duplicate.Round, to *site, done func()) {
	requests := round.Requests()
	began, left, ended := sv.node.Clock(), len(requests), false
	end := func() {
		if !ended {
			ended = true
			if len(requests) > 0 {
				round.Sent(time.Duration(sv.node.Clock() - began))
			}
			done()
		}
	}
	if left == 0 {
		end()
		return
	}
	answered := make([]bool, len(requests))
	for i, q := range requests {
		d := &delivery{from: sv, to: to, hash: q.Hash(), args: q.Args(), roundEnded: func() bool { return ended }}
		d.done = func(verdict []byte) {
			if ended {
				return
			}
			q.Answered(verdict)
			answered[i] = true
			if left--; left == 0 {
				end()
			}
		}
		d.sendAttempt()
	}
	sv.node.After(int64(duplicate.SendTimeout), func() {
		if ended {
			return
		}
		for i, q := range requests {
			if !answered[i] {
				q.Unanswered()
			}
		}
		end()
	})
}

// delivery is one request to another cluster, which is retried until it succeeds or its round ends.
type delivery struct {
	from *server
	to   *site
	hash uint64
	args []byte
	// attempt increases when an attempt begins and when it ends, so late answers are ignored.
	attempt    int
	roundEnded func() bool
	done       func(verdict []byte) // It is called at most once.
}

func (d *delivery) sendAttempt() {
	if d.roundEnded() {
		return
	}
	d.attempt++
	attempt, r, from := d.attempt, d.from.site.run, d.from
	retryAfter := func(pause int64) {
		if d.attempt == attempt {
			d.attempt++
			from.node.After(pause, d.sendAttempt)
		}
	}
	restores := d.to.restores
	r.transmit(from.site, d.to, func() {
		d.to.route(d.hash, func(sv *server, g proto.GPID) {
			if d.to.restores != restores {
				return // no connection outlives the restore of a cluster
			}
			sv.handleDuplicate(g, d.args, func(err proto.ErrCode, verdict []byte) {
				r.transmit(d.to, from.site, func() {
					from.node.After(0, func() {
						switch {
						case err != proto.ErrOK:
							retryAfter(retryPause)
						case d.attempt == attempt:
							d.attempt++
							d.done(verdict)
						}
					})
				})
			})
		})
	})
	from.node.After(attemptTimeout+4*r.o.LinkLatency, func() { retryAfter(0) })
}
