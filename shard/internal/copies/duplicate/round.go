package duplicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// chunkBytes limits how much a round reads from a store.
	chunkBytes = 1 << 20
	// retryBackoff is a partition's backoff after a failure.
	retryBackoff = time.Second
)

var (
	errGap   = errors.New("the log no longer has the next writes")
	errEarly = errors.New("records are held back, because the other cluster rejects timestamps in its future")
	// errIngested is a gap whose records are older than the writes before it.
	errIngested = fmt.Errorf("%w: a bulk load has ingested files", errGap)
)

// Round is one batch of a table's writes that a shard sends to another cluster. Begin and End are
// called on the loop, and Run blocks in between.
type Round struct {
	dup    *proto.TableDuplication
	table  *proto.AppInfo
	own    uint8 // id of this cluster in timetags
	began  int64
	size   int                 // bytes that it may read
	took   time.Duration       // time spent sending; 0: nothing was sent
	reader *mutlog.MultiReader // nil: nothing of the log is needed
	parts  []*work
	all    []Part // also those that have nothing to send
	asks   bool   // poll whether the remote table still has its name
	opened int32  // ID of the remote table that the round addresses
	there  int32  // ID of the table with that name after the round; 0: unknown
	absent error  // set if no remote table has the name
	dating lagEstimator
}

// work is a partition's share of a round.
type work struct {
	part   Part
	course *partitionStream
	goal   proto.Decree // the committed decree; in a copy, where the log resumes

	reached proto.Decree
	newest  int64  // timestamp of that mutation; 0: nothing was read from the log
	cursor  []byte // nil: the store was read to its end
	rows    engine.Rows
	copied  int64
	held    bool // the store is held open
	idle    bool // it has nothing to send, and only checks its watermarks
	seals   bool // its watermarks cannot overtake its records
	guard   guarding
	stopped bool        // the rest is for the next round
	future  futureError // why it has stopped, or 0
	out     outbox
	theirs  *receiverRecords // set during a copy
	err     error
}

// Begin plans a round. It returns nil if there is nothing to send.
func Begin(log Log, d *proto.TableDuplication, table *proto.AppInfo, own uint8, now int64, parts []Part) *Round {
	if d.Sparse { // a partition's progress arrives after the assignment of its primary
		parts = slices.DeleteFunc(slices.Clone(parts), func(p Part) bool {
			_, known := d.Of(p.GPID.Part)
			return !known
		})
	}
	r := &Round{dup: d, table: table, own: own, began: now, size: roundBytes, all: parts}
	var wanted []mutlog.Wanted
	for _, p := range parts {
		c := p.stream(d, log, now)
		idle, probe := false, c.probeDue(d, now)
		switch first := log.First(p.GPID); {
		case d.Paused || now < c.restUntil || c.restUntil > 0 && plantedbug.Is(GiveUp):
			continue
		case c.copying:
			if plantedbug.Is(LogFromCopyEnd) {
				c.confirmed = p.Committed
			}
		case c.confirmed >= p.Committed:
			c.markCaughtUp(now)
			c.trouble = ""
			idle = true
			if !probe {
				continue
			}
		case first > c.confirmed+1 && plantedbug.Is(SkipGap):
			c.confirmed = first - 1
			continue
		case first == 0 || first > c.confirmed+1:
			p.fillGap(c, errGap)
		default:
			wanted = append(wanted, mutlog.Wanted{GPID: p.GPID, Range: mutlog.Range{First: c.confirmed + 1, Last: p.Committed}})
		}
		if c.copying {
			p.Hold()
		}
		if c.size > 0 && !idle {
			r.size = min(r.size, c.size)
		}
		r.parts = append(r.parts, &work{
			part: p, course: c, goal: p.Committed, reached: c.confirmed, cursor: c.cursor, held: c.copying,
			idle: idle, guard: guarding{receiptState: c.guard, probe: probe},
		})
	}
	r.asks = r.mayAsk(now)
	r.findOldest(log)
	if len(r.parts) == 0 && !r.asks && len(r.dating.courses) == 0 {
		return nil
	}
	if len(wanted) > 0 {
		r.reader = log.ReadSeveral(wanted)
	}
	return r
}

