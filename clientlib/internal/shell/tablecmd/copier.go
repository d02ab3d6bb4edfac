package tablecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

const (
	// blockGoal is the predicted time of the remaining writes at which clients may be blocked. It
	// leaves most of a second for the steps of the exchange and the clients' retries.
	blockGoal = 400 * time.Millisecond
	// The scan stops after each scanSlice, until the remaining writes are within scanGoal. So the
	// servers keep only seconds of log for the copy.
	scanSlice = 2 * time.Second
	scanGoal  = time.Second
	// maxRound bounds a round of the catch-up.
	maxRound = time.Second
	// drainPoll is how often the last round checks for the end of the feed.
	drainPoll = 5 * time.Millisecond
	// waitPause separates the rounds of a copy that waits for the cluster.
	waitPause = 200 * time.Millisecond
	// writeTimeout is the least time for a write to the copy, whose store may stall.
	writeTimeout = time.Minute
	// retainInterval is a tenth of the time for which servers keep the log for an idle reader.
	retainInterval = time.Minute
)

// copier keeps a copy of a table's records up to date.
type copier struct {
	*cli.Call
	table      string
	copyID     int32
	partitions int32 // of the copy
	batched    bool  // the copy has proto.EnvBatched
	progress   interface {
		Update(now time.Time, progress, reason string)
		Erase()
	}

	client               *clientlib.Client
	from, to             *clientlib.Table
	fromLayout, toLayout keystore.Layout
	keepsKeys            bool // records are copied as they are, including native ones
	feed                 *clientlib.Changes
	writer               *copyWriter
	positions            []scanPosition // by partition, during the first scan

	scanned, scannedBytes atomic.Int64
	changes               int64  // read from the feed
	waitsFor              string // shown with the progress
}

// fill copies the records that the table has. Later changes arrive through the feed.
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
	c.keepsKeys = sameHashKeys(c.from.RedisLayout(), c.to.RedisLayout())
	if c.feed, err = c.from.Changes(c.Ctx, nil); err != nil {
		return err
	}
	if c.from.ID() != original.AppID || c.to.ID() != c.copyID {
		return clientlib.ErrTableReplaced
	}
	c.writer = newCopyWriter(c.partitions, c.send)
	for first := true; ; first = false {
		if err := c.scan(original.AppID, first); !errors.Is(err, errScanSplit) {
			return err
		}
		if err := c.followSplit(); err != nil {
			return err
		}
	}
}

func (c *copier) close() {
	c.progress.Erase()
	if c.feed != nil {
		_ = c.feed.Close() // always nil
	}
	if c.client != nil {
		_ = c.client.Close() // likewise
	}
}

// scanPosition is the progress of the scan in a partition.
type scanPosition struct {
	token []byte // nil at the end
	last  []byte // the raw key of the last record
}

// errScanSplit ends a scan, which has to start over.
var errScanSplit = errors.New("the table was split during the scan")

// scan copies all records, in slices that alternate with the feed. Each slice opens a new scanner,
// so its records are not older than the changes before it; the changes after it are repeated in
// order.
func (c *copier) scan(original int32, first bool) error {
	options := (&sweep.Request{WithTTL: true}).Options()
	scanners, err := c.from.GetUnorderedScanners(c.Ctx, c.from.Partitions(), options)
	if err != nil {
		return err
	}
	if c.from.ID() != original {
		return clientlib.ErrTableReplaced
	}
	var positions []scanPosition
	var left []int
	for part, s := range scanners {
		positions, left = append(positions, scanPosition{token: s.Token()}), append(left, part)
	}
	if first { // otherwise the copy may have any record already
		c.positions = positions
		defer func() { c.positions = nil }()
	}
	c.scanned.Store(0)
	c.scannedBytes.Store(0)
	for {
		end := time.Now().Add(scanSlice)
		stopRetaining := repeat(c.Ctx, retainInterval, c.retainLog)
		stopShowing := repeat(c.Ctx, waitPause, func(context.Context) { c.show("") })
		err := sweep.EachPart(c.Ctx, left, sweep.Parallel, func(ctx context.Context, part int) error {
			return c.scanUntil(ctx, end, &positions[part], options)
		}, func(int) {})
		stopShowing()
		stopRetaining()
		left = slices.DeleteFunc(left, func(part int) bool { return positions[part].token == nil })
		switch {
		case errors.Is(err, clientlib.ErrPartitionsChanged):
			return errScanSplit
		case err != nil:
			return err
		case len(left) == 0:
			return c.writer.flush(c.Ctx)
		}
		if err := c.catchUp(scanGoal); err != nil {
			return err
		}
	}
}

