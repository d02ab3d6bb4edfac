package tablecmd

import (
	"context"
	"sync"

	"pegasus/netcore/proto"
)

const (
	// A batch is sent when it has batchBytes. Larger ones would delay other clients of the server.
	batchBytes = 256 << 10
	// maxHeldBytes bounds the batches of all partitions, including those in flight.
	maxHeldBytes = 32 << 20
	// recordOverhead is the memory of a record besides its key and value.
	recordOverhead = 64
)

// copiedRecord is a record with its key in the copy.
type copiedRecord struct {
	key, value []byte
	expire     uint32 // seconds since engine.EpochOffset; 0: never
	deleted    bool
}

func (r *copiedRecord) size() int { return len(r.key) + len(r.value) + recordOverhead }

// copyWriter gathers records into a batch for each partition of a copy, and sends batches in the
// background. A partition has one request in flight, so the changes of a record stay in order. A
// batch has only the last change of a record. It is safe for concurrent use.
type copyWriter struct {
	send func(records []copiedRecord) error

	mu       sync.Mutex
	parts    []copyBatch
	held     int  // bytes
	flushing bool // batches of any size are sent
	err      error
	changed  chan struct{} // closed when a request ends
}

// copyBatch is the next request of a partition.
type copyBatch struct {
	records []copiedRecord
	index   map[string]int // of records, by key
	bytes   int
	sending bool // the previous request is in flight
}

func newCopyWriter(partitions int32, send func(records []copiedRecord) error) *copyWriter {
	return &copyWriter{send: send, parts: make([]copyBatch, partitions), changed: make(chan struct{})}
}

// add takes a record, even if ctx has ended, and then waits until there is room for another.
func (w *copyWriter) add(ctx context.Context, r copiedRecord) error {
	part := int(proto.RawKeyHash(r.key) % uint64(len(w.parts)))
	w.mu.Lock()
	defer w.mu.Unlock()
	b, growth := &w.parts[part], r.size()
	if at, ok := b.index[string(r.key)]; ok {
		growth -= b.records[at].size()
		b.records[at] = r
	} else {
		if b.index == nil {
			b.index = map[string]int{}
		}
		b.index[string(r.key)] = len(b.records)
		b.records = append(b.records, r)
	}
	b.bytes += growth
	w.held += growth
	w.start(part)
	if w.held >= maxHeldBytes {
		return w.empty(ctx)
	}
	return w.await(ctx, func() bool { return b.bytes < batchBytes })
}

// flush waits until all records are written.
func (w *copyWriter) flush(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.empty(ctx)
}

// The following methods require the lock.

func (w *copyWriter) empty(ctx context.Context) error {
	w.flushing = w.held > 0
	for part := range w.parts {
		w.start(part)
	}
	return w.await(ctx, func() bool { return !w.flushing })
}

func (w *copyWriter) await(ctx context.Context, done func() bool) error {
	for w.err == nil && !done() {
		if err := ctx.Err(); err != nil {
			return err
		}
		changed := w.changed
		w.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		w.mu.Lock()
	}
	return w.err
}

// start sends the batch of a partition if it is due.
func (w *copyWriter) start(part int) {
	b := w.parts[part]
	if b.sending || w.err != nil || b.bytes == 0 || b.bytes < batchBytes && !w.flushing {
		return
	}
	clear(b.index)
	w.parts[part] = copyBatch{index: b.index, sending: true}
	go func() {
		err := w.send(b.records)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.err == nil {
			w.err = err
		}
		w.held -= b.bytes
		w.parts[part].sending, w.flushing = false, w.flushing && w.held > 0
		w.start(part)
		close(w.changed)
		w.changed = make(chan struct{})
	}()
}
