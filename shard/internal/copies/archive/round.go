package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	format "pegasus/engine/format/archive"
	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// writers bounds the concurrent segment uploads of a round.
const writers = 16

// Round is one archiving pass over the primaries of a shard. Begin and End are called on the loop,
// and Run blocks in between.
type Round struct {
	provider func(name string) (objstore.Store, error)
	root     string // as configured
	parts    []*partitionRound
	reader   *mutlog.MultiReader // nil if there are no new mutations
	slots    chan struct{}
	writing  sync.WaitGroup
}

// partitionRound is one partition in a round. Several of its segments may be uploading at once.
type partitionRound struct {
	part    Part
	reign   int
	from    state // the state when the round began
	look    bool
	found   lookup
	backups func() ([]backup.Backup, error) // lists the cluster's backups at the provider, once per round
	ctx     context.Context                 // ends early when the provider does not respond
	store   objstore.Store
	at      format.Partition
	builder *format.Builder
	timing  timing
	revise  bool            // the periods may have to change
	periods []format.Period // after a lookup or a revision

	removalRefused bool // by removeQuiet

	mu      sync.Mutex
	written []format.Span
	err     error
}

// Begin plans a round for the primaries of a shard. It returns nil if there is nothing to do.
func Begin(log Log, o *objstore.Backups, parts []Part) *Round {
	r := &Round{provider: o.Providers.Get, root: o.Root, slots: make(chan struct{}, writers)}
	var wanted []mutlog.Wanted
	for _, p := range parts {
		w := &partitionRound{part: p, reign: p.reign, from: p.state, look: p.chain.IsZero(), at: format.Partition{Root: p.root, GPID: p.GPID}}
		w.timing = p.timing()
		w.revise = !w.look && (p.revising || len(p.steps) > 0 || !slices.Equal(w.timing.revise(p.periods), p.periods))
		p.revising = w.revise
		if !w.look {
			p.offered = p.Committed
		}
		switch {
		case w.look:
			if p.since == 0 {
				p.since = p.Now
			}
			if d := p.oldestUsable(log); d > 0 {
				wanted = append(wanted, mutlog.Wanted{GPID: p.GPID, Range: mutlog.Range{First: d, Last: d}})
			}
		case !p.due(o.ArchiveEvery) && !w.revise:
			continue
		case p.last.Last < p.Committed:
			wanted = append(wanted, mutlog.Wanted{GPID: p.GPID, Range: mutlog.Range{First: p.last.Last + 1, Last: p.Committed}})
		}
		r.parts = append(r.parts, w)
	}
	if len(r.parts) == 0 {
		return nil
	}
	if len(wanted) > 0 {
		r.reader = log.ReadSeveral(wanted)
	}
	return r
}

// Run reads the log and uploads the segments.
func (r *Round) Run(ctx context.Context) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	of, looking := make(map[proto.GPID]*partitionRound, len(r.parts)), map[proto.GPID]*partitionRound{}
	while := map[string]context.Context{}
	for _, w := range r.parts {
		name := w.part.Provider
		if w.store, w.err = r.provider(name); w.err != nil {
			continue
		}
		if while[name] == nil {
			while[name] = whileResponding(ctx, name)
		}
		w.ctx = while[name]
	}
	r.locate()
	r.revisePeriods()
	for _, w := range r.parts {
		if w.err != nil {
			continue
		}
		if w.look {
			looking[w.part.GPID] = w
			r.do(func() { w.fail(w.lookUp()) })
			continue
		}
		of[w.part.GPID] = w
		w.begin(w.from.last)
	}
	if r.reader != nil {
		r.read(ctx, of, looking)
	}
	for _, w := range of {
		if len(w.timing.steps) > 0 && w.builder.Last >= w.builder.First {
			r.write(w, 0) // only an empty segment can be withdrawn if the new time is wrong
		} else {
			r.write(w, w.part.Now)
		}
	}
	r.writing.Wait()
	for _, w := range of {
		// While timestamps stand still, the new segment may have the name of the old one.
		if w.from.quiet != (format.Span{}) && w.err == nil && !w.from.keepsQuiet && !slices.Contains(w.written, w.from.quiet) {
			r.do(w.removeQuiet)
		}
	}
	r.writing.Wait()
}

