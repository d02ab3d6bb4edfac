package wholekey

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"pegasus/clientlib"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// Target is a table that keys are written to, with the facts learned about its cluster. It is safe
// for concurrent use.
type Target struct {
	Table *clientlib.Table

	mu      sync.Mutex
	method  atomic.Int32
	refused atomic.Int64 // the size of the smallest write that was too large; 0: none was
}

// Method is the way in which a cluster takes keys.
type Method int32

// The methods.
const (
	// Atomic replaces a key of any size at once.
	Atomic Method = 1 + iota
	// Commands is for clusters below version 6. Clients see a key of several pieces grow, and Keep
	// may overwrite a key that a client creates at the same moment.
	Commands
	// NoRedis means that the servers have no Redis commands, like those of Apache Pegasus.
	NoRedis
)

// ErrNoRedis is the error of a Writer with method NoRedis.
var ErrNoRedis = errors.New("the servers of the target cannot store Redis keys")

// NotAtomic explains the consequences of method Commands.
const NotAtomic = "the target cluster is below version 6, so clients can see a part of a Redis key of more than 1,000 elements or 256 KiB while it is written"

// Method returns the method of the cluster. The first call asks it.
func (t *Target) Method(ctx context.Context) (Method, error) {
	if m := t.method.Load(); m != 0 {
		return Method(m), nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.method.Load(); m != 0 {
		return Method(m), nil
	}
	m, err := t.probe(ctx)
	if err == nil {
		t.method.Store(int32(m))
	}
	return m, err
}

// probe sends a malformed piece, which changes nothing. Unlike a request to the meta servers, it
// needs no other right than the writes do.
func (t *Target) probe(ctx context.Context) (Method, error) {
	_, err := Remote{t.Table, []byte(keystore.ScriptsKey)}.Do(ctx, Words(keystore.KeyWrite, keystore.ScriptsKey, ""))
	var answer *clientlib.ServerError
	switch {
	case errors.Is(err, Refusal(keystore.ErrBadPiece)):
		return Atomic, nil
	case errors.As(err, new(Refusal)):
		return Commands, nil
	case errors.As(err, &answer) && answer.Code == proto.ErrHandlerNotFound:
		return NoRedis, nil
	}
	return 0, cmp.Or(err, clientlib.ErrReply)
}

// writeBytes returns the size, by sizeOf, up to which a write is expected to be accepted.
func (t *Target) writeBytes() int {
	if n := t.refused.Load(); n != 0 {
		return int(min(n/2, 2*keystore.PieceBytes))
	}
	return 2 * keystore.PieceBytes
}

// noteTooLarge learns limits.max_write, which servers do not announce.
func (t *Target) noteTooLarge(size int) {
	for n := t.refused.Load(); (n == 0 || int64(size) < n) && !t.refused.CompareAndSwap(n, int64(size)); {
		n = t.refused.Load()
	}
}

// itemOverhead is the approximate size of an item's framing.
const itemOverhead = 16

// sizeOf returns the approximate size of the records of a piece, each of which repeats the name.
func sizeOf(p *keystore.Piece) int {
	n := len(p.Key)
	for i := range p.Items {
		n += len(p.Key) + p.Items[i].Size() + itemOverhead
	}
	return n
}

// LoadScript stores a script, given its record. One that only EVAL had stored expires again.
func (t *Target) LoadScript(ctx context.Context, r *clientlib.Record) error {
	operation := "load"
	if !r.Expires.IsZero() {
		operation = "keep"
	}
	_, err := Remote{t.Table, []byte(keystore.ScriptsKey)}.Do(ctx, Words("scriptstore", keystore.ScriptsKey, operation, r.Value))
	return err
}

// pieceWriter writes the pieces of one key by one Method.
type pieceWriter interface {
	// put writes a piece. After TooLarge, smaller pieces may take its place.
	put(ctx context.Context, p *keystore.Piece) (kept bool, err error)
	abandon(ctx context.Context) error
}

// upload writes one key, in pieces that the servers accept.
type upload struct {
	pieceWriter
	target *Target
	result Result
}

func (t *Target) newUpload(name []byte, method Method, keep bool) *upload {
	if method == Atomic {
		return &upload{target: t, pieceWriter: &stagedWriter{Remote: Remote{t.Table, name}, keep: keep}}
	}
	return &upload{target: t, pieceWriter: &commandWriter{Remote: Remote{t.Table, name}, keep: keep}}
}

// add writes a piece, unless the result is already known. A Refusal becomes the result.
func (u *upload) add(ctx context.Context, p *keystore.Piece) error {
	if u.result != (Result{}) {
		return nil
	}
	size := sizeOf(p)
	head, tail, divisible := halve(p)
	err := error(TooLarge)
	if size <= u.target.writeBytes() || !divisible {
		if u.result.Kept, err = u.put(ctx, p); errors.Is(err, TooLarge) && divisible {
			u.target.noteTooLarge(size)
		}
	}
	if divisible && (errors.Is(err, TooLarge) || errors.Is(err, Refusal(keystore.ErrTooLarge))) {
		if err := u.add(ctx, &head); err != nil {
			return err
		}
		return u.add(ctx, &tail)
	}
	if errors.As(err, &u.result.Refusal) {
		return u.abandon(ctx)
	}
	return err
}

// minStringPart keeps a string whose name is too large from being cut into single bytes.
const minStringPart = 128

// maxJoined is the length up to which the last piece of a string makes it one record. A longer one
// is stored in chunks, which needs no large write.
const maxJoined = 8 << 20

// halve divides a piece, if it has several items or is a string that commands could have grown.
func halve(p *keystore.Piece) (head, tail keystore.Piece, ok bool) {
	head, tail = *p, *p
	head.Last, tail.First = false, false
	if n := len(p.Items); n != 1 {
		head.Items, tail.Items = p.Items[:n/2], p.Items[n/2:]
		return head, tail, n > 1
	}
	value := p.Items[0].Value
	if p.Kind != keystore.KindString || len(value) < 2*minStringPart || len(value) > keystore.MaxChunked {
		return head, tail, false
	}
	if len(value) > maxJoined {
		head.Extended, tail.Extended = true, true
	}
	head.Items, tail.Items = []keystore.Item{{Gap: p.Items[0].Gap, Value: value[:len(value)/2]}}, []keystore.Item{{Value: value[len(value)/2:]}}
	return head, tail, true
}
