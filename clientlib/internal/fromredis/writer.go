package fromredis

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/resp"
)

// Limits of the keys and bytes in flight.
const (
	keysInFlight  = 256
	bytesInFlight = 32 << 20
)

// writer replaces keys in the tables with the pieces that are read. Keys of one piece are written
// concurrently; a larger key blocks the reader, so that its pieces stay in order.
type writer struct {
	*Import
	ctx   context.Context
	group *errgroup.Group
	room  *semaphore.Weighted
	// changed is set for keys that have changed since the snapshot. Their old values must be
	// deleted even if nothing replaces them.
	changed bool
	large   keyProgress
}

// keyProgress is the progress of one key.
type keyProgress struct {
	items   int
	refused error
}

func (m *Import) newWriter(ctx context.Context, changed bool) *writer {
	w := &writer{Import: m, room: semaphore.NewWeighted(bytesInFlight), changed: changed}
	w.group, w.ctx = errgroup.WithContext(ctx)
	w.group.SetLimit(keysInFlight)
	return w
}

// wait finishes the writer. err is the producer's error, which may only be a consequence of a
// failed write.
func (w *writer) wait(err error) error {
	if failed := w.group.Wait(); failed != nil {
		return failed
	}
	return err
}

func (w *writer) add(p *rdb.Piece) error {
	if table, named := w.Tables[p.DB]; table == nil {
		switch {
		case !p.Last:
		case named:
			w.Skipped.Add(1)
		default:
			return w.omit(Omission{p.DB, p.Key, noTable})
		}
		return w.ctx.Err()
	}
	for n := len(p.Items); n > 0 && w.limiter != nil && !w.changed; n -= w.limiter.Burst() {
		if err := w.limiter.WaitN(w.ctx, min(n, w.limiter.Burst())); err != nil {
			return err
		}
	}
	if !p.First || !p.Last {
		if p.First {
			w.large = keyProgress{}
		}
		return w.write(p, &w.large)
	}
	size := int64(min(p.Bytes, bytesInFlight))
	if err := w.room.Acquire(w.ctx, size); err != nil {
		return err
	}
	w.group.Go(func() error {
		defer w.room.Release(size)
		return w.write(p, &keyProgress{})
	})
	return nil
}

func (w *writer) write(p *rdb.Piece, key *keyProgress) error {
	t := target{w.Tables[p.DB], p.Key}
	expired := isExpired(p.Expires)
	if p.Unread != "" {
		key.refused = refusal(p.Unread)
	}
	if key.refused == nil && !expired && len(p.Items) > 0 {
		err := w.put(t, p, key)
		if errors.As(err, new(refusal)) {
			key.refused = err
		} else if err != nil {
			return err
		}
	}
	if !p.Last {
		return nil
	}
	if whole := key.refused == nil && !expired && key.items > 0; !whole && (w.changed || key.items > 0) {
		if _, err := t.do(w.ctx, words("DEL", t.key)); err != nil && !errors.Is(err, tooLong) {
			return err
		}
	}
	switch {
	case key.refused != nil && !expired:
		return w.omit(Omission{p.DB, p.Key, key.refused.Error()})
	case w.changed:
	case expired:
		w.Expired.Add(1)
	default:
		w.Written.Add(1)
	}
	return nil
}

var adders = map[keystore.Kind]string{keystore.KindHash: "HSET", keystore.KindSet: "SADD", keystore.KindSorted: "ZADD", keystore.KindList: "RPUSH"}

// elementCommands returns the commands that add the items of a piece to a key that has a number of
// them, and those that set the expiries of fields.
func elementCommands(p *rdb.Piece, before int) (all, fields []command) {
	add := words(adders[p.Kind], p.Key)
	for _, i := range p.Items {
		switch p.Kind {
		case keystore.KindHash:
			add = append(add, i.Name)
		case keystore.KindSorted:
			add = append(add, resp.AppendFloat(nil, i.Score))
		}
		add = append(add, i.Value)
		if i.Expires != 0 {
			fields = append(fields, words("HPEXPIREAT", p.Key, i.Expires, "FIELDS", 1, i.Name))
		}
	}
	all = []command{add}
	if p.Kind == keystore.KindList { // removes the duplicates that a retry appends
		all = append(all, words("LTRIM", p.Key, 0, before+len(p.Items)-1))
	}
	return all, fields
}

// put writes a piece idempotently.
func (w *writer) put(t target, p *rdb.Piece, key *keyProgress) error {
	if p.Kind == keystore.KindString {
		return w.putString(t, p, key)
	}
	var all, fields []command
	if p.Kind == keystore.KindStream {
		all = streamCommands(p)
	} else {
		all, fields = elementCommands(p, key.items)
	}
	if len(fields) > 0 {
		w.expiringFields.Store(true)
	}
	// The expiry is set while the key is small, and later elements inherit it. With NX it does
	// nothing, unless the key has expired between two pieces.
	if p.Expires != 0 && p.First {
		all = append(all, words("PEXPIREAT", t.key, p.Expires))
	} else if p.Expires != 0 {
		all = append(all, words("PEXPIREAT", t.key, p.Expires, "NX"))
	}
	all = append(all, fields...)
	if p.First {
		all = slices.Insert(all, 0, words("DEL", t.key))
	}
	_, err := t.do(w.ctx, all...)
	if err == nil {
		key.items += len(p.Items)
	}
	return err
}

// stringPart is the chunk size for a string that is too large for one write.
const stringPart = 512 << 10

func (w *writer) putString(t target, p *rdb.Piece, key *keyProgress) error {
	value := p.Items[0].Value
	set := words("SET", t.key, value)
	if p.Expires != 0 {
		set = append(set, words("PXAT", stringExpiry(p.Expires))...)
	}
	done := len(value)
	_, err := t.do(w.ctx, set)
	if errors.Is(err, tooLarge) && stringPart < done && done <= keystore.MaxString {
		set[2], done = value[:stringPart], stringPart
		_, err = t.do(w.ctx, set)
	}
	if err != nil {
		return err
	}
	key.items = 1
	for ; done < len(value) && err == nil; done += stringPart {
		part := []command{words("SETRANGE", t.key, done, value[done:min(done+stringPart, len(value))])}
		if p.Expires != 0 {
			part = append(part, words("PEXPIREAT", t.key, p.Expires, "NX"))
		}
		_, err = t.do(w.ctx, part...)
	}
	return err
}