// scanUntil continues the scan of a partition. An unbatched copy scans to the end, because the feed
// of an older server may be ahead of its reads.
func (c *copier) scanUntil(ctx context.Context, end time.Time, at *scanPosition, o *clientlib.ScannerOptions) error {
	s, err := c.from.ResumeScanner(ctx, at.token, o)
	if err != nil {
		return err
	}
	defer s.Close()
	for !c.batched || time.Now().Before(end) {
		r, err := s.NextRecord(ctx)
		if r == nil {
			at.token = nil
			return err
		}
		c.scanned.Add(1)
		c.scannedBytes.Add(int64(len(r.HashKey) + len(r.SortKey) + len(r.Value)))
		if err := c.apply(ctx, &clientlib.Change{HashKey: r.HashKey, SortKey: r.SortKey, Value: r.Value, Expires: r.Expires}); err != nil {
			return err
		}
		if at.last, err = clientlib.RawKey(at.last[:0], r.HashKey, r.SortKey); err != nil {
			return err
		}
	}
	at.token = s.Token()
	return nil
}

// aheadOfScan reports whether a change can be skipped, because its record is yet to be scanned.
func (c *copier) aheadOfScan(change *clientlib.Change) bool {
	if c.positions == nil {
		return false
	}
	raw, err := clientlib.RawKey(nil, change.HashKey, change.SortKey)
	if err != nil {
		return false
	}
	at := &c.positions[proto.RawKeyHash(raw)%uint64(len(c.positions))]
	return at.token != nil && bytes.Compare(raw, at.last) > 0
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

func (c *copier) show(lag string) {
	text := fmt.Sprintf("copied %d records (%.0f MiB) and %d changes", c.scanned.Load(), float64(c.scannedBytes.Load())/(1<<20), c.changes)
	c.progress.Update(time.Now(), text+lag, c.waitsFor)
}

// catchUp applies changes until the remaining ones are predicted to take no longer than goal.
func (c *copier) catchUp(goal time.Duration) error {
	mark, err := c.mark()
	if err != nil || mark.Behind == 0 {
		return err
	}
	for rule := newCatchUp(goal, mark.Behind); ; {
		began, before := time.Now(), c.changes
		ctx, cancel := context.WithTimeout(c.Ctx, maxRound)
		err := c.applyChanges(ctx, c.feed.NextBeforeMark)
		cancel()
		if err == nil {
			err = c.writer.flush(c.Ctx)
		}
		if err == nil {
			mark, err = c.mark()
		}
		if err != nil {
			return err
		}
		done, err := rule.add(round{took: time.Since(began), records: c.changes - before, read: mark.Read, behind: mark.Behind})
		if done || err != nil {
			return err
		}
		c.show(fmt.Sprintf(", about %.0f changes behind", rule.records(mark.Behind)))
	}
}

// mark outlasts a failover, as the feed does.
func (c *copier) mark() (clientlib.FeedProgress, error) {
	for {
		p, err := c.feed.Mark(c.Ctx)
		if !isTransient(err) || !pause(c.Ctx, stepPause) {
			return p, err
		}
		c.show("")
	}
}

func isTransient(err error) bool {
	return errors.Is(err, clientlib.ErrRetriable) || errors.Is(err, clientlib.ErrUnknownOutcome)
}

// applyChanges applies changes until next returns none or ctx ends. Neither is an error.
func (c *copier) applyChanges(ctx context.Context, next func(context.Context) (*clientlib.Change, error)) error {
	for ctx.Err() == nil {
		change, err := next(ctx)
		if change != nil {
			c.changes++
			if !c.aheadOfScan(change) {
				err = c.apply(ctx, change)
			}
		}
		if err != nil && (ctx.Err() == nil || !errors.Is(err, ctx.Err())) {
			return err
		}
		if change == nil {
			break
		}
	}
	return c.Ctx.Err()
}

// followFor keeps the copy close to the table for a while, and shows a reason for the delay.
func (c *copier) followFor(d time.Duration, reason string) error {
	c.waitsFor = reason
	defer func() { c.waitsFor = "" }()
	for end := time.Now().Add(d); time.Now().Before(end) && pause(c.Ctx, waitPause); {
		if err := c.catchUp(scanGoal); err != nil {
			return err
		}
		c.show("")
	}
	return c.Ctx.Err()
}

// followSplit keeps the copy close to the table until that is not being split.
func (c *copier) followSplit() error {
	for {
		err := c.Ask(func(ctx context.Context, a admin.Admin) error {
			_, _, err := a.SplitStatus(ctx, c.table)
			return err
		})
		if errors.Is(err, proto.ErrInvalidState) {
			return nil
		}
		if err == nil {
			err = c.followFor(waitPause, "waiting for the split of the table; see `query_split`")
		}
		if err != nil {
			return err
		}
	}
}

// drain applies all remaining changes of a table that refuses writes.
func (c *copier) drain(ctx context.Context) error {
	// A feed that starts now has reached its end when every partition reports no more changes.
	rest, err := c.from.Changes(ctx, c.feed.Token())
	if err != nil {
		return err
	}
	_ = c.feed.Close() // always nil
	for c.feed = rest; !rest.AtEnd(); {
		poll, cancel := context.WithTimeout(ctx, drainPoll)
		err := c.applyChanges(poll, rest.Next)
		cancel()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return c.writer.flush(ctx)
}

// apply passes a change to the writer.
func (c *copier) apply(ctx context.Context, change *clientlib.Change) error {
	raw, err := c.place(change)
	switch {
	case err != nil && change.Deleted:
		return nil // the copy cannot have the record
	case err != nil:
		return fmt.Errorf("the record with hash key %.100q and sort key %.100q cannot move to the new layout: %w; delete it or move it to another table",
			change.HashKey, change.SortKey, err)
	}
	r := copiedRecord{key: raw, value: change.Value, deleted: change.Deleted}
	if !change.Expires.IsZero() {
		r.expire = uint32(change.Expires.Unix() - engine.EpochOffset)
	}
	return c.writer.add(ctx, r)
}

// send writes records to a partition of the copy.
func (c *copier) send(records []copiedRecord) error {
	if !c.batched {
		return datacmd.InFlight(c.Call, datacmd.Writers, func(start func(func(context.Context) error) error) error {
			for _, r := range records {
				if err := start(func(context.Context) error { return c.sendRecord(r) }); err != nil {
					return err
				}
			}
			return nil
		})
	}
	var batch engine.BatchBuilder
	for _, r := range records {
		if r.deleted {
			r.expire = 1 // a load deletes a record that has expired
		}
		batch.Put(r.key, r.expire, 0, r.value)
	}
	_, err := c.write(proto.CodeBulkLoad, records[0].key, (&proto.LoadRequest{Since: proto.LoadNow, Records: batch.Bytes()}).AppendArgs(nil))
	return err
}

func (c *copier) sendRecord(r copiedRecord) error {
	code, args := proto.CodeRemove, proto.AppendBlobArg(nil, r.key)
	if !r.deleted {
		code, args = proto.CodePut, (&proto.PutRequest{Key: r.key, Value: r.value, Expire: int32(r.expire)}).AppendArgs(nil)
	}
	result, err := c.write(code, r.key, args)
	var resp proto.UpdateResponse
	if err == nil {
		err = resp.DecodeResult(result)
	}
	if err == nil && resp.Error != proto.StorageOK {
		err = &clientlib.ServerError{Status: resp.Error}
	}
	return err
}

// write names the copy by its ID: while this shell was stopped, another one may have created a new
// copy with the same name. It fails if the outcome is unknown, because that attempt could still
// undo a later write.
func (c *copier) write(code proto.Code, key, args []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(c.Ctx, max(c.Timeout, writeTimeout))
	defer cancel()
	for {
		result, err := c.to.ExecOn(ctx, c.copyID, code, proto.RawKeyHash(key), args)
		if !errors.Is(err, proto.ErrBusy) || !errors.Is(err, clientlib.ErrRetriable) || !pause(ctx, stepPause) {
			return result, err
		}
	}
}

// place returns the raw key of a record in the copy.
func (c *copier) place(change *clientlib.Change) ([]byte, error) {
	if c.keepsKeys {
		return clientlib.RawKey(nil, change.HashKey, change.SortKey)
	}
	return c.fromLayout.Move(change.HashKey, change.SortKey, c.toLayout)
}
