package datacmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/progress"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// tableCopy is one run of copy_data. The partitions are copied concurrently and share it, so only
// the counters and the synchronized fields change while it runs.
type tableCopy struct {
	call   *cli.Call
	flags  CopyFlags
	source keySource
	target wholekey.Target
	bar    *progress.Bar

	// These count the written items. A Redis key that is written whole counts only in keys.
	records, keys, scripts atomic.Int64
	// existed counts the records and keys that --no_overwrite has skipped. leftOut counts those
	// that could not be copied, and each unreadable range as one; any makes the command fail.
	existed, leftOut atomic.Int64

	methodNotice sync.Once  // It prints the warning of writeMethod.
	mu           sync.Mutex // It serializes the notices on the error output.
}

func (j *tableCopy) run() error {
	s := &j.source
	if j.flags.raw {
		return sweep.Table(j.call.Ctx, s.table, s.request, s.parts, s.parallel, func(_ int, rows []*clientlib.Record) error {
			return j.copyRecords(&j.flags, rows)
		}, func(int) { j.bar.Part() })
	}
	scan, err := s.newScan(j.call.Ctx)
	if err != nil {
		return err
	}
	return s.eachPartition(j.call.Ctx, func(ctx context.Context, part int) error {
		p := partitionCopy{tableCopy: j, ctx: ctx}
		err := p.run(scan, part)
		if err == nil {
			j.bar.Part()
		}
		return err
	})
}

func (j *tableCopy) copyRecords(flags *CopyFlags, rows []*clientlib.Record) error {
	defer j.bar.Items(len(rows))
	for i := 0; flags.noTTL && i < len(rows); i++ {
		rows[i].Expires = time.Time{}
	}
	return InFlight(j.call, flags.concurrency, func(start func(func(context.Context) error) error) error {
		return CopyRows(j.target.Table, flags, rows, &j.records, &j.existed, start)
	})
}

func (j *tableCopy) notice(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.call.Opt.ErrTerminal {
		format = "\r\x1b[K" + format
	}
	fmt.Fprintf(j.call.Opt.Err, format+"\n", args...)
}

// maxLeftOutNotices bounds the records and keys that are named when they are left out.
const maxLeftOutNotices = 100

func (j *tableCopy) leaveOut(subject, why string) error {
	if j.leftOut.Add(1) <= maxLeftOutNotices {
		j.notice("left out: %s: %s", subject, why)
	}
	return nil
}

func (j *tableCopy) leaveOutRecord(r *clientlib.Record, why string) error {
	return j.leaveOut(fmt.Sprintf("record %.200q : %.200q", r.HashKey, r.SortKey), why)
}

func (j *tableCopy) leaveOutKey(name []byte, why string) error {
	return j.leaveOut(fmt.Sprintf("key %.200q", name), why)
}

func (j *tableCopy) leaveOutGap(g clientlib.Gap) {
	name := func(r *clientlib.Record, otherwise string) string {
		if r == nil {
			return otherwise + " of a partition"
		}
		return fmt.Sprintf("%.200q : %.200q", r.HashKey, r.SortKey)
	}
	// Every range is named, because the operator is about to drop the source.
	j.leftOut.Add(1)
	j.notice("left out: the records between %s and %s: they are unreadable", name(g.After, "the start"), name(g.Before, "the end"))
}

// writeMethod returns the way in which the target accepts keys, and warns once if it is not atomic.
func (j *tableCopy) writeMethod(ctx context.Context) (wholekey.Method, error) {
	m, err := j.target.Method(ctx)
	if err == nil && m != wholekey.Atomic {
		j.methodNotice.Do(func() {
			if m == wholekey.Commands {
				j.notice("note: %s", wholekey.NotAtomic)
			} else {
				j.notice("note: %v, so they are copied record by record, and merge with existing ones", wholekey.ErrNoRedis)
			}
		})
	}
	return m, err
}

// report prints the summary. A Redis key counts once, however many records it has.
func (j *tableCopy) report(err error) error {
	records, keys, scripts, leftOut := j.records.Load(), j.keys.Load(), j.scripts.Load(), j.leftOut.Load()
	text := fmt.Sprintf("%d records", records)
	fields := []any{"copied", records + keys, "existed", j.existed.Load(), "seconds", j.bar.Elapsed().Seconds()}
	if keys+scripts > 0 {
		text = fmt.Sprintf("%d Redis keys, %d scripts and %s", keys, scripts, text)
		fields = append(fields, "keys", keys, "scripts", scripts)
	}
	text = fmt.Sprintf("copied %s in %v", text, j.bar.Elapsed().Round(time.Millisecond))
	if j.flags.noOverwrite {
		text += fmt.Sprintf(", %d already existed", j.existed.Load())
	}
	if leftOut > 0 {
		text, fields = text+fmt.Sprintf(", %d left out", leftOut), append(fields, "rejected", leftOut)
		err = cmp.Or(err, error(cli.QuietError{Err: cli.ErrRejected}))
	}
	return errors.Join(j.call.Out.Object(text, fields...), err)
}

// partitionCopy copies one partition. All its writes have ended when run returns.
type partitionCopy struct {
	*tableCopy
	ctx    context.Context
	writer *wholekey.Writer // It writes whole Redis keys.
	native recordBatch      // It collects the records that are copied one by one.
	// scriptLoads copies scripts concurrently, because EVAL may have stored many.
	scriptLoads errgroup.Group
}