// removeQuiet removes the superseded empty segment. That only saves space, so a refusal does not
// stall the archive.
func (w *partitionRound) removeQuiet() {
	err := w.at.RemoveSegment(w.ctx, w.store, w.from.chain, w.from.quiet)
	w.removalRefused = objstore.IsRefusal(err)
	if !w.removalRefused {
		w.fail(err)
	}
}

// lookUp finds the end of the partition's archive.
func (w *partitionRound) lookUp() (err error) {
	l := &w.found
	if l.chain, l.last, err = w.at.Newest(w.ctx, w.store); err != nil {
		return err
	}
	chains, periods, err := w.at.Contents(w.ctx, w.store)
	w.periods, l.afterGap = periods, len(chains) > 1
	if err != nil || !w.part.Continuous {
		return err
	}
	all, err := w.backups()
	if err == nil {
		l.checkpoints, err = format.Checkpoints(w.ctx, w.store, l.backupsToCompare(all, w.part.GPID.App), w.part.GPID)
	}
	return err
}

// revisePeriods records the times that cannot be restored. It reads them from the provider, since
// an earlier attempt may have changed some.
func (r *Round) revisePeriods() {
	for _, w := range r.parts {
		if w.err != nil || w.look || !w.revise {
			continue
		}
		r.do(func() {
			recorded, err := w.at.Periods(w.ctx, w.store)
			if err == nil && w.from.quiet.Until > w.from.last.Until {
				err = w.withdraw()
			}
			if err == nil {
				w.periods = w.timing.revise(recorded)
				err = w.at.ReplacePeriods(w.ctx, w.store, recorded, w.periods)
			}
			w.fail(err)
		})
	}
	r.writing.Wait()
}

// withdraw replaces the empty segment that reaches into the future; see Part.owed. The shorter
// segment is written first, because a new primary does not find a chain without segments.
func (w *partitionRound) withdraw() error {
	w.begin(w.from.last)
	shorter, err := w.builder.Write(w.ctx, w.store, w.at, w.from.chain, w.from.chain.Begun)
	if err != nil {
		return err
	}
	withdrawn := w.from.quiet
	w.from.quiet = shorter
	return w.at.RemoveSegment(w.ctx, w.store, w.from.chain, withdrawn)
}

// respondWithin is how long a provider may fail before a round skips it. The next round retries,
// and archives at other providers are not held up.
const respondWithin = 5 * time.Second

// whileResponding returns a context that ends when a provider does not respond to its calls.
func whileResponding(ctx context.Context, provider string) context.Context {
	ctx, pulse := objstore.WithProgressMonitor(ctx)
	ctx, end := context.WithCancelCause(ctx)
	go func() {
		look := time.NewTicker(respondWithin)
		defer look.Stop()
		for {
			select {
			case <-ctx.Done():
				end(nil)
				return
			case <-look.C:
				if err := pulse.Err(); err != nil {
					end(fmt.Errorf("provider %s cannot be reached: %w", provider, err))
				}
			}
		}
	}()
	return ctx
}

// begin starts the segment that follows behind.
func (w *partitionRound) begin(behind format.Span) {
	w.builder = new(format.Builder)
	w.builder.Begin(behind.Last+1, behind.Time)
	w.builder.Partitions = w.part.partitionsAfter(behind.Last, behind.Partitions)
}

// withoutReceipts returns the records of a batch, in b if they have to be copied. Receipts hold the
// names and replies of users, and earlier releases could not read them.
func withoutReceipts(b *engine.BatchBuilder, batch []byte) ([]byte, error) {
	if engine.Receipts(batch) == nil {
		return batch, nil
	}
	b.Reset()
	err := b.Copy(batch, func([]byte) bool { return true })
	return b.Bytes(), err
}

