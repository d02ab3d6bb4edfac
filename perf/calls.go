package perf

import (
	"context"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
)

// callTimeout bounds a call of RunCalls, with its retries.
const callTimeout = 10 * time.Second

// Caller is one of the goroutines of RunCalls.
type Caller struct {
	Number int
	Table  *clientlib.Table // nil for etcd

	etcd      *etcdSlot
	call      func(context.Context, *Caller) error
	succeeded atomic.Int64
}

// Change returns the new values of records, or nil to write nothing. It may run several times.
type Change func(values [][]byte) [][]byte

// RunCalls is Run for a closed load whose operations are calls of a function. The store is etcd if
// that is the driver, and otherwise the table. It also returns each caller's number of successes.
func RunCalls(ctx context.Context, c Config, call func(context.Context, *Caller) error) (*Report, []float64, error) {
	d := &callDriver{Driver: &Pegasus{Metas: c.Metas, Table: c.Table, Blocking: true}, call: call}
	if etcd, ok := c.Driver.(*Etcd); ok {
		d.Driver = etcd
	}
	c.Driver, c.Work.Mix = d, Mix{Put: 1}
	c.During = func(context.Context) error { // the warm-up is over
		for _, caller := range d.callers {
			caller.succeeded.Store(0)
		}
		return nil
	}
	r, err := Run(ctx, c)
	var counts []float64
	for _, caller := range d.callers {
		counts = append(counts, float64(caller.succeeded.Load()))
	}
	return r, counts, err
}

// Update reads the records of some hash keys and writes their change atomically. It retries after
// a conflict.
func (c *Caller) Update(ctx context.Context, keys [][]byte, change Change) error {
	if c.etcd != nil {
		return c.etcd.update(ctx, keys, change)
	}
	records := make([]clientlib.CompositeKey, len(keys))
	for i, key := range keys {
		records[i].HashKey = key
	}
	return c.Table.Update(ctx, func(tx *clientlib.Tx) error {
		values, err := tx.BatchGet(records)
		if err != nil {
			return err
		}
		for i, value := range change(values) {
			tx.Set(keys[i], nil, value)
		}
		return nil
	})
}

// callDriver replaces the slots of a driver by callers.
type callDriver struct {
	Driver
	call    func(context.Context, *Caller) error
	callers []*Caller
}

func (d *callDriver) Dial(ctx context.Context, depth int) (Conn, error) {
	conn, err := d.Driver.Dial(ctx, depth)
	return callConn{conn, d}, err
}

type callConn struct {
	Conn
	driver *callDriver
}

func (c callConn) Slot() Slot {
	caller := &Caller{Number: len(c.driver.callers), call: c.driver.call}
	switch slot := c.Conn.Slot().(type) {
	case blockingSlot:
		caller.Table = slot.table
	case *etcdSlot:
		caller.etcd = slot
	}
	c.driver.callers = append(c.driver.callers, caller)
	return callSlot{caller}
}

type callSlot struct{ *Caller }

func (s callSlot) Blocks() bool { return true }

func (s callSlot) Start(op *Op) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	err := s.call(ctx, s.Caller)
	if err == nil {
		s.succeeded.Add(1)
	}
	op.Done(false, err)
}
