package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/clientlib/tabular"
	"pegasus/engine/redis/keystore"
)

// keyWriter writes the Redis keys of a file. It implements keyActions.
type keyWriter struct {
	w    *writer
	ctx  context.Context
	file string
	keys *wholekey.Writer
	// repeated is the number of the next actions that an interrupted import had completed.
	repeated int64

	fields     []*keyRow // of one hash, not sent yet
	fieldBytes int
}

const (
	// maxFields is the number of hash fields in a request.
	maxFields = 256
	// maxRetained is the number of records up to which a key is written in the background. Its rows
	// stay in memory in case the servers refuse it.
	maxRetained = 256
)

// writeKeys writes sorted rows after the records that the writer has taken so far.
func (w *writer) writeKeys(ctx context.Context, file string, rows *keyRows) error {
	if err := w.flush(ctx); err != nil {
		return err
	}
	keys := w.target.NewWriter(ctx, wholekey.WriterOptions{Keep: w.m.NoOverwrite})
	w.keys = &keyWriter{w: w, ctx: ctx, file: file, keys: keys, repeated: w.next.Actions}
	err := w.m.newKeyPlan(w.keys).run(ctx, rows)
	if err == nil {
		err = w.drain(ctx)
	}
	if closed := keys.Close(); err != nil || closed != nil {
		return errors.Join(err, distinct(closed, err)) // w.keys stays set: the counts are incomplete
	}
	w.keys = nil
	return nil
}

// distinct returns err unless known includes it.
func distinct(err, known error) error {
	if errors.Is(known, err) {
		return nil
	}
	return err
}

// act runs an action unless it was completed before an interruption, and saves the position.
func (k *keyWriter) act(action func() error) error {
	if k.repeated > 0 {
		k.repeated--
		return nil
	}
	if err := action(); err != nil {
		return err
	}
	k.w.next.Actions++
	return k.w.flushIfDue(k.ctx)
}

// pace applies the rate limit to a number of records.
func (k *keyWriter) pace(records int) error {
	for ; k.w.limit != nil && records > 0; records-- {
		if err := k.w.limit.Wait(k.ctx); err != nil {
			return err
		}
	}
	return nil
}

func (k *keyWriter) native(r *keyRow) error {
	return k.act(func() error {
		// A string may have to replace a collection, and a batch hides which record conflicts.
		defer func(was bool) { k.w.singly = was }(k.w.singly)
		k.w.singly = k.w.singly || r.role == keystore.RoleString
		return k.w.write(k.ctx, &r.Record, func() (*tabular.RowError, []string) {
			return r.refused(k.file, clientlib.ErrRefused), tabular.Columns
		})
	})
}

func (k *keyWriter) internal() error {
	return k.act(func() error {
		k.w.next.Skipped.Internal++
		return nil
	})
}

func (k *keyWriter) superseded() error {
	return k.act(func() error { return k.settle(&keyRow{}, 1, k.w.m.NoOverwrite) })
}

func (k *keyWriter) invalid(r *keyRow) error {
	return k.act(func() error {
		var row rejectedRow
		if err := json.Unmarshal(r.Value, &row); err != nil {
			return err
		}
		return k.w.reject(row, fmt.Errorf("%s:%d: the row is invalid", row.File, row.Line))
	})
}

func (k *keyWriter) reject(r *keyRow, cause error) error {
	return k.act(func() error { return k.refuse(cause, r) })
}

func (k *keyWriter) refuse(cause error, rows ...*keyRow) error {
	for _, r := range rows {
		if err := k.w.refuse(r.refused(k.file, cause), tabular.Columns); err != nil {
			return err
		}
	}
	return nil
}

// settle counts a number of records like r as done. kept says that the table had their key.
func (k *keyWriter) settle(r *keyRow, records int64, kept bool) error {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	counts := &k.w.alone
	switch {
	case r.Deleted:
		counts.Deleted += records
	case !isLive(r):
		counts.Expired += records
	case kept:
		counts.Existed += records
	default:
		counts.Written += records
	}
	return nil
}

func (k *keyWriter) script(r *keyRow) error {
	return k.act(func() error {
		if r.Deleted { // other clients may still need it
			k.w.next.Skipped.Internal++
			return nil
		}
		if isLive(r) {
			if err := k.w.target.CopyScript(k.ctx, &clientlib.Record{SortKey: r.SortKey, Value: r.Value, Expires: r.Expires}, k.w.m.NoOverwrite); err != nil {
				return err
			}
		}
		return k.settle(r, 1, false)
	})
}

// remove deletes a key whose rows have expired or are deletions.
func (k *keyWriter) remove(r *keyRow, records int64) error {
	if !k.w.m.NoOverwrite || r.Deleted {
		err := k.w.inBackground(k.ctx, func() error {
			_, err := wholekey.Remote{Table: k.w.m.Table, Key: r.HashKey}.Do(k.ctx, wholekey.Words("DEL", r.HashKey))
			return err
		})
		if err != nil {
			return err
		}
	}
	return k.settle(r, records, false)
}