// read distributes the log to the partitions' segments, and uploads those that are large enough
// or end with a split. The partitions that are being looked up get the time of their oldest record.
func (r *Round) read(ctx context.Context, of, looking map[proto.GPID]*partitionRound) {
	held := 0
	var records engine.BatchBuilder
	for ctx.Err() == nil && r.reader.Next() {
		rec := r.reader.Record()
		if w := looking[rec.GPID]; w != nil && w.from.chain.IsZero() {
			w.found.oldest = markAt(rec.Timestamp-1, rec.Decree-1)
		}
		w := of[rec.GPID]
		if w == nil {
			continue // its provider is unavailable
		}
		held -= w.builder.Len()
		if engine.Ingestion(rec.Payload) != 0 { // just before the archive began
			w.fail(errGap)
			delete(of, rec.GPID)
			continue
		}
		batch, err := withoutReceipts(&records, rec.Payload)
		if err != nil {
			w.fail(err)
			delete(of, rec.GPID)
			continue
		}
		w.builder.Add(&format.Mutation{Ballot: rec.Ballot, Decree: rec.Decree, Timestamp: rec.Timestamp, Batch: batch})
		held += w.builder.Len()
		w.builder.Partitions = w.part.partitionsAfter(rec.Decree, w.builder.Partitions)
		if w.builder.Len() < format.SegmentSize && rec.Decree != w.part.SplitAt {
			if held < memory {
				continue
			}
			for _, other := range of {
				if other.builder.Len() > w.builder.Len() {
					w = other
				}
			}
		}
		held -= w.builder.Len()
		behind := w.builder.Span
		r.write(w, 0)
		w.begin(behind)
	}
	for _, g := range r.reader.Missed() {
		if w := of[g]; w != nil {
			w.fail(errGap)
			delete(of, g)
		}
	}
	if err := cmp.Or(ctx.Err(), r.reader.Err()); err != nil {
		for _, w := range of {
			w.fail(err)
		}
		clear(of)
	}
}

// write uploads the current segment. until is the time up to which it is complete; 0 means the time
// of its last mutation.
func (r *Round) write(w *partitionRound, until int64) {
	b := w.builder
	r.do(func() {
		span, err := b.Write(w.ctx, w.store, w.at, w.from.chain, until)
		if err != nil {
			w.fail(err)
			return
		}
		w.mu.Lock()
		w.written = append(w.written, span)
		w.mu.Unlock()
	})
}

// do runs fn concurrently, once a slot is free.
func (r *Round) do(fn func()) {
	r.slots <- struct{}{}
	r.writing.Go(func() {
		defer func() { <-r.slots }()
		fn()
	})
}

// fail records the first non-nil error.
func (w *partitionRound) fail(err error) {
	if errors.Is(err, context.Canceled) {
		err = context.Cause(w.ctx)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = cmp.Or(w.err, err)
}

// End applies the results of the round. It calls archived with the newest archived decree of each
// partition. It returns true if another round should follow at once, because some partitions were
// only looked up.
func (r *Round) End(log Log, archived func(proto.GPID, proto.Decree)) (more bool) {
	if r.reader != nil {
		_ = r.reader.Close() // Run has handled its errors
	}
	for _, w := range r.parts {
		if p := w.part.Position; p.reign == w.reign {
			w.end(log)
			more = more || w.look && w.err == nil
			if !p.chain.IsZero() {
				p.restorable = w.part.restorableUntil()
				p.Archived(p.last.Last)
				archived(w.part.GPID, p.last.Last)
			}
		}
	}
	return more
}

func (w *partitionRound) end(log Log) {
	p := &w.part
	p.trouble = ""
	p.keepsQuiet = p.keepsQuiet || w.removalRefused
	switch {
	case errors.Is(w.err, errGap):
		p.mark = format.Chain{} // the mutations after the mark are lost
		p.begin(log)
		p.trouble = fmt.Sprintf("%v: %s", w.err, needsBackup)
		return
	case w.awaitsClaim():
	case w.err != nil:
		p.trouble = w.err.Error()
	case w.look:
		p.root, p.periods = w.at.Root, w.periods
		p.dropSteps(func(s step) bool { return s.recordedIn(w.periods) })
		p.found(log, w.found)
		return
	case w.revise:
		p.periods, p.revising = w.periods, false
		p.dropSteps(func(s step) bool { return slices.Contains(w.timing.steps, s) })
	}
	// Of several segments an earlier one may have failed.
	slices.SortFunc(w.written, func(a, b format.Span) int { return cmp.Compare(a.First, b.First) })
	for _, s := range w.written {
		if s.First != p.last.Last+1 {
			break
		}
		p.last, p.quiet = s, format.Span{}
		if s.Last < s.First {
			p.quiet = s
		}
	}
}