// Release returns the log reader and the stores to the loop, before anything is sent.
func (r *Round) Release() {
	if r.reader != nil {
		_ = r.reader.Close() // read errors were already reported
	}
	for _, w := range r.parts {
		if w.held {
			w.part.Release()
		}
	}
}

// Read collects the writes for a remote table with targets partitions. It blocks.
func (r *Round) Read(ctx context.Context, targets int, now clustertime.Time) {
	of := make(map[proto.GPID]*work, len(r.parts))
	held, most := 0, r.size
	if r.dup.Rate > 0 {
		most = int(min(int64(most), max(r.dup.Rate, requestBytes))) // at most one second of the rate limit
	}
	for _, w := range r.parts {
		w.out.begin(targets, r.dup.HoldBack > 0)
		if w.idle {
			continue
		}
		if !w.course.copying {
			of[w.part.GPID] = w
			continue
		}
		if held > 0 && held > most-chunkBytes {
			w.stopped = true
			continue
		}
		w.err = r.readStore(w, now)
		held += w.out.bytes
	}
	if r.reader == nil {
		return
	}
	latest := r.latest(now)
	for ctx.Err() == nil && held < most && r.reader.Next() {
		rec := r.reader.Record()
		w := of[rec.GPID]
		if !w.stopped && inFuture(rec.Timestamp, now.Micros) {
			w.stopped, w.future = true, futureError(rec.Timestamp)
		}
		if w.stopped || rec.Timestamp > latest && r.dup.HoldBack > 0 {
			w.stopped = true
			continue
		}
		before := w.out.bytes
		w.err = cmp.Or(w.err, r.addMutation(w, &rec))
		w.reached, w.newest = rec.Decree, rec.Timestamp
		held += w.out.bytes - before
	}
	for _, g := range r.reader.Missed() {
		of[g].err = cmp.Or(of[g].err, errGap)
	}
	if err := cmp.Or(ctx.Err(), r.reader.Err()); err != nil {
		for _, w := range of {
			w.err = cmp.Or(w.err, err)
		}
	}
}

// latest returns the newest timestamp that the other cluster accepts.
func (r *Round) latest(now clustertime.Time) int64 {
	return now.Micros - int64(r.dup.HoldBack)*1000
}

// addMutation adds the records of a mutation that originated in this cluster. Other clusters send
// their own records to all clusters.
func (r *Round) addMutation(w *work, m *mutlog.Record) error {
	if engine.Ingestion(m.Payload) != 0 { // just before the duplication began
		return errIngested
	}
	w.out.next()
	records, deletions := engine.ReadBatch(m.Payload), deletionTimes{mutation: m}
	filtered := false // by the default TTL or the rules, which each cluster has for itself
	for records.Next() {
		rec := records.Record()
		if engine.IsPassKey(rec.Key) {
			filtered = string(rec.Key) == engine.PassStepKey
			continue
		}
		if filtered || engine.IsTransactionKey(rec.Key) || r.skipsInLog(w, m.Decree, rec.Key) {
			continue
		}
		var v engine.Value
		if rec.Delete {
			v.Timetag = engine.Timetag(deletions.of(rec.Key), 0, true)
		} else {
			var err error
			if v, err = engine.ParseValue(engine.DataV1, rec.Value); err != nil {
				return err
			}
		}
		if origin := engine.TimetagCluster(v.Timetag); origin == 0 || origin == r.own {
			w.out.add(rec.Key, &v, r.own)
		}
	}
	return records.Err()
}

