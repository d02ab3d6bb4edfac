package clientlib

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
)

// Update runs f, and commits its writes atomically if the records that it has read are unchanged.
// Otherwise it runs f again, until ctx ends or, without a deadline, for Options.Timeout. So f must
// have no other effects, and must tolerate reads that are inconsistent with each other.
//
// After repeated conflicts the servers reserve the keys for the next run, for at most a second. So
// Update does not starve if f takes less than that, and uses the same keys in each run.
//
// If f returns an error, nothing is written. Update returns that error unchanged, but only from a
// run whose reads were consistent. If a read fails, Update returns the error of the read.
func (t *Table) Update(ctx context.Context, f func(tx *Tx) error) error {
	ctx, cancel := t.client.bounded(ctx)
	defer cancel()
	tx := &Tx{ctx: ctx, table: t, began: time.Now(), records: map[txKey]*txRecord{}}
	for {
		if done, err := tx.run(f); done {
			return err
		}
		// It needs no pause: the next run waits in the servers' queues, where older ones go first.
		if ctx.Err() != nil {
			return &OpError{
				Op: opName(proto.CodeTransaction), Table: t.name, Partition: -1, Class: ErrRetriable,
				Cause: joined{ended(ctx), fmt.Errorf("%d conflicts with other writes", tx.conflicts)},
			}
		}
	}
}

// Tx tracks the reads and buffers the writes of a function that Update runs. Reads are repeatable,
// see the function's own writes, and are never hedged. Arguments are copied, and Update returns the
// error of a bad one. A Tx is for one goroutine at a time, and only until the function returns.
type Tx struct {
	ctx           context.Context
	table         *Table
	began         time.Time
	records       map[txKey]*txRecord
	read, written []*txRecord // by the current run
	snapshots     int         // requests that have returned records
	err           error       // of the first read that has failed
	conflicts     int
	reservation   uint64 // see txnwire.Request; 0 before reserveAfter conflicts
}

type txKey struct{ hashKey, sortKey string }

type txRecord struct {
	CompositeKey
	stored   []byte // not decompressed; nil if there is no record
	snapshot int    // the request that has returned stored, counted from 1; 0: none
	read     bool
	write    TxnOp // the latest, or zero
}

// Get returns the value of a record, or nil if there is none.
func (tx *Tx) Get(hashKey, sortKey []byte) ([]byte, error) {
	values, err := tx.BatchGet([]CompositeKey{{hashKey, sortKey}})
	if err != nil {
		return nil, err
	}
	return values[0], nil
}

// BatchGet is Get for several records, with at most one request.
func (tx *Tx) BatchGet(keys []CompositeKey) ([][]byte, error) {
	if tx.err != nil {
		return nil, tx.err
	}
	records := make([]*txRecord, len(keys))
	var missing []*txRecord
	for i, k := range keys {
		r := tx.record(k.HashKey, k.SortKey)
		records[i] = r
		if r.read || r.write.kind != 0 {
			continue
		}
		r.read, tx.read = true, append(tx.read, r)
		if r.snapshot == 0 {
			missing = append(missing, r)
		}
	}
	if tx.err = tx.fetch(missing); tx.err != nil {
		return nil, tx.err
	}
	values := make([][]byte, len(keys))
	for i, r := range records {
		var err error
		if values[i], err = r.value(tx.table.client.opt.Compressor); err != nil {
			tx.err = &OpError{
				Op: opName(proto.CodeTransactionRead), Table: tx.table.name, Partition: -1,
				Class: ErrRetriable, Cause: joined{ErrReply, err},
			}
			return nil, tx.err
		}
	}
	return values, nil
}

// Set is Table.Set at the commit.
func (tx *Tx) Set(hashKey, sortKey, value []byte) { tx.SetTTL(hashKey, sortKey, value, 0) }

// SetTTL is Table.SetTTL at the commit.
func (tx *Tx) SetTTL(hashKey, sortKey, value []byte, ttl time.Duration) {
	r := tx.record(hashKey, sortKey)
	tx.buffer(r, OpSetTTL(r.HashKey, r.SortKey, bytes.Clone(value), ttl))
}