func (p *partitionCopy) run(scan *wholekey.Scan, part int) error {
	p.writer = p.target.NewWriter(p.ctx, wholekey.WriterOptions{Keep: p.flags.noOverwrite, InFlight: p.flags.concurrency})
	p.native = recordBatch{size: p.source.request.Options().BatchSize, write: p.copyNative}
	p.scriptLoads.SetLimit(p.flags.concurrency)
	a := &wholekey.Assembler{Key: p.copyKey, Script: p.copyScript, Stray: p.leaveOutRecord, Torn: p.leaveOutKey}
	if p.target.Table.RedisLayout() == "" {
		a.Native = p.native.add
	}
	err := scan.Partition(p.ctx, part, a)
	if err == nil {
		err = p.native.flush()
	}
	return cmp.Or(err, p.writer.Close(), p.scriptLoads.Wait())
}

// isRedisConflict reports whether a table has refused a native write because of a Redis key.
func isRedisConflict(err error) bool {
	var answer *clientlib.ServerError
	return errors.As(err, &answer) && answer.Status == proto.StorageNotSupported
}

// copyNative copies records. A Redis string looks like any record with the empty sort key, so it
// is written as a key only if the target has a collection of that name, or it exceeds one write.
func (p *partitionCopy) copyNative(rows []*clientlib.Record) error {
	conflicts := make(chan *clientlib.Record, len(rows))
	flags := p.flags
	flags.onConflict = func(r *clientlib.Record) error {
		conflicts <- r
		return nil
	}
	large := make(chan *clientlib.Record, len(rows))
	flags.onTooLarge = func(r *clientlib.Record) (bool, error) {
		ok, err := p.mayWriteAsString(r)
		if ok {
			large <- r
		}
		return ok, err
	}
	err := p.copyRecords(&flags, rows)
	for err == nil && len(large) > 0 {
		err = p.writePiece(stringPiece(<-large))
	}
	for err == nil && len(conflicts) > 0 {
		switch r := <-conflicts; {
		case flags.noOverwrite:
			p.existed.Add(1)
		case !isString(r):
			err = p.leaveOutRecord(r, "the target has a Redis key of another type under this hash key")
		default:
			err = p.writePiece(stringPiece(r))
		}
	}
	return err
}

func isString(r *clientlib.Record) bool {
	return len(r.SortKey) == 0 && bytes.Equal(keystore.HashKey(r.HashKey), r.HashKey)
}

// mayWriteAsString reports whether a record can be written as a Redis key, which would delete the
// target's native records under the same hash key.
func (p *partitionCopy) mayWriteAsString(r *clientlib.Record) (bool, error) {
	if method, err := p.target.Method(p.ctx); err != nil || method != wholekey.Atomic || !isString(r) || len(r.HashKey) == 0 {
		return false, err
	}
	scan, err := p.target.Table.GetScanner(p.ctx, r.HashKey, nil, nil, &clientlib.ScannerOptions{NoValue: true})
	if err != nil {
		return false, err
	}
	defer scan.Close()
	for {
		done, hash, sort, _, err := scan.Next(p.ctx)
		if done || err != nil {
			return err == nil, err
		}
		if role, _, tagged := keystore.RoleOf(hash, sort); !tagged && (role == keystore.RoleHead || role == keystore.RoleElement) {
			return role == keystore.RoleHead, nil // a head precedes the elements
		}
	}
}

func stringPiece(r *clientlib.Record) *keystore.Piece {
	p := &keystore.Piece{Key: r.HashKey, Kind: keystore.KindString, Items: []keystore.Item{{Value: r.Value}}, First: true, Last: true}
	p.Expires = keystore.DeadlineOfRecord(r.Expires)
	return p
}

func (p *partitionCopy) copyKey(k *wholekey.Key) error {
	method, err := p.writeMethod(p.ctx)
	switch from := p.source.table; {
	case err != nil:
		return err
	case method == wholekey.NoRedis:
		return k.EachRecord(p.native.add)
	case isVisibleToRedis(from, k):
	// A hidden key could replace the visible one of its name. Records under their own hash key are
	// ordinary data if either table has no layout.
	case !bytes.Equal(k.Name, k.HashKey) || from.RedisLayout() != "" && p.target.Table.RedisLayout() != "":
		return p.leaveOutKey(k.Name, fmt.Sprintf("Redis clients do not see it under hash key %.200q of the source; --raw copies its records", k.HashKey))
	}
	if k.Incomplete {
		p.notice("incomplete: key %.200q may lack elements that are unreadable", k.Name)
	}
	defer p.bar.Items(k.Records)
	return k.Pieces(p.writePiece)
}

func (p *partitionCopy) writePiece(piece *keystore.Piece) error {
	if p.flags.noTTL {
		piece.Expires = 0
		for i := range piece.Items {
			piece.Items[i].Expires = 0
		}
	}
	return p.writer.Add(piece, func(r wholekey.Result) error {
		switch {
		case r.Refusal != "":
			return p.leaveOutKey(piece.Key, string(r.Refusal))
		case r.Kept:
			p.existed.Add(1)
		default:
			p.keys.Add(1)
		}
		return nil
	})
}

func (p *partitionCopy) copyScript(r *clientlib.Record) error {
	method, err := p.target.Method(p.ctx)
	if err != nil {
		return err
	} else if method == wholekey.NoRedis {
		return p.native.add(r)
	}
	p.scriptLoads.Go(func() error {
		err := p.target.CopyScript(p.ctx, r, p.flags.noOverwrite)
		if err == nil && !keystore.IsFunction(r.SortKey) {
			p.scripts.Add(1)
		} else if errors.As(err, new(wholekey.Refusal)) {
			return p.leaveOutRecord(r, err.Error())
		}
		return err
	})
	return p.ctx.Err()
}