// readStore adds the next records of a store. The first copy includes records from other clusters,
// because no other cluster sends records older than the duplication.
func (r *Round) readStore(w *work, now clustertime.Time) error {
	it, err := w.part.Store.NewIterator(engine.IterOptions{Lower: w.cursor, Tier: engine.TierAll, NoFillCache: true})
	if err != nil {
		return err
	}
	defer it.Close()
	more, _, err := it.Next(&w.rows, engine.SliceLimit{MaxBytes: min(chunkBytes, r.size)})
	if err != nil {
		return err
	}
	amended, err := keystore.NewAmendments(w.part.Store, w.cursor, w.course.since)
	if err != nil {
		return err
	}
	epoch := uint32(now.Micros/1e6 - engine.EpochOffset)
	w.theirs = &receiverRecords{}
	w.theirs.out.begin(len(w.out.targets), r.dup.HoldBack > 0)
	w.rows.Each(func(key, value []byte) bool {
		w.cursor = append(append(w.cursor[:0:0], key...), 0)
		var v engine.Value
		if v, err = engine.ParseValue(w.part.Store.DataVersion(), value); err != nil {
			return false
		}
		if IsWatermark(key) || engine.IsTransactionKey(key) || r.skipsInCopy(w, key) {
			return true
		}
		if plantedbug.Is(CopyWithoutDeletions) && engine.TimetagDeleted(v.Timetag) {
			return true
		}
		at, origin := engine.TimetagTimestamp(v.Timetag), engine.TimetagCluster(v.Timetag)
		ours := origin == 0 || origin == r.own
		if now.Confirmed && engine.Expired(v.Expire, epoch) && !engine.TimetagDeleted(v.Timetag) {
			if !ours || at == 0 {
				return true
			}
			// It has replaced a record that the other cluster may still have. The deletion is a
			// little older, so that it spares this record itself, which may have another TTL there.
			v.Timetag = engine.Timetag(at-1, origin, true)
		}
		if backdated := amended.Selects(key, &v); w.course.since > 0 && (at <= w.course.since && !backdated || !ours) {
			return true // already delivered, or its origin cluster sends it
		}
		if !ours && origin == uint8(r.dup.ClusterID) {
			if r.dup.HoldBack == 0 || at <= r.latest(now) && !engine.TimetagDeleted(v.Timetag) { // see outbox
				w.theirs.add(key, &v, r.own)
			}
			return true
		}
		if inFuture(at, now.Micros) {
			err = futureError(at)
			return false
		}
		if r.dup.HoldBack > 0 && at > r.latest(now) {
			if !ours || at <= w.course.upTo {
				err = errEarly
			}
			return err == nil // writes since the start of the copy are sent from the log
		}
		w.out.next()
		w.out.add(key, &v, r.own)
		w.copied++
		return true
	})
	if !more {
		w.cursor = nil
	}
	return err
}

// End applies the outcome of the round. It reports whether another round is due at once.
func (r *Round) End(now int64) (more bool) {
	r.ApplyLag()
	for _, w := range r.parts {
		c := w.course
		if w.part.streams[r.dup.ID] != c {
			continue // no longer the primary, or the duplication was removed
		}
		if r.endGuards(w, now) {
			more = true
			continue
		}
		if w.idle {
			continue // no write is waiting, so a failure is not reported yet
		}
		c.size = nextSize(r.size, r.took)
		switch {
		case errors.Is(w.err, errGap):
			if r.dup.Copy && errors.Is(w.err, errIngested) {
				c.whole = 0
			}
			w.part.fillGap(c, errGap)
			more = true
		case w.err != nil && !plantedbug.Is(ConfirmUnanswered):
			c.trouble, c.restUntil = w.err.Error(), now+int64(retryBackoff)
			if r := (refusal{}); errors.As(w.err, &r) {
				c.refusal = c.trouble
			}
		case c.copying && w.stopped:
			more = true
		case c.copying:
			c.cursor, c.copied, c.sent = w.cursor, c.copied+w.copied, c.sent+w.out.records
			c.copying, c.trouble = w.cursor != nil, c.why // clears an earlier failure
			if !c.copying {
				c.whole = max(c.whole, c.upTo)
			}
			more = true
		default:
			was := c.confirmed
			c.confirmed, c.sent, c.trouble = w.reached, c.sent+w.out.records, ""
			c.whole = max(c.whole, w.newest)
			switch {
			case w.reached >= w.goal:
				c.until = r.began
			case w.future != 0:
				c.trouble, c.restUntil = w.future.Error(), now+int64(retryBackoff)
			case w.stopped: // at held-back writes, which are newer
				c.until = max(c.until, r.began-int64(r.dup.HoldBack)*int64(time.Millisecond))
			case w.reached > was:
				more = true
			}
		}
	}
	return r.replaced() || more
}
