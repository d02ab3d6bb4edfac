package fromredis

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
)

const keysInFlight = 256

// writer replaces keys in the tables with the pieces that are read.
type writer struct {
	*Import
	ctx     context.Context
	writers map[*clientlib.Table]*wholekey.Writer
	// changed is set for keys that have changed since the snapshot. Their old values must be
	// deleted even if nothing replaces them.
	changed bool
}

func (m *Import) newWriter(ctx context.Context, changed bool) *writer {
	return &writer{Import: m, ctx: ctx, writers: map[*clientlib.Table]*wholekey.Writer{}, changed: changed}
}

func (w *writer) writerOf(table *clientlib.Table) *wholekey.Writer {
	if w.targets == nil {
		w.targets = map[*clientlib.Table]*wholekey.Target{}
	}
	if w.targets[table] == nil {
		w.targets[table] = &wholekey.Target{Table: table}
	}
	if w.writers[table] == nil {
		w.writers[table] = w.targets[table].NewWriter(w.ctx, wholekey.WriterOptions{InFlight: keysInFlight})
	}
	return w.writers[table]
}

// wait finishes the writer. err is the producer's error, which may only be a consequence of a
// failed write.
func (w *writer) wait(err error) error {
	for _, out := range w.writers {
		err = cmp.Or(out.Close(), err)
	}
	return err
}

func (w *writer) add(p *rdb.Piece) error {
	table, named := w.Tables[p.DB]
	if table == nil {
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
	if slices.ContainsFunc(p.Items, func(i keystore.Item) bool { return i.Expires != 0 }) {
		w.expiringFields.Store(true)
	}
	if p.Kind == keystore.KindString {
		p.Expires = wholekey.StringExpiry(p.Expires)
	}
	out := w.writerOf(table)
	switch expired := isExpired(p.Expires); {
	case p.Unread == "" && !expired:
		return out.Add(&p.Piece, func(r wholekey.Result) error { return w.finish(p, string(r.Refusal), false) })
	case !p.Last:
		return nil
	default:
		return cmp.Or(out.Abandon(), w.finish(p, p.Unread, expired))
	}
}

// finish accounts for a key after its last piece. why is the reason if it was not written.
func (w *writer) finish(p *rdb.Piece, why string, expired bool) error {
	if w.changed && (why != "" || expired) {
		_, err := wholekey.Remote{Table: w.Tables[p.DB], Key: p.Key}.Do(w.ctx, words("DEL", p.Key))
		if err != nil && !errors.Is(err, wholekey.TooLong) {
			return err
		}
	}
	switch {
	case why != "" && !expired:
		return w.omit(Omission{p.DB, p.Key, why})
	case w.changed:
	case expired:
		w.Expired.Add(1)
	default:
		w.Written.Add(1)
	}
	return nil
}
