package wholekey

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// WriterOptions are the options of a Writer.
type WriterOptions struct {
	// Keep leaves the keys that exist alone. Otherwise keys of any type are replaced.
	Keep bool
	// InFlight is the number of concurrent requests; 0: 64.
	InFlight int
}

// Result is the outcome for one key. The zero value means that it was written.
type Result struct {
	// Kept means that the key existed. After a lost reply, it may be the one that was written.
	Kept    bool
	Refusal Refusal // empty if there was none
}

// Writer stores keys in a table, in the order of their pieces as far as they have the same name.
// Keys of one piece are written in the background, and those of one hash key together. A larger key
// blocks the caller. The methods are for one goroutine.
type Writer struct {
	target  *Target
	options WriterOptions
	ctx     context.Context
	fail    context.CancelCauseFunc
	large   *upload // the key whose last piece has not come yet

	mu      sync.Mutex
	changed sync.Cond
	names   map[string]struct{} // of the keys in batches
	bytes   int                 // their size
	open    map[string]*batch   // by hash key; no worker has taken them
	queue   []*batch
	workers int
}

// batch is keys of one piece and one hash key.
type batch struct {
	hash   string
	layout string
	keys   []smallKey
	bytes  int
}

type smallKey struct {
	piece *keystore.Piece
	done  func(Result) error
}

// The limits of a Writer's memory and of a batch.
const (
	maxPendingKeys  = 4096
	maxPendingBytes = 8 << 20
	maxBatchKeys    = 128
	// singleInFlight is InFlight for the single layout, where larger batches beat more requests.
	singleInFlight = 4
)

// NewWriter returns a Writer, which must be closed. A Target may have several at a time.
func (t *Target) NewWriter(ctx context.Context, o WriterOptions) *Writer {
	o.InFlight = cmp.Or(o.InFlight, 64)
	w := &Writer{target: t, options: o, names: map[string]struct{}{}, open: map[string]*batch{}}
	w.ctx, w.fail = context.WithCancelCause(ctx)
	w.changed.L = &w.mu
	return w
}

// Add writes the next piece, which belongs to the Writer from then on. A whole key without items
// deletes the key. done, if not nil, is called after a last piece, possibly later and concurrently
// with others. An error of done, like any failure but a Refusal, ends the Writer.
func (w *Writer) Add(p *keystore.Piece, done func(Result) error) error {
	method, err := w.target.Method(w.ctx)
	if done == nil {
		done = func(Result) error { return nil }
	}
	if err == nil && p.First {
		err = w.Abandon()
	}
	switch {
	case err != nil:
	case method == NoRedis:
		err = ErrNoRedis
	case len(p.Key) > engine.MaxHashKeyLen:
		if p.Last {
			err = done(Result{Refusal: TooLong})
		}
	case p.First && p.Last:
		w.enqueue(smallKey{p, done}, method)
	default:
		err = w.addLarge(p, done, method)
	}
	if err != nil {
		w.fail(err)
	}
	return context.Cause(w.ctx)
}

func (w *Writer) addLarge(p *keystore.Piece, done func(Result) error, method Method) error {
	if p.First {
		w.mu.Lock()
		w.awaitTurn(p.Key)
		w.mu.Unlock()
		w.large = w.target.newUpload(p.Key, method, w.options.Keep)
	}
	u := w.large
	if u == nil {
		return errors.New("the first piece of a key is missing")
	}
	if err := u.add(w.ctx, p); err != nil || !p.Last {
		return err
	}
	w.large = nil
	return done(u.result)
}

// awaitTurn waits until there is room for a key, and no earlier one has its name.
func (w *Writer) awaitTurn(name []byte) {
	for {
		if _, busy := w.names[string(name)]; !busy && len(w.names) < maxPendingKeys && w.bytes < maxPendingBytes {
			return
		}
		w.changed.Wait()
	}
}

func (w *Writer) enqueue(k smallKey, method Method) {
	name := w.target.Table.RedisLayout()
	layout, size := keystore.LayoutNamed(name), sizeOf(k.piece)
	hash := layout.HashKey(k.piece.Key)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.awaitTurn(k.piece.Key)
	w.names[string(k.piece.Key)], w.bytes = struct{}{}, w.bytes+size
	b := w.open[string(hash)]
	if b == nil || method != Atomic || b.layout != name || len(b.keys) == maxBatchKeys || b.bytes+size > w.target.writeBytes() {
		b = &batch{hash: string(hash), layout: name}
		w.open[b.hash], w.queue = b, append(w.queue, b)
		if w.workers < w.options.InFlight && !(layout.Single && method == Atomic && w.workers >= singleInFlight) {
			w.workers++
			go w.work(method)
		}
	}
	b.keys, b.bytes = append(b.keys, k), b.bytes+size
}

// work writes batches until none is left. After a failure it discards them.
func (w *Writer) work(method Method) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) > 0 {
		b := w.queue[0]
		w.queue[0], w.queue = nil, w.queue[1:]
		if w.open[b.hash] == b {
			delete(w.open, b.hash)
		}
		w.mu.Unlock()
		if w.ctx.Err() == nil {
			if err := w.write(b, method); err != nil {
				w.fail(err)
			}
		}
		w.mu.Lock()
		for _, k := range b.keys {
			delete(w.names, string(k.piece.Key))
		}
		w.bytes -= b.bytes
		w.changed.Signal()
	}
	w.workers--
}

func (w *Writer) write(b *batch, method Method) (err error) {
	var results []Result
	if len(b.keys) > 1 {
		if results, err = w.target.writeTogether(w.ctx, b, w.options.Keep); err != nil {
			return err
		}
	}
	for i, k := range b.keys {
		if i == len(results) {
			u := w.target.newUpload(k.piece.Key, method, w.options.Keep)
			if err := u.add(w.ctx, k.piece); err != nil {
				return err
			}
			results = append(results, u.result)
		}
		if err := k.done(results[i]); err != nil {
			return err
		}
	}
	return nil
}

// abandonTimeout limits the cleanup, which also runs after an interruption.
const abandonTimeout = 10 * time.Second

// Abandon gives up the key whose last piece has not come, if there is one. With method Atomic the
// table keeps the old key; otherwise it has none.
func (w *Writer) Abandon() error {
	u := w.large
	if u == nil {
		return nil
	}
	w.large = nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.ctx), abandonTimeout)
	defer cancel()
	return u.abandon(ctx)
}

// Flush waits until the complete keys have been written and their callbacks have returned.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.names) > 0 {
		w.changed.Wait()
	}
	return context.Cause(w.ctx)
}

// Close is Flush and Abandon. It returns the first failure.
func (w *Writer) Close() error {
	defer w.fail(nil)
	return cmp.Or(w.Flush(), w.Abandon())
}
