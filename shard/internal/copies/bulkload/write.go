package bulkload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/backup"
)

const (
	// requestBytes is the largest request. Requests shrink, down to leastBytes, when one takes
	// longer than requestTime, because client writes to the partition wait behind them.
	requestBytes = 128 << 10
	leastBytes   = 4 << 10
	requestTime  = 20 * time.Millisecond
	// atATime bounds the concurrent requests of a partition.
	atATime = 3
	// sendTimeout is for one request with its retries.
	sendTimeout = 10 * time.Second
	sendPause   = 100 * time.Millisecond
)

// write ingests or writes all records that belong to the partition.
func (m *member) write(ctx context.Context) error {
	leave, err := backup.Acquire(ctx, m.server.writing)
	if err != nil {
		return err
	}
	defer leave()
	m.done.Store(0)
	m.setStep(proto.LoadWriting, nil)
	t, err := m.server.o.Home.OpenTable(ctx, m.server.o.Metas, m.order.AppName)
	if err != nil {
		return err
	}
	if n := t.Partitions(); n != int(m.order.Partitions) {
		return fmt.Errorf("table %q has %d partitions, and the bulk load is for %d", m.order.AppName, n, m.order.Partitions)
	}
	if done, err := m.ingest(ctx, t); done || err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	w := &writer{member: m, table: t, ctx: ctx, end: end, size: requestBytes, free: make(chan *request, atATime)}
	for range atATime {
		w.free <- newRequest()
	}
	err = w.run()
	w.sending.Wait()
	if err == nil {
		err = context.Cause(ctx)
	}
	return err
}

// writer sends the records of a partition.
type writer struct {
	member  *member
	table   *clientlib.Table
	ctx     context.Context
	end     context.CancelCauseFunc
	free    chan *request
	sending sync.WaitGroup
	size    int // bytes of the next request
	written atomic.Int64
}

// request is a reusable BULK_LOAD request.
type request struct {
	call    clientlib.Call
	ended   chan struct{}
	batch   engine.BatchBuilder
	records int64
	took    time.Duration // latency of its last use
}

func newRequest() *request {
	r := &request{ended: make(chan struct{}, 1)}
	r.call.OnDone = func(*clientlib.Call) { r.ended <- struct{}{} }
	return r
}

func (w *writer) run() error {
	order := &w.member.order
	from := merge(w.member.found.sources, w.member.server.o.Shared)
	defer from.Close()
	var r *request
	for {
		more, err := from.Next()
		if err != nil {
			return err
		}
		if !more {
			break
		}
		hash := proto.RawKeyHash(from.Key)
		if hash%uint64(order.Partitions) != uint64(order.GPID.Part) {
			continue
		}
		v, err := engine.ParseValue(engine.DataV1, from.Value)
		if err != nil {
			return err
		}
		if r == nil {
			if r = w.next(); r == nil {
				return context.Cause(w.ctx)
			}
			r.call.Hash = hash
		}
		r.batch.Put(from.Key, v.Expire, 0, v.User)
		if r.batch.Len() >= w.size {
			w.send(r)
			r = nil
		}
	}
	if r != nil {
		w.send(r)
	}
	return nil
}

// next waits for a free request. It returns nil if the writer has ended.
func (w *writer) next() *request {
	select {
	case r := <-w.free:
		switch {
		case r.took > requestTime:
			w.size = max(w.size/2, leastBytes)
		case r.took > 0 && r.took < requestTime/2:
			w.size = min(w.size+w.size/4, requestBytes)
		}
		r.batch.Reset()
		return r
	case <-w.ctx.Done():
		return nil
	}
}

// send sends a request in the background. Requests are idempotent.
func (w *writer) send(r *request) {
	args := proto.LoadRequest{Since: w.member.order.Since, Records: r.batch.Bytes()}
	r.call.Code, r.call.TableID, r.call.Timeout = proto.CodeBulkLoad, w.member.order.GPID.App, sendTimeout
	r.call.Args = args.AppendArgs(r.call.Args[:0])
	r.records = int64(r.batch.Count())
	w.sending.Go(func() {
		for hampered := false; ; hampered = true {
			began := time.Now()
			w.table.Do(&r.call)
			<-r.ended
			r.took = time.Since(began)
			switch err := r.call.Err; {
			case err == nil:
				if hampered {
					w.member.setBlocked(nil)
				}
				w.sent(r.records)
				w.free <- r
				return
			case w.ctx.Err() != nil:
				return
			case errors.Is(err, clientlib.ErrTableReplaced), errors.Is(err, clientlib.ErrRefused):
				w.end(err)
				return
			default:
				w.member.setBlocked(err)
			}
			select {
			case <-time.After(sendPause):
			case <-w.ctx.Done():
				return
			}
		}
	})
}

// sent adds written records to the progress, scaled to bytes of the files.
func (w *writer) sent(records int64) {
	m := w.member
	written := w.written.Add(records)
	m.done.Store(int64(float64(m.found.bytes) * float64(written) / float64(max(m.found.own, 1))))
}

// setBlocked sets the reason why the load is blocked; nil clears it.
func (m *member) setBlocked(err error) {
	m.server.mu.Lock()
	defer m.server.mu.Unlock()
	m.state.Err, m.state.Reason = proto.ErrOK, ""
	if err != nil {
		m.state.Err, m.state.Reason = codeOf(err), err.Error()
	}
}
