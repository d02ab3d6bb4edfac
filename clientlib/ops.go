package clientlib

import (
	"context"
	"time"

	"pegasus/netcore/proto"
)

// What TTL returns in place of seconds.
const (
	NoTTL    = -1 // the record does not expire
	NotFound = -2 // there is no record
)

// KeyValue is a record of a hash key.
type KeyValue struct{ SortKey, Value []byte }

// CompositeKey is the key of a record.
type CompositeKey struct{ HashKey, SortKey []byte }

// run carries out an operation whose arguments were encoded with err.
func (t *Table) run(ctx context.Context, p *pending, err error) error {
	if err == nil {
		err = t.checkSize(p)
	}
	if err != nil {
		return t.refused(p.Code, err)
	}
	for {
		if ctx.Err() != nil {
			p.table, p.part = t, -1
			return p.failure(ErrRetriable, ended(ctx))
		}
		if d, ok := ctx.Deadline(); ok {
			p.Timeout = max(time.Until(d), 1)
		}
		p.ctx = ctx
		t.Do(&p.Call)
		p.wait(ctx, t.client)
		if p.Err == nil || !p.full() {
			return p.explain(p.Err)
		}
		p.waitRoom(ctx)
	}
}

// Get returns the value of a record, nil if there is none. An empty value is not nil.
func (t *Table) Get(ctx context.Context, hashKey, sortKey []byte) ([]byte, error) {
	return t.get(ctx, hashKey, sortKey, t.client.opt.Compressor)
}

func (t *Table) get(ctx context.Context, hashKey, sortKey []byte, c Compressor) ([]byte, error) {
	p := newPending(proto.CodeGet)
	defer p.release()
	if err := t.run(ctx, p, p.encodeKey(hashKey, sortKey)); err != nil {
		return nil, err
	}
	return p.decodeGet(c)
}

// Set writes a record that does not expire, unless the table has a default time to live.
func (t *Table) Set(ctx context.Context, hashKey, sortKey, value []byte) error {
	return t.SetTTL(ctx, hashKey, sortKey, value, 0)
}

// SetTTL writes a record that expires after ttl; with 0 it is Set. A fraction of a second counts as a whole one.
// A negative ttl is refused with ErrArgument, here and in every other write except IncrTTL.
func (t *Table) SetTTL(ctx context.Context, hashKey, sortKey, value []byte, ttl time.Duration) error {
	expire, err := expiryAfter(ttl)
	if err != nil {
		return t.refused(proto.CodePut, err)
	}
	return t.set(ctx, hashKey, sortKey, value, expire)
}

// SetUntil is Set with the moment at which the record expires; zero: never. A fraction of a second
// counts as a whole one.
func (t *Table) SetUntil(ctx context.Context, hashKey, sortKey, value []byte, expires time.Time) error {
	return t.set(ctx, hashKey, sortKey, value, expireOn(expires))
}

func (t *Table) set(ctx context.Context, hashKey, sortKey, value []byte, expire int32) error {
	p := newPending(proto.CodePut)
	defer p.release()
	if err := t.run(ctx, p, p.encodeSet(t.client.opt.Compressor, hashKey, sortKey, value, expire)); err != nil {
		return err
	}
	return p.decodeUpdate()
}

// Del removes a record. It is no error if there is none.
func (t *Table) Del(ctx context.Context, hashKey, sortKey []byte) error {
	p := newPending(proto.CodeRemove)
	defer p.release()
	if err := t.run(ctx, p, p.encodeKey(hashKey, sortKey)); err != nil {
		return err
	}
	return p.decodeUpdate()
}

// TTL returns how many seconds a record has to live, NoTTL if it does not expire, NotFound if there is none.
func (t *Table) TTL(ctx context.Context, hashKey, sortKey []byte) (int, error) {
	p := newPending(proto.CodeTTL)
	defer p.release()
	if err := t.run(ctx, p, p.encodeKey(hashKey, sortKey)); err != nil {
		return 0, err
	}
	return p.decodeTTL()
}

// Exist tells whether there is a record.
func (t *Table) Exist(ctx context.Context, hashKey, sortKey []byte) (bool, error) {
	ttl, err := t.TTL(ctx, hashKey, sortKey)
	return err == nil && ttl != NotFound, err
}

// Incr adds to a record that holds a decimal number, or to 0 if there is none, and returns the sum. The record keeps its
// expiry. Like every write, it is executed at most once.
func (t *Table) Incr(ctx context.Context, hashKey, sortKey []byte, increment int64) (int64, error) {
	return t.IncrTTL(ctx, hashKey, sortKey, increment, 0)
}

// IncrTTL is Incr, and gives the record a new expiry when ttl is positive, none when it is negative.
func (t *Table) IncrTTL(ctx context.Context, hashKey, sortKey []byte, increment int64, ttl time.Duration) (int64, error) {
	p := newPending(proto.CodeIncr)
	defer p.release()
	if err := t.run(ctx, p, p.encodeIncr(hashKey, sortKey, increment, ttl)); err != nil {
		return 0, err
	}
	n, err := p.decodeIncr()
	if err != nil {
		return n, t.whyInvalid(ctx, p, err)
	}
	return n, nil
}

// SortKeyCount returns how many records a hash key has, or -1 if the server gave up counting.
func (t *Table) SortKeyCount(ctx context.Context, hashKey []byte) (int64, error) {
	p := newPending(proto.CodeSortkeyCount)
	defer p.release()
	if err := t.run(ctx, p, p.encodeCount(hashKey)); err != nil {
		return 0, err
	}
	return p.decodeCount()
}
