package dupsim

import (
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
)

// Pauses of a client of another cluster, and how long it waits for one answer.
const (
	again    = 20 * millisecond
	patience = second
)

// send sends the requests of a round. done is called when all are answered, or on a timeout.
func (sv *server) send(round *duplicate.Round, to *site, done func()) {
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
		d := &delivery{from: sv, to: to, hash: q.Hash(), args: q.Args(), over: func() bool { return ended }}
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
		d.try()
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

// delivery is a request on its way to another cluster, in one attempt after the other.
type delivery struct {
	from *server
	to   *site
	hash uint64
	args []byte
	turn int // counts attempts; answers to earlier ones are ignored
	over func() bool
	done func(verdict []byte)
}

func (d *delivery) try() {
	if d.over() {
		return
	}
	d.turn++
	turn, r, from := d.turn, d.from.site.run, d.from
	ended := func(pause int64) {
		if d.turn == turn {
			d.turn++
			from.node.After(pause, d.try)
		}
	}
	restores := d.to.restores
	r.carry(from.site, d.to, func() {
		d.to.reach(d.hash, func(sv *server, g proto.GPID) {
			if d.to.restores != restores {
				return // no connection outlives the restore of a cluster
			}
			sv.receive(g, d.args, func(err proto.ErrCode, verdict []byte) {
				r.carry(d.to, from.site, func() {
					from.node.After(0, func() {
						switch {
						case err != proto.ErrOK:
							ended(again)
						case d.turn == turn:
							d.turn++
							d.done(verdict)
						}
					})
				})
			})
		})
	})
	from.node.After(patience+4*r.o.Way, func() { ended(0) })
}
