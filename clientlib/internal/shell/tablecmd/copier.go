package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

const (
	// maxLag is the maximum lag of the copy when writes are blocked.
	maxLag = time.Second
	// idleTime is how long a feed must deliver nothing to count as idle. A reply may be slow.
	idleTime = 500 * time.Millisecond
	// stallTime is how long a lag may fail to shrink before writes are blocked regardless.
	stallTime = 10 * time.Second
	// retainInterval is a tenth of the time for which servers keep the log for an idle reader.
	retainInterval = time.Minute
	// A batch of changes is written when it has so many records or bytes, or is so old. Only the
	// last change of a record is written.
	batchRecords = 2000
	batchBytes   = 32 << 20
	batchTime    = 200 * time.Millisecond
)

// copier keeps a copy of a table's records up to date.
type copier struct {
	*cli.Call
	table  string
	copyID int32

	client               *clientlib.Client
	from, to             *clientlib.Table
	fromLayout, toLayout keystore.Layout
	feed                 *clientlib.Changes
	pending              map[string]*clientlib.Change // read from the feed and not yet written
}

// fill copies the table, and follows its changes until the copy has nearly caught up.
func (c *copier) fill(original *proto.AppInfo) error {
	o, err := c.ClientOptions(&c.Cluster)
	if err != nil {
		return err
	}
	o.MetaPatience, o.Observer = cli.MetaRefusalTimeout, &c.Waiting
	o.Compressor = nil // values are copied as they are stored
	if c.client, err = clientlib.Dial(o); err != nil {
		return err
	}
	client := c.client
	if err := client.WaitHealthy(c.Ctx, proto.CopyName(c.table), int(original.MaxReplicaCount)); err != nil {
		return err
	}
	if c.from, err = client.OpenTable(c.Ctx, c.table); err != nil {
		return err
	}
	if c.to, err = client.OpenTable(c.Ctx, proto.CopyName(c.table)); err != nil {
		return err
	}
	c.fromLayout, c.toLayout = keystore.LayoutNamed(c.from.RedisLayout()), keystore.LayoutNamed(c.to.RedisLayout())
	if c.feed, err = c.from.Changes(c.Ctx, nil); err != nil {
		return err
	}
	if c.from.ID() != original.AppID || c.to.ID() != c.copyID {
		return clientlib.ErrTableReplaced
	}
	c.pending = map[string]*clientlib.Change{}
	if err := c.copyAll(); err != nil {
		return err
	}
	return c.follow(c.Ctx, false)
}

func (c *copier) close() {
	if c.feed != nil {
		_ = c.feed.Close() // always nil
	}
	if c.client != nil {
		_ = c.client.Close() // likewise
	}
}

// copyAll copies the existing records. Concurrent changes arrive through the feed. A split ends the
// scan, which starts over once: the feed cannot follow from two splits behind.
func (c *copier) copyAll() error {
	defer repeat(c.Ctx, retainInterval, c.retainLog)()
	if err := c.scan(); !errors.Is(err, clientlib.ErrPartitionsChanged) {
		return err
	}
	if err := awaitSplit(c.Call, c.table); err != nil {
		return err
	}
	return c.scan()
}

// retainLog reads from the feed's position without advancing it, because servers keep the log only
// for a reader that is active. If that fails for too long, the feed reports it.
func (c *copier) retainLog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if again, err := c.from.Changes(ctx, c.feed.Token()); err == nil {
		_, _ = again.Next(ctx) // it asks every partition
		<-ctx.Done()
		_ = again.Close() // always nil
	}
}

// scan copies the records of all partitions, and fails if their number changes meanwhile.
func (c *copier) scan() error {
	r := sweep.Request{WithTTL: true, Batch: 500}
	parts := sweep.All(c.from)
	bar := datacmd.Bar(c.Call, "copying", parts, &r, false)
	defer bar.Stop()
	err := sweep.Table(c.Ctx, c.from, r, parts, sweep.Parallel, func(_ int, rows []*clientlib.Record) error {
		bar.Items(len(rows))
		return datacmd.InFlight(c.Call, datacmd.Writers, func(start func(func(context.Context) error) error) error {
			for _, row := range rows {
				change := &clientlib.Change{HashKey: row.HashKey, SortKey: row.SortKey, Value: row.Value, Expires: row.Expires}
				if err := start(func(ctx context.Context) error { return c.apply(ctx, change) }); err != nil {
					return err
				}
			}
			return nil
		})
	}, func(int) { bar.Part() })
	if err == nil && c.from.Partitions() != len(parts) { // split before the scanners were made
		return clientlib.ErrPartitionsChanged
	}
	return err
}

