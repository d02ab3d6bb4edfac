package fromredis

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib/internal/redisconn"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/resp"
)

// Follower is a replica of a live Redis server: it writes a snapshot into the tables, and then the
// changes that follow. Positions in the change stream are Redis replication offsets.
type Follower struct {
	*Import
	Server *redisconn.Server

	id        string // the replication ID to which offsets refer
	applied   atomic.Int64
	following atomic.Pointer[link] // nil until the snapshot is written
	changed   atomic.Int64         // when the last change was applied, in nanoseconds since 1970
	workers   sync.WaitGroup

	db int // the database that the stream has selected
	fetcher
}

// link is a replication connection to the server.
type link struct {
	spool  *spool
	in     *bufio.Reader
	origin int64 // the offset that the first byte of the spool would have
	close  func()
}

// Lag is how far the tables are behind the data that Redis has sent.
type Lag struct {
	Bytes int64
	Time  time.Duration
}

// Lag may be called at any time; following is false while the snapshot is being written.
func (f *Follower) Lag() (lag Lag, following bool) {
	l := f.following.Load()
	if l != nil {
		lag.Bytes, lag.Time = l.spool.behind(f.applied.Load() - l.origin)
	}
	return lag, l != nil
}

// LastChange returns when the last change was applied, or zero if there was none.
func (f *Follower) LastChange() time.Time {
	if at := f.changed.Load(); at != 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

// Run writes the snapshot and then applies changes. After finish is closed, it returns as soon as
// the tables have everything that the server had at that moment, or at the end of the snapshot if
// that is later.
func (f *Follower) Run(ctx context.Context, finish <-chan struct{}) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = ctx.Err() // the cancellation caused the failure
		}
		cancel()
		f.workers.Wait()
	}()
	if err := f.checkPermissions(ctx); err != nil {
		return err
	}
	l, answer, err := f.open(ctx, "?", -1)
	if err != nil {
		return err
	}
	var offset int64
	if _, err := fmt.Sscanf(answer, "FULLRESYNC %s %d", &f.id, &offset); err != nil {
		return fmt.Errorf("unexpected reply to PSYNC: %q", answer)
	}
	if err := f.snapshot(ctx, l); err != nil {
		return err
	}
	f.applied.Store(offset)
	f.begin(l, offset)
	batches := make(chan batch)
	f.workers.Go(func() { f.read(ctx, l, offset, batches) })
	for goal := int64(-1); goal < 0 || f.applied.Load() < goal; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-finish:
			finish = nil
			if goal, err = f.currentOffset(ctx); err != nil {
				return err
			}
		case b := <-batches:
			if err := f.apply(ctx, b.changes); err != nil {
				return err
			}
			if b.err != nil {
				return fmt.Errorf("%w. The tables have all changes that came before", b.err)
			}
			f.applied.Store(b.changes[len(b.changes)-1].end)
		}
	}
	return nil
}

// ackEvery is the interval of REPLCONF ACK heartbeats. After a diskless snapshot, the server waits
// for one.
const ackEvery = 200 * time.Millisecond

// open requests the stream from an offset, and returns the reply to PSYNC.
func (f *Follower) open(ctx context.Context, id string, offset int64) (l *link, answer string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	l = &link{spool: newSpool(), close: cancel}
	l.in = bufio.NewReaderSize(l.spool, 64<<10)
	c, err := f.Server.Dial(ctx)
	var r resp.Reply
	if err == nil {
		// Valkey sends field expiries only to replicas of this version. Redis rejects the option.
		_, _ = c.Do(words("REPLCONF", "version", "9.0.0"))
		if _, err = c.Do(words("REPLCONF", "capa", "eof")); err == nil {
			r, err = c.Do(words("PSYNC", id, offset))
		}
		if err != nil && !errors.Is(err, redisconn.ErrLost) {
			err = fmt.Errorf("%w. If this server does not accept replicas, import its RDB file", err)
		}
	}
	if err != nil {
		cancel()
		return nil, "", err
	}
	f.workers.Go(func() { l.spool.fill(c.In) })
	f.workers.Go(func() {
		defer l.spool.close()
		tick := time.NewTicker(ackEvery)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				f.Lag()                                                // releases old arrival times
				_ = c.Send(words("REPLCONF", "ACK", f.applied.Load())) // the reader detects a lost connection
			}
		}
	})
	return l, string(r.Text), nil
}

// snapshot imports the snapshot at the start of a link. Its header has its size, or a marker that
// also follows it; neither is needed to find its end.
func (f *Follower) snapshot(ctx context.Context, l *link) (err error) {
	line, _, err := resp.ReadLine(l.in)
	if err != nil {
		return fmt.Errorf("no snapshot received: %w", err)
	}
	head := strings.TrimRight(string(line), "\r\n")
	if !strings.HasPrefix(head, "$") {
		return fmt.Errorf("expected a snapshot, got %.200q", head)
	}
	s, err := f.load(ctx, l.in, rdb.Read)
	if errors.As(err, new(rdb.Error)) || errors.Is(err, redisconn.ErrLost) {
		return fmt.Errorf("the snapshot: %w", err)
	}
	f.db = s.StreamDB
	if mark, marked := strings.CutPrefix(head, "$EOF:"); marked && err == nil {
		_, err = l.in.Discard(len(mark))
	}
	return err
}

// begin records that the next byte of a link follows the given offset.
func (f *Follower) begin(l *link, offset int64) {
	taken, _ := l.spool.positions()
	l.origin = offset - (taken - int64(l.in.Buffered()))
	f.following.Store(l)
}

// change is a command of the stream, and the offset of its end.
type change struct {
	words command
	end   int64
}

// batch is a group of changes that are applied together. Its error occurred after them.
type batch struct {
	changes []change
	err     error
}

const (
	batchChanges = 8192
	batchBytes   = 8 << 20
)

// read splits the stream into batches, and reconnects when necessary.
func (f *Follower) read(ctx context.Context, l *link, offset int64, to chan<- batch) {
	for {
		var b batch
		for from := offset; b.err == nil && len(b.changes) < batchChanges && offset-from < batchBytes; {
			if taken, filled := l.spool.positions(); len(b.changes) > 0 && taken == filled && l.in.Buffered() == 0 {
				break
			}
			r, err := resp.Read(l.in)
			switch {
			case errors.Is(err, redisconn.ErrLost):
				l.close()
				l, b.err = f.reopen(ctx, offset, err)
			case err != nil:
				b.err = err
			case len(r.Items) == 0:
				b.err = fmt.Errorf("the stream has %c%.200s instead of a command", r.Kind, r.Text)
			default:
				offset += int64(r.Size)
				c := change{words: make(command, len(r.Items)), end: offset}
				for i, word := range r.Items {
					c.words[i] = word.Text
				}
				b.changes = append(b.changes, c)
			}
		}
		select {
		case to <- b:
		case <-ctx.Done():
			return
		}
		if b.err != nil {
			return
		}
	}
}

func (f *Follower) reopen(ctx context.Context, offset int64, cause error) (*link, error) {
	l, answer, err := f.open(ctx, f.id, offset+1)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w, and reconnecting failed: %v", cause, err)
	case !strings.HasPrefix(answer, "CONTINUE"):
		l.close()
		return nil, fmt.Errorf("%w, and it no longer has the changes since: it was restarted, or repl-backlog-size is too small", cause)
	}
	f.begin(l, offset)
	f.Note("the connection to Redis was lost and has been reestablished")
	return l, nil
}
