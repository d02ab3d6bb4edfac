package txnsim

import (
	"hash/crc32"
	"slices"

	"pegasus/consensus/txn"
)

// sendTimeout is longer than the second in which keys must be usable again after a failover, so
// that recovery cannot rely on it.
const sendTimeout = 3 * second

// route is a change of the table's map.
type route struct {
	since   int64
	own     txn.Range
	primary *primary
}

// lookUp returns the primary of a hash, by a map of an age that applies while faults last.
func (r *run) lookUp(hash uint64, age int64) (p *primary) {
	at := r.Now()
	if r.faulty && !r.oneIn(8) {
		at -= age
	}
	for _, route := range slices.Backward(r.routes) {
		if route.own.Contains(hash) {
			p = route.primary
			if route.since <= at {
				break
			}
		}
	}
	return p
}

// drawMapAge returns 0 for most maps.
func (r *run) drawMapAge() int64 { return max(0, r.upTo(3*r.o.Stale)-2*r.o.Stale) }

// carry delivers a message, or loses it. A nil end is a client.
func (r *run) carry(from, to *primary, deliver func()) {
	if from != nil && from.silent || r.strikes(r.o.Loss) {
		return
	}
	d := r.o.Latency/10 + r.upTo(r.o.Latency)
	if r.strikes(r.o.Delay) {
		d += r.upTo(600 * millisecond)
	}
	if to == nil {
		r.After(d, deliver)
	} else {
		to.after(d, deliver)
	}
}

// Send implements txn.Host.
func (p *primary) Send(r *txn.Request, done func(*txn.Response)) {
	wire, hash := r.Append(nil), r.Hash
	p.hash = (p.hash+uint64(p.Now()))*0x9fb21c651e98df25 + uint64(crc32.ChecksumIEEE(wire))
	finish := func(resp *txn.Response) {
		if first := done; first != nil {
			done = nil
			first(resp)
		}
	}
	transmit := func() {
		to := p.lookUp(hash, p.mapAge)
		p.carry(p, to, func() {
			if to.closed {
				p.carry(to, p, func() { finish(nil) })
				return
			}
			request := new(txn.Request)
			to.part.Handle(must(request, request.Decode(slices.Clone(wire))), once(p.run, "respond", func(resp *txn.Response) {
				if p.o.Trace != nil {
					to.trace("answers %v: kind %d of %x with status %d", p, request.Kind, request.ID, resp.Status)
				}
				wire, response := resp.Append(nil), new(txn.Response)
				p.carry(to, p, func() { finish(must(response, response.Decode(wire))) })
			}))
		})
	}
	transmit()
	if p.strikes(p.o.Repeat) {
		p.run.After(p.upTo(500*millisecond>>p.rng.IntN(8)), transmit)
	}
	p.after(int64(r.Wait)+sendTimeout, func() { finish(nil) })
}
