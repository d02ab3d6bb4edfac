package wholekey

import (
	"context"
	"errors"
	"math/rand/v2"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// stagedWriter writes one key with keystore.KeyWrite. Its pieces stay invisible until the last.
type stagedWriter struct {
	Remote
	keep bool
	id   uint64
	next int64 // the number of the next piece
}

func (w *stagedWriter) put(ctx context.Context, p *keystore.Piece) (kept bool, err error) {
	if w.id == 0 {
		w.id = rand.Uint64() | 1
	}
	replies, err := w.Do(ctx, keyWrite(*p, w.id, w.next, w.keep))
	if err != nil {
		return false, err
	}
	w.next++
	return replies[0].Int() == 0, nil
}

// abandon has nothing to do: the servers remove pieces that no others follow.
func (w *stagedWriter) abandon(context.Context) error { return nil }

func keyWrite(p keystore.Piece, id uint64, number int64, keep bool) Command {
	p.ID, p.Number, p.Keep = id, number, keep
	return Command{[]byte(keystore.KeyWrite), p.Key, p.AppendTo(nil)}
}

// writeTogether writes the keys of a batch in one request. It returns nil if they must be written
// one by one.
func (t *Target) writeTogether(ctx context.Context, b *batch, keep bool) ([]Result, error) {
	commands := make([]Command, len(b.keys))
	for i, k := range b.keys {
		commands[i] = keyWrite(*k.piece, 0, 0, keep)
	}
	var replies []resp.Reply
	err := Retry(ctx, func() (err error) {
		if t.Table.RedisLayout() != b.layout {
			return Refusal("the keys no longer have one hash key")
		}
		replies, err = Remote{t.Table, b.keys[0].piece.Key}.transact(ctx, commands)
		return err
	})
	if errors.Is(err, TooLarge) {
		t.noteTooLarge(b.bytes)
	}
	if errors.As(err, new(Refusal)) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	results := make([]Result, len(replies))
	for i, r := range replies {
		if !errors.As(refusalOf(r), &results[i].Refusal) {
			results[i].Kept = r.Int() == 0
		}
	}
	return results, nil
}
