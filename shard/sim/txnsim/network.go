package txnsim

import (
	"hash/crc32"
	"slices"

	"pegasus/consensus/txn"
)

// sendTimeout is longer than the second in which keys must be usable again after a failover, so
// that recovery cannot rely on it.
const sendTimeout = 3 * second

// route is a change of the partition map: since that time, the primary serves the range.
type route struct {
	since    int64
	keyRange txn.Range
	primary  *primary
}

// findPrimary returns the primary of a hash. While faults last, it usually consults a map of the
// given age.
func (r *run) findPrimary(hash uint64, age int64) (p *primary) {
	at := r.Now()
	if r.faultsActive && !r.oneIn(8) {
		at -= age
	}
	for _, route := range slices.Backward(r.routes) {
		if route.keyRange.Contains(hash) {
			p = route.primary
			if route.since <= at {
				break
			}
		}
	}
	return p
}

// drawRouteAge draws the age of a partition map, which is 0 for two thirds of them.
func (r *run) drawRouteAge() int64 { return max(0, r.upTo(3*r.o.MaxRouteAge)-2*r.o.MaxRouteAge) }

// deliver calls arrive after a message's latency, or loses the message. A nil end is a client.
func (r *run) deliver(from, to *primary, arrive func()) {
	if from != nil && from.crashed || r.injectFault(r.o.LossRate) {
		return
	}
	d := r.o.Latency/10 + r.upTo(r.o.Latency)
	if r.injectFault(r.o.DelayRate) {
		d += r.upTo(600 * millisecond)
	}
	if to == nil {
		r.After(d, arrive)
	} else {
		to.afterUnpaused(d, arrive)
	}
}

// Send implements txn.Host.
func (p *primary) Send(r *txn.Request, done func(*txn.Response)) {
	wire, hash := r.Append(nil), r.Hash
	p.traceHash = (p.traceHash+uint64(p.Now()))*0x9fb21c651e98df25 + uint64(crc32.ChecksumIEEE(wire))
	finish := func(resp *txn.Response) {
		if first := done; first != nil {
			done = nil
			first(resp)
		}
	}
	transmit := func() {
		to := p.findPrimary(hash, p.routeAge)
		p.deliver(p, to, func() {
			if to.closed {
				p.deliver(to, p, func() { finish(nil) })
				return
			}
			request := new(txn.Request)
			to.part.Handle(must(request, request.Decode(slices.Clone(wire))), expectOnce(p.run, "respond", func(resp *txn.Response) {
				if p.o.Trace != nil {
					to.trace("answers %v: kind %d of %x with status %d", p, request.Kind, request.ID, resp.Status)
				}
				wire, response := resp.Append(nil), new(txn.Response)
				p.deliver(to, p, func() { finish(must(response, response.Decode(wire))) })
			}))
		})
	}
	transmit()
	if p.injectFault(p.o.DuplicateRate) {
		p.run.After(p.upTo(500*millisecond>>p.rng.IntN(8)), transmit)
	}
	p.afterUnpaused(int64(r.Wait)+sendTimeout, func() { finish(nil) })
}
