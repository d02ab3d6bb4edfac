package wholekey

import (
	"context"
	"slices"
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// commandWriter writes one key with ordinary commands, for clusters without keystore.KeyWrite.
// Clients see a key of several pieces grow.
type commandWriter struct {
	Remote
	keep    bool
	started bool // the old key is gone
	items   int  // or bytes of a string
}

// put writes a piece idempotently.
func (w *commandWriter) put(ctx context.Context, p *keystore.Piece) (kept bool, err error) {
	if p.First && w.keep {
		if replies, err := w.Do(ctx, Words("EXISTS", w.Key)); err != nil || replies[0].Int() == 1 {
			return err == nil, err
		}
	}
	var all, fields []Command
	switch {
	case len(p.Items) == 0:
	case p.Kind == keystore.KindString:
		return false, w.putString(ctx, p)
	case p.Kind == keystore.KindStream:
		all = streamCommands(p)
	default:
		all, fields = elementCommands(p, w.items)
	}
	// The expiry is set while the key is small, and later elements inherit it. With NX it does
	// nothing, unless the key has expired between two pieces.
	if p.Expires != 0 && p.First {
		all = append(all, Words("PEXPIREAT", w.Key, p.Expires))
	} else if p.Expires != 0 {
		all = append(all, Words("PEXPIREAT", w.Key, p.Expires, "NX"))
	}
	all = append(all, fields...)
	if p.First {
		all = slices.Insert(all, 0, Words("DEL", w.Key))
	}
	if len(all) > 0 {
		_, err = w.Do(ctx, all...)
	}
	if err == nil {
		w.started, w.items = true, w.items+len(p.Items)
	}
	return false, err
}

func (w *commandWriter) putString(ctx context.Context, p *keystore.Piece) error {
	var all []Command
	var start []byte // the value of the SET that begins the string
	end := w.items
	for _, i := range p.Items {
		switch at := end + int(i.Gap); {
		case at == 0:
			start = i.Value
		case len(i.Value) == 0: // trailing zeros
			all = append(all, Words("SETRANGE", w.Key, at-1, []byte{0}))
		default:
			all = append(all, Words("SETRANGE", w.Key, at, i.Value))
		}
		end += int(i.Gap) + len(i.Value)
	}
	switch {
	case p.First && p.Expires != 0:
		all = slices.Insert(all, 0, Words("SET", w.Key, start, "PXAT", p.Expires))
	case p.First:
		all = slices.Insert(all, 0, Words("SET", w.Key, start))
	case p.Expires != 0:
		all = append(all, Words("PEXPIREAT", w.Key, p.Expires, "NX"))
	}
	_, err := w.Do(ctx, all...)
	if err == nil {
		w.started, w.items = true, end
	}
	return err
}

// abandon deletes the part of the key that was written.
func (w *commandWriter) abandon(ctx context.Context) (err error) {
	if w.started {
		_, err = w.Do(ctx, Words("DEL", w.Key))
	}
	return err
}

var adders = map[keystore.Kind]string{keystore.KindHash: "HSET", keystore.KindSet: "SADD", keystore.KindSorted: "ZADD", keystore.KindList: "RPUSH"}

// elementCommands returns the commands that add the items of a piece to a key that has a number of
// them, and those that set the expiries of fields.
func elementCommands(p *keystore.Piece, before int) (all, fields []Command) {
	add := Words(adders[p.Kind], p.Key)
	for _, i := range p.Items {
		switch p.Kind {
		case keystore.KindHash:
			add = append(add, i.Name)
		case keystore.KindSorted:
			add = append(add, resp.AppendFloat(nil, i.Score))
		}
		add = append(add, i.Value)
		if i.Expires != 0 {
			fields = append(fields, Words("HPEXPIREAT", p.Key, i.Expires, "FIELDS", 1, i.Name))
		}
	}
	all = []Command{add}
	if p.Kind == keystore.KindList { // removes the duplicates that a retry appends
		all = append(all, Words("LTRIM", p.Key, 0, before+len(p.Items)-1))
	}
	return all, fields
}

// streamCommands returns the idempotent commands that write a piece of a stream.
func streamCommands(p *keystore.Piece) (all []Command) {
	for _, item := range p.Items {
		var form Command
		switch s := item.Stream.(type) {
		case keystore.EntryPart:
			form = append(Words("ENTRY", s.ID), s.Fields...)
		case keystore.CountersPart:
			form = Words("COUNTERS", s.Last, s.MaxDeleted, s.Added)
		case keystore.GroupPart:
			form = Words("GROUP", s.Name, s.Last, s.Read)
		case keystore.ConsumerPart:
			form = Words("CONSUMER", s.Group, s.Name, s.Seen, s.Active)
		case keystore.PendingPart:
			form = Words("PENDING", s.Group, s.Consumer, s.ID, s.Delivered, s.Deliveries)
		}
		all = append(all, append(Words(keystore.StreamRestore, p.Key), form...))
	}
	return all
}

// exactExpiryWithin is the remaining time up to which a string keeps its expiry to the millisecond.
const exactExpiryWithin = 10 * time.Minute

// StringExpiry rounds a distant expiry up to a whole second, which saves a string a second record.
func StringExpiry(expires int64) int64 {
	if late := expires % 1000; late != 0 && expires < keystore.LastRounded && time.Until(time.UnixMilli(expires)) > exactExpiryWithin {
		return expires - late + 1000
	}
	return expires
}
