package duplicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pegasus/clientlib"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// This file has a round's network I/O as a client of the other cluster. The decisions are in
// duplicate.go, round.go and outbox.go, which package dupsim runs too.

const (
	// maxInFlight is the number of a partition's requests in flight.
	maxInFlight = 16
	roomPause   = 5 * time.Millisecond
)

// Run executes the round. loop runs a function on the event loop, which releases the stores before
// anything is sent. sender is the UUID of this cluster.
func (r *Round) Run(ctx context.Context, clock *clustertime.Clock, remotes *Remotes, sender proto.ClusterUUID, loop func(func())) {
	if len(r.dating.courses) > 0 {
		r.EstimateLag(clock.Now())
		loop(r.ApplyLag)
	}
	if len(r.parts) == 0 && !r.asks {
		return
	}
	to, err := r.find(ctx, remotes)
	if err == nil {
		receiver := remotes.capabilitiesOf(r.dup.Cluster)
		for _, w := range r.parts {
			w.out.receiver, w.out.table = receiver, r.opened
		}
		r.Read(ctx, to.Partitions(), clock.Read())
	}
	loop(r.Release)
	for _, w := range r.parts {
		w.err = cmp.Or(w.err, err)
	}
	if err == nil {
		r.resendLost(ctx, to)
		r.Guard(sender, clock.Now())
		r.send(ctx, to, remotes.limit(r.dup))
		r.there = to.ID()
	}
	for _, w := range r.parts {
		w.err = explained(w.err, r.dup, r.own)
	}
}

// send sends the contents of the outboxes.
func (r *Round) send(ctx context.Context, to *clientlib.Table, limit *rate.Limiter) {
	total := 0
	for _, w := range r.parts {
		total += w.out.bytes
	}
	if limit != nil {
		if err := limit.WaitN(ctx, min(total, rateBurst)); err != nil { // the server is stopping
			for _, w := range r.parts {
				w.err = cmp.Or(w.err, err)
			}
			return
		}
	}
	extra := extraTime(total - r.size)
	ctx, end := context.WithTimeout(ctx, SendTimeout+extra)
	defer end()
	began := time.Now()
	var sending sync.WaitGroup
	for _, w := range r.parts {
		if w.err == nil && w.out.requests() > 0 {
			if w.idle {
				w.out.timeout = probeTimeout
			} else if extra > 0 {
				w.out.timeout = SendTimeout + extra
			}
			sending.Go(func() { w.err = w.out.send(ctx, to) })
		}
	}
	sending.Wait()
	r.Sent(time.Since(began))
}

// extraTime is the time for the bytes by which a large mutation has made a round exceed its size.
// Smaller rounds would not help it. An ordinary mutation gets none.
func extraTime(excess int) time.Duration {
	const slowest = 256 << 10 // bytes per second
	return time.Duration(max(excess-chunkBytes, 0)/slowest) * time.Second
}

// send sends everything, and returns the first error.
func (o *outbox) send(ctx context.Context, to *clientlib.Table) error {
	ctx, end := context.WithTimeout(ctx, cmp.Or(o.timeout, SendTimeout))
	defer end()
	if err := o.checkReceiver(ctx, to); err != nil {
		return err
	}
	var sending sync.WaitGroup
	slots := make(chan struct{}, maxInFlight)
	var first error
	var failed sync.Once
	one := func(q *request) {
		if err := q.send(ctx, to, o); err != nil {
			failed.Do(func() { first = err })
			end()
		}
	}
	for _, t := range o.targets {
		if o.ordered || t.serial {
			sending.Go(func() {
				for i := range t.requests {
					if ctx.Err() == nil {
						one(&t.requests[i])
					}
				}
			})
			continue
		}
		for i := range t.requests {
			slots <- struct{}{}
			sending.Go(func() {
				defer func() { <-slots }()
				one(&t.requests[i])
			})
		}
	}
	sending.Wait()
	return cmp.Or(first, ctx.Err())
}

// send sends a request until it is answered. Requests are idempotent.
func (q *request) send(ctx context.Context, to *clientlib.Table, o *outbox) error {
	m := q.message()
	if o.receiver.compressed.Load() && q.list.N > 0 {
		pack(&m)
	}
	ended := make(chan struct{}, 1)
	call := clientlib.Call{
		Code: proto.CodeDuplicate, Hash: q.hash, Args: m.AppendArgs(nil), TableID: o.table, Timeout: o.timeout,
		OnDone: func(*clientlib.Call) { ended <- struct{}{} },
	}
	for {
		to.Do(&call)
		<-ended
		if call.Err == nil {
			var answer proto.DuplicateResponse
			if err := answer.DecodeResult(call.Result); err != nil {
				return err
			}
			if answer.Error != proto.StorageOK {
				return fmt.Errorf("the other cluster refuses writes with status %d: %s", answer.Error, answer.Hint)
			}
			err := q.takeVerdict(answer.Verdict)
			o.receiver.note(q, &answer)
			if errors.Is(err, errRetry) && ctx.Err() == nil {
				continue
			} else if err != nil {
				return err
			}
			if !answer.Nothing || len(m.Packed) == 0 {
				return nil
			}
			m.Packed = nil // the receiver now runs a release that saw no entries
			call.Args = m.AppendArgs(nil)
			continue
		}
		if errors.Is(call.Err, clientlib.ErrRefused) || ctx.Err() != nil {
			return call.Err
		}
		select {
		case <-time.After(roomPause):
		case <-ctx.Done():
			return call.Err
		}
	}
}