// Del is Table.Del at the commit.
func (tx *Tx) Del(hashKey, sortKey []byte) {
	r := tx.record(hashKey, sortKey)
	tx.buffer(r, OpDel(r.HashKey, r.SortKey))
}

func (tx *Tx) buffer(r *txRecord, write TxnOp) {
	if r.write.kind == 0 {
		tx.written = append(tx.written, r)
	}
	r.write = write
}

func (tx *Tx) record(hashKey, sortKey []byte) *txRecord {
	key := txKey{string(hashKey), string(sortKey)}
	r := tx.records[key]
	if r == nil {
		r = &txRecord{CompositeKey: CompositeKey{bytes.Clone(hashKey), bytes.Clone(sortKey)}}
		tx.records[key] = r
	}
	return r
}

// value returns a copy of the record's value as the function sees it.
func (r *txRecord) value(c Compressor) ([]byte, error) {
	switch {
	case r.write.kind == txnwire.Put:
		return original(nil, r.write.value)
	case r.write.kind == txnwire.Delete, r.stored == nil:
		return nil, nil
	}
	return original(c, r.stored)
}

func (tx *Tx) newTxn() *Txn {
	x := tx.table.Txn()
	x.request.Age, x.request.Reservation = time.Since(tx.began), tx.reservation
	return x
}

func (tx *Tx) fetch(records []*txRecord) error {
	x := tx.newTxn()
	for _, r := range records {
		x.Then(OpGet(r.HashKey, r.SortKey))
	}
	result, err := x.commit(tx.ctx, nil)
	if err == nil {
		tx.remember(records, result)
	}
	return err
}

func (tx *Tx) remember(records []*txRecord, result *TxnResult) {
	tx.snapshots++
	for i, r := range records {
		r.stored, r.snapshot = result.Results[i].Value, tx.snapshots
	}
}

// run calls f and commits. After a conflict it returns false, with the records that f has read
// renewed for the next run.
func (tx *Tx) run(f func(*Tx) error) (done bool, err error) {
	began := time.Now()
	failure := f(tx)
	if tx.err != nil {
		return true, tx.err
	}
	if failure != nil {
		tx.written = nil
	}
	if len(tx.written) == 0 && tx.readOneSnapshot() {
		return true, failure
	}
	result, err := tx.transaction(time.Since(began)).commit(tx.ctx, nil)
	switch {
	case err != nil:
		return true, err
	case result.Succeeded:
		return true, failure
	}
	tx.remember(tx.read, result)
	for key, r := range tx.records {
		if !r.read {
			delete(tx.records, key)
		}
		r.read, r.write = false, TxnOp{}
	}
	tx.read, tx.written = nil, nil
	if tx.conflicts++; tx.conflicts == reserveAfter {
		tx.reservation = rand.Uint64() | 1
	}
	return false, nil
}

// readOneSnapshot reports whether a single request has returned all records that were read. They
// are consistent then, so a function that only reads busy records still ends.
func (tx *Tx) readOneSnapshot() bool {
	for _, r := range tx.read {
		if r.snapshot != tx.read[0].snapshot {
			return false
		}
	}
	return true
}

// A reservation makes other clients wait for a round trip, and for all of its time if this one
// dies. So it starts late and short, and doubles with each further conflict, up to the servers'
// limit.
const (
	reserveAfter     = 2
	minHold          = 50 * time.Millisecond
	maxHoldDoublings = 5
)

// transaction returns the commit of the current run, which has taken some time.
func (tx *Tx) transaction(took time.Duration) *Txn {
	x := tx.newTxn()
	if tx.reservation != 0 {
		x.request.Hold = (minHold + 2*took) << min(tx.conflicts-reserveAfter, maxHoldDoublings)
	}
	for _, r := range tx.read {
		check := CheckTypeBytesEqual
		if r.stored == nil {
			check = CheckTypeValueNotExist
		}
		x.If(Compare(r.HashKey, r.SortKey, check, r.stored)).Else(OpGet(r.HashKey, r.SortKey))
	}
	for _, r := range tx.written {
		x.Then(r.write)
	}
	return x
}