// drain applies all remaining changes of a table that refuses writes.
func (c *copier) drain(ctx context.Context) error {
	// A feed that starts now has reached its end when every partition reports no more changes.
	rest, err := c.from.Changes(ctx, c.feed.Token())
	if err != nil {
		return err
	}
	_ = c.feed.Close() // always nil
	c.feed = rest
	return c.follow(ctx, true)
}

// catchUp decides when a copy has come as close to its original as it can while clients write.
type catchUp struct {
	busy   time.Time     // when the last change was written, or the start
	least  time.Duration // the smallest lag so far; 0: none
	shrunk time.Time     // when that was measured
}

// done takes the time of the oldest change in a batch that has been written, or zero if it had
// none. The newest change may come from another partition than a backlog.
func (u *catchUp) done(now, oldest time.Time) bool {
	if oldest.IsZero() {
		return now.Sub(u.busy) >= idleTime
	}
	lag := now.Sub(oldest)
	if u.busy = now; u.least == 0 || lag < u.least {
		u.least, u.shrunk = lag, now
	}
	return lag < maxLag || now.Sub(u.shrunk) >= stallTime
}

// follow applies the feed's changes until its end, or until it has nearly caught up.
func (c *copier) follow(ctx context.Context, toEnd bool) error {
	progress := catchUp{busy: time.Now()}
	for {
		oldest, err := c.gather(ctx, toEnd)
		if err != nil {
			return err
		}
		err = datacmd.InFlight(c.Call, datacmd.Writers, func(start func(func(context.Context) error) error) error {
			for _, change := range c.pending {
				if err := start(func(ctx context.Context) error { return c.apply(ctx, change) }); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		clear(c.pending)
		if c.feed.AtEnd() || !toEnd && progress.done(time.Now(), oldest) {
			return nil
		}
	}
}

// gather reads a batch of changes into pending, and returns the time of the oldest one.
func (c *copier) gather(ctx context.Context, hurry bool) (oldest time.Time, err error) {
	wait := batchTime
	if hurry {
		wait /= 10
	}
	batch, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for size := 0; len(c.pending) < batchRecords && size < batchBytes; {
		change, err := c.feed.Next(batch)
		if err != nil {
			if ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
				err = nil
			}
			return oldest, err
		}
		c.pending[fmt.Sprintf("%d %s%s", len(change.HashKey), change.HashKey, change.SortKey)] = change
		size += len(change.Value)
		if oldest.IsZero() || change.Time.Before(oldest) {
			oldest = change.Time
		}
	}
	return oldest, nil
}

// apply writes a change to the copy. It names the copy by its ID: while this shell was stopped,
// another one may have created a new copy with the same name.
func (c *copier) apply(ctx context.Context, change *clientlib.Change) error {
	raw, err := c.place(change)
	switch {
	case err != nil && change.Deleted:
		return nil // the copy cannot have the record
	case err != nil:
		return fmt.Errorf("the record with hash key %.100q and sort key %.100q cannot move to the new layout: %w; delete it or move it to another table",
			change.HashKey, change.SortKey, err)
	}
	code, args := proto.CodeRemove, proto.AppendBlobArg(nil, raw)
	if !change.Deleted {
		put := proto.PutRequest{Key: raw, Value: change.Value}
		if !change.Expires.IsZero() {
			put.Expire = int32(uint32(change.Expires.Unix() - engine.EpochOffset))
		}
		code, args = proto.CodePut, put.AppendArgs(nil)
	}
	result, err := c.to.ExecOn(ctx, c.copyID, code, proto.RawKeyHash(raw), args)
	var resp proto.UpdateResponse
	if err == nil {
		err = resp.DecodeResult(result)
	}
	if err == nil && resp.Error != proto.StorageOK {
		err = &clientlib.ServerError{Status: resp.Error}
	}
	return err
}

// place returns the raw key of a record in the copy.
func (c *copier) place(change *clientlib.Change) ([]byte, error) {
	if c.fromLayout == c.toLayout {
		return clientlib.RawKey(nil, change.HashKey, change.SortKey)
	}
	return c.fromLayout.Move(change.HashKey, change.SortKey, c.toLayout)
}
