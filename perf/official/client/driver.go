// Package client is the Go client of Apache Pegasus as a perf.Driver. Each caller is a goroutine
// that waits for its answer, as in applications. It does not know any scenario.
package client

import (
	"context"
	"errors"
	"io"
	"log"
	"slices"
	"time"

	"pegasus/perf"
)

// New returns the driver for a table. store names the system in reports.
func New(store string, metas []string, table string) perf.Driver {
	return &driver{store, metas, table}
}

// The client's own logger writes a file into the working directory.
func init() { setLogger(log.New(io.Discard, "", 0)) }

// driver is the official client as a store that can be put under load.
type driver struct {
	store string // "pegasus", "floor"
	metas []string
	table string
}

func (d *driver) Name() string { return d.store + ", official Go client" }

func (d *driver) Supports(k perf.Kind) bool {
	return slices.Contains([]perf.Kind{perf.Get, perf.Put, perf.Incr, perf.MultiGet, perf.MultiPut, perf.TableScan}, k)
}

func (d *driver) Servers(ctx context.Context) []perf.Server {
	return (&perf.Pegasus{Metas: d.metas, Table: d.table}).Servers(ctx)
}

type conn struct {
	client  officialClient
	table   tableConnector
	callers int
}

func (d *driver) Dial(ctx context.Context, _ int) (perf.Conn, error) {
	client := newClient(d.metas)
	table, err := client.OpenTable(ctx, d.table)
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return &conn{client: client, table: table}, nil
}

func (c *conn) Slot() perf.Slot {
	c.callers++
	return &caller{table: c.table, number: c.callers}
}

// Close waits for the client's connections, of which one that is being read has nothing to tell any
// more.
func (c *conn) Close() { _ = errors.Join(c.table.Close(), c.client.Close()) }

type caller struct {
	table   tableConnector
	number  int     // says which partition it scans
	scanner scanner // nil: it begins again
}

func (c *caller) Blocks() bool { return true }

// timeout bounds one operation; the client has none of its own.
const timeout = 10 * time.Second

func (c *caller) Start(op *perf.Op) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	sortKey := op.SortKey
	if sortKey == nil {
		sortKey = []byte{} // the client refuses nil
	}
	switch op.Kind {
	case perf.Get:
		value, err := c.table.Get(ctx, op.HashKey, sortKey)
		op.Done(err == nil && value == nil, err)
	case perf.Put:
		op.Done(false, c.table.Set(ctx, op.HashKey, sortKey, op.Value(0)))
	case perf.Incr:
		_, err := c.table.Incr(ctx, op.HashKey, sortKey, 1)
		op.Done(false, err)
	case perf.MultiGet: // all of a hash key, which is a range
		rows, _, err := c.table.MultiGetOpt(ctx, op.HashKey, nil, &multiGetOptions{StartInclusive: true, MaxFetchCount: op.N + 1})
		op.Done(len(rows) < op.N, err)
	case perf.MultiPut:
		values := make([][]byte, op.N)
		for i := range values {
			values[i] = op.Value(i)
		}
		op.Done(false, c.table.MultiSet(ctx, op.HashKey, op.SortKeys(), values))
	case perf.TableScan:
		op.Done(false, c.scan(ctx, op.N))
	}
}

// scan reads the next records of its partition, and the first ones after the last.
func (c *caller) scan(ctx context.Context, records int) error {
	for read := 0; read < records; {
		if c.scanner == nil {
			all, err := c.table.GetUnorderedScanners(ctx, perf.MaxDepth, &scannerOptions{BatchSize: records})
			if err != nil {
				return err
			}
			c.scanner = all[c.number%len(all)]
		}
		switch done, _, _, _, err := c.scanner.Next(ctx); {
		case err != nil:
			return err
		case done:
			c.scanner = nil
		default:
			read++
		}
	}
	return nil
}
