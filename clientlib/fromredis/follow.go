package fromredis

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib/fromredis/rdb"
)

// Follower is a replica of a live server: it writes a snapshot into the tables, and then the
// changes since. Places in the stream of changes are the offsets of Redis.
type Follower struct {
	*Import
	Server *Server

	id        string // of the history that offsets are in
	applied   atomic.Int64
	following atomic.Pointer[link] // nil until the snapshot is written
	changed   atomic.Int64         // when the last change was applied, in nanoseconds since 1970
	workers   sync.WaitGroup

	db int // that the stream has selected
	fetcher
}

// link is a connection on which the server sends to a replica.
type link struct {
	spool  *spool
	in     *bufio.Reader
	origin int64 // the offset that the first byte of the spool would have
	close  func()
}

// Lag is how far the tables are behind what Redis has sent.
type Lag struct {
	Bytes int64
	Time  time.Duration
}

// Lag may be asked for at any time; following is false while the snapshot is written.
func (f *Follower) Lag() (lag Lag, following bool) {
	l := f.following.Load()
	if l != nil {
		lag.Bytes, lag.Time = l.spool.behind(f.applied.Load() - l.origin)
	}
	return lag, l != nil
}

// LastChange is when the last one was applied, zero when there was none.
func (f *Follower) LastChange() time.Time {
	if at := f.changed.Load(); at != 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

// Run writes the snapshot and follows. When finish is closed, it returns as soon as the tables have
// all that the server had at that moment, or at the end of the snapshot if that is later.
func (f *Follower) Run(ctx context.Context, finish <-chan struct{}) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = ctx.Err() // whatever has failed did so because of that
		}
		cancel()
		f.workers.Wait()
	}()
	if err := f.tryFetching(ctx); err != nil {
		return err
	}
	l, answer, err := f.open(ctx, "?", -1)
	if err != nil {
		return err
	}
	var offset int64
	if _, err := fmt.Sscanf(answer, "FULLRESYNC %s %d", &f.id, &offset); err != nil {
		return fmt.Errorf("PSYNC is answered by %q", answer)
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
			if goal, err = f.present(ctx); err != nil {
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

// ackEvery is how often the server is told that its replica lives. After a snapshot that was not
// written to its disk, it waits for that.
const ackEvery = 200 * time.Millisecond

// open asks for the stream from an offset on, and returns the answer.
func (f *Follower) open(ctx context.Context, id string, offset int64) (l *link, answer string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	l = &link{spool: newSpool(), close: cancel}
	l.in = bufio.NewReaderSize(l.spool, 64<<10)
	c, err := f.Server.dial(ctx)
	var r reply
	if err == nil {
		// Valkey sends expiries of fields only to replicas of this version. Redis refuses the word.
		_, _ = c.do(words("REPLCONF", "version", "9.0.0"))
		if _, err = c.do(words("REPLCONF", "capa", "eof")); err == nil {
			r, err = c.do(words("PSYNC", id, offset))
		}
		if err != nil && !errors.Is(err, errLost) {
			err = fmt.Errorf("%w. If this server takes no replicas, import its RDB file", err)
		}
	}
	if err != nil {
		cancel()
		return nil, "", err
	}
	f.workers.Go(func() { l.spool.fill(c.in) })
	f.workers.Go(func() {
		defer l.spool.close()
		tick := time.NewTicker(ackEvery)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				f.Lag()                                                // lets go of arrivals
				_ = c.send(words("REPLCONF", "ACK", f.applied.Load())) // the reader notices a loss
			}
		}
	})
	return l, string(r.text), nil
}

// snapshot writes the one at the beginning of a link. Its head has its size, or a mark that also
// follows it; neither is needed to find its end.
func (f *Follower) snapshot(ctx context.Context, l *link) (err error) {
	var head []byte
	for len(head) == 0 {
		if head, _, err = readLine(l.in); err != nil {
			return fmt.Errorf("no snapshot has come: %w", err)
		}
	}
	if head[0] != '$' {
		return fmt.Errorf("no snapshot has come, but %.200q", head)
	}
	s, err := f.load(ctx, l.in, rdb.Read)
	if errors.As(err, new(rdb.Error)) || errors.Is(err, errLost) {
		return fmt.Errorf("the snapshot: %w", err)
	}
	f.db = s.StreamDB
	if mark, marked := bytes.CutPrefix(head, []byte("$EOF:")); marked && err == nil {
		_, err = l.in.Discard(len(mark))
	}
	return err
}

// begin notes that the next byte of a link is the one after an offset.
func (f *Follower) begin(l *link, offset int64) {
	taken, _ := l.spool.places()
	l.origin = offset - (taken - int64(l.in.Buffered()))
	f.following.Store(l)
}

// change is a command of the stream, and the offset of its end.
type change struct {
	words command
	end   int64
}

// batch is what is applied at once. Its error follows the changes.
type batch struct {
	changes []change
	err     error
}

const (
	batchChanges = 8192
	batchBytes   = 8 << 20
)

// read cuts the stream into batches, and connects again when it must.
func (f *Follower) read(ctx context.Context, l *link, offset int64, to chan<- batch) {
	for {
		var b batch
		for from := offset; b.err == nil && len(b.changes) < batchChanges && offset-from < batchBytes; {
			if taken, filled := l.spool.places(); len(b.changes) > 0 && taken == filled && l.in.Buffered() == 0 {
				break
			}
			r, err := readReply(l.in, 0)
			switch {
			case errors.Is(err, errLost):
				l.close()
				l, b.err = f.reopen(ctx, offset, err)
			case err != nil:
				b.err = err
			case len(r.list) == 0:
				b.err = fmt.Errorf("the stream has %c%.200s in the place of a command", r.kind, r.text)
			default:
				offset += r.size
				c := change{words: make(command, len(r.list)), end: offset}
				for i, word := range r.list {
					c.words[i] = word.text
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
		return nil, fmt.Errorf("%w, and there is no new one: %v", cause, err)
	case !strings.HasPrefix(answer, "CONTINUE"):
		l.close()
		return nil, fmt.Errorf("%w, and it no longer has the changes since: it was restarted, or repl-backlog-size is too small", cause)
	}
	f.begin(l, offset)
	f.Note("the connection to Redis was lost, and is made again")
	return l, nil
}