func (k *keyWriter) str(rows []*keyRow) error {
	return k.act(func() error {
		r := rows[0]
		if err := k.pace(len(rows)); err != nil {
			return err
		}
		if !isLive(r) {
			return k.remove(r, int64(len(rows)))
		}
		p := &keystore.Piece{Key: r.HashKey, Kind: keystore.KindString, Items: []keystore.Item{{Value: r.Value}}, First: true, Last: true}
		if len(rows) > 1 {
			p.Expires = keystore.ExactExpiry(rows[1].Value, r.Expires.Unix())
		} else {
			p.Expires = keystore.DeadlineOfRecord(r.Expires)
		}
		return k.keys.Add(p, func(result wholekey.Result) error {
			if result.Refusal != "" {
				return k.refuse(result.Refusal, rows...)
			}
			return k.settle(r, int64(len(rows)), result.Kept)
		})
	})
}

func (k *keyWriter) collection(c *collection) error {
	return k.act(func() error {
		switch {
		case c.expired():
			gone := *c.head
			gone.Expires = longExpired
			return k.remove(&gone, c.records)
		case c.key == nil:
			k.w.next.Skipped.Internal += c.records
			return nil
		}
		return k.writeCollection(c)
	})
}

func (k *keyWriter) writeCollection(c *collection) error {
	refuse := func(cause error) error { return c.eachRow(func(r *keyRow) error { return k.refuse(cause, r) }) }
	background := c.records <= maxRetained || k.w.m.Rejects == ""
	if background {
		rows := []*keyRow{c.head} // enough for an error message
		if k.w.m.Rejects != "" {
			rows = nil
			if err := c.eachRow(func(r *keyRow) error { rows = append(rows, r); return nil }); err != nil {
				return err
			}
		}
		refuse = func(cause error) error { return k.refuse(cause, rows...) }
	}
	head, records := c.leader(), c.records
	err := c.pieces(func(p *keystore.Piece) error {
		if err := k.pace(len(p.Items)); err != nil {
			return err
		}
		return k.keys.Add(p, func(result wholekey.Result) error {
			if result.Refusal != "" {
				return refuse(result.Refusal)
			}
			return k.settle(head, records, result.Kept)
		})
	})
	switch {
	case errors.As(err, new(incompleteError)):
		return errors.Join(k.keys.Abandon(), refuse(err))
	case err != nil || background:
		return err
	}
	return k.keys.Flush()
}

func (k *keyWriter) field(r *keyRow) error {
	return k.act(func() error {
		size := 3*len(r.HashKey) + 2*len(r.SortKey) + len(r.Value) + fieldOverhead
		if len(k.fields) > 0 && (!r.sameKey(k.fields[0]) || len(k.fields) == maxFields || k.fieldBytes+size > k.w.large) {
			if err := k.sendFields(); err != nil {
				return err
			}
		}
		k.fields, k.fieldBytes = append(k.fields, r), k.fieldBytes+size
		return k.pace(1)
	})
}

// fieldOverhead bounds the framing of the commands for one field.
const fieldOverhead = 128

// sendFields starts to write the collected fields. They are added to the hash, as HSET does.
func (k *keyWriter) sendFields() error {
	rows := k.fields
	k.fields, k.fieldBytes = nil, 0
	if rows == nil {
		return nil
	}
	return k.w.inBackground(k.ctx, func() error {
		kept, err := k.writeFields(rows)
		if refusal := wholekey.Refusal(""); errors.As(err, &refusal) {
			return k.refuse(refusal, rows...)
		}
		for i := 0; i < len(rows) && err == nil; i++ {
			err = k.settle(rows[i], 1, kept[i])
		}
		return err
	})
}

// writeFields writes fields of one hash, and reports which of them existed and were kept.
func (k *keyWriter) writeFields(rows []*keyRow) (kept []bool, err error) {
	name, keep := rows[0].HashKey, k.w.m.NoOverwrite
	expiry := func(r *keyRow) wholekey.Command {
		return wholekey.Words("HPEXPIREAT", name, r.Expires.UnixMilli(), "FIELDS", 1, keystore.FieldOf(r.SortKey))
	}
	var commands, expiries []wholekey.Command
	for _, r := range rows {
		field := keystore.FieldOf(r.SortKey)
		switch {
		case isLive(r) && keep:
			commands = append(commands, wholekey.Words("HSETNX", name, field, r.Value))
		case isLive(r):
			commands = append(commands, wholekey.Words("HSET", name, field, r.Value))
			if !r.Expires.IsZero() {
				expiries = append(expiries, expiry(r))
			}
		case keep && !r.Deleted: // no effect, but each row needs a reply
			commands = append(commands, wholekey.Words("HEXISTS", name, field))
		default:
			commands = append(commands, wholekey.Words("HDEL", name, field))
		}
	}
	key := wholekey.Remote{Table: k.w.m.Table, Key: name}
	replies, err := key.Do(k.ctx, append(commands, expiries...)...)
	kept = make([]bool, len(rows))
	if err != nil || !keep {
		return kept, err
	}
	for i, r := range rows {
		if kept[i] = replies[i].Int() == 0; !kept[i] && r.Expires.After(time.Now()) {
			expiries = append(expiries, expiry(r))
		}
	}
	if expiries != nil {
		_, err = key.Do(k.ctx, expiries...)
	}
	return kept, err
}

// drain sends the collected fields and waits for the keys in flight.
func (k *keyWriter) drain() error {
	if err := k.sendFields(); err != nil {
		return err
	}
	return k.keys.Flush()
}
