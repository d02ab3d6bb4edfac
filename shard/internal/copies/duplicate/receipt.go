package duplicate

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// The sender's side of guards: it addresses each request to the cluster and table of its receipt,
// and expects the watermarks that the receipt names.

const (
	// refreshAfter is the age, in microseconds, at which watermarks are written again. It is well
	// below engine.TombstoneLife.
	refreshAfter = int64(24 * time.Hour / time.Microsecond)
	// probeTimeout bounds the check of an idle partition, which must not hold up the others.
	probeTimeout = 2 * time.Second
)

var errRolledBack = errors.New("the other cluster has lost writes that it had confirmed")

// wrongCluster is a refusal because a cluster's UUID is not the one that the other side expects.
type wrongCluster struct{ error }

// receiptState is the part of a partition stream that guards its requests. A round works on a copy.
type receiptState struct {
	receipt proto.DuplicationReceipt
	issued  int64 // the highest mark that was sent, confirmed or not
	// unsealed says that a watermark may have overtaken requests of its round. Another one follows.
	unsealed bool
	// legacy says that the receiver ignores guards. It gets no requests without entries.
	legacy bool
	cache  keyCache
}

// guarding is the state of guards in a round.
type guarding struct {
	receiptState
	probe bool                     // the watermarks are checked even if there is nothing to send
	next  proto.DuplicationReceipt // becomes the receipt when all guards have passed
}

// probeDue reports whether the watermarks have not been checked for too long.
func (c *partitionStream) probeDue(d *proto.TableDuplication, now int64) bool {
	return !d.Paused && !c.guard.legacy && now >= c.probeAt
}

// restartStream abandons the watermarks. They stay behind, so a primary that takes over with the
// old receipt before everything was sent again detects the loss too.
func (c *partitionStream) restartStream() {
	r := &c.guard.receipt
	next := proto.DuplicationReceipt{Cluster: r.Cluster}
	if plantedbug.Is(KeepStream) {
		next.Stream = r.Stream
	}
	*r = next
}

// Guard adds guards to the requests that Read has found, and requests for watermarks in partitions
// that get no records. sender is the UUID of this cluster.
func (r *Round) Guard(sender proto.ClusterUUID, now time.Time) {
	for _, w := range r.parts {
		if w.err == nil && (w.out.records > 0 || w.guard.probe) {
			r.guard(w, sender, now.UnixMicro())
		}
	}
}

func (r *Round) guard(w *work, sender proto.ClusterUUID, now int64) {
	g := &w.guard
	old := &g.receipt
	old.Stream = cmp.Or(old.Stream, now<<7|int64(r.own))
	base := proto.DuplicateGuard{Sender: sender, Origin: int32(r.own), Cluster: old.Cluster, Table: old.Table}
	several := false
	for _, t := range w.out.targets {
		several = several || len(t.requests) > 1
		for i := range t.requests {
			t.requests[i].guard = base
		}
	}
	attach := func(key string, expect, mark int64) {
		guard := base
		guard.Key, guard.Expect, guard.Mark = key, expect, mark
		w.out.attach(guard, !g.legacy)
	}
	unchecked := map[string]bool{}
	var expected []string
	if old.Mark != 0 {
		expected = g.cache.of(layoutOf(old))
	}
	for _, key := range expected {
		unchecked[key] = true
	}
	g.next = *old
	g.next.Source, g.next.Sources, g.next.Targets = w.part.GPID.Part, r.table.PartitionCount, int32(len(w.out.targets))
	if w.out.records > 0 || g.unsealed || g.next != *old || now-old.Mark > refreshAfter {
		// Marks follow the timestamps of the mutations. The wall clock would put them ahead of the
		// next records, which the receiver could then not write without reading their keys.
		if now-g.issued > refreshAfter {
			g.issued = now - int64(r.dup.HoldBack)*1000
		}
		g.issued = max(g.issued+1, old.Mark+1, w.newest)
		g.next.Mark, g.unsealed = g.issued, true
		if inFuture(g.issued, now) {
			// The clocks have gone back. The receiver may have the higher mark, so lower ones need
			// new keys.
			g.next.Stream, g.next.Mark = (now+1)<<7|int64(r.own), max(now-int64(r.dup.HoldBack)*1000, w.newest)
		}
		for _, key := range g.cache.of(layoutOf(&g.next)) {
			expect := int64(0)
			if unchecked[key] {
				expect = old.Mark
			}
			delete(unchecked, key)
			attach(key, expect, g.next.Mark)
		}
		w.seals = !several
	}
	for _, key := range expected { // after a split, or when nothing is written
		if unchecked[key] {
			attach(key, old.Mark, 0)
		}
	}
}

// attach gives the guard of a watermark to a request for its partition. If there is none, it adds a
// request without entries, or with add false drops the guard.
func (o *outbox) attach(guard proto.DuplicateGuard, add bool) {
	hash := proto.RawKeyHash([]byte(guard.Key))
	to := &o.targets[hash%uint64(len(o.targets))]
	switch {
	case len(to.requests) > 0 && to.requests[0].guard.Key == "":
		to.requests[0].guard, to.requests[0].hash = guard, hash
	case add:
		to.requests = append(to.requests, request{hash: hash, guard: guard})
	default:
		o.unguarded = true
	}
}

// errRetry means that a request has to be sent again.
var errRetry = errors.New("the other cluster is reading its watermark")

// takeVerdict notes the verdict of a response, and returns an error unless the request was applied.
func (q *request) takeVerdict(encoded []byte) error {
	if q.checked = len(encoded) > 0; !q.checked {
		return nil
	}
	q.verdict = proto.DuplicateVerdict{}
	if err := proto.Unmarshal(encoded, &q.verdict); err != nil {
		return err
	}
	const remedy = "; if it was rebuilt, remove the duplications between both clusters and add them again"
	switch q.verdict.Outcome {
	case proto.GuardPassed:
		return nil
	case proto.GuardRetry:
		return errRetry
	case proto.GuardRolledBack:
		return errRolledBack
	case proto.GuardOtherTable:
		return errTableReplaced
	case proto.GuardOtherCluster:
		return refusal{wrongCluster{fmt.Errorf("the cluster at these addresses has the UUID %v, not %v: correct the addresses with `add_cluster`%s",
			q.verdict.Cluster, q.guard.Cluster, remedy)}}
	case proto.GuardOtherSender:
		return refusal{wrongCluster{fmt.Errorf("the other cluster knows a different cluster under the ID of this one, %d: check which cluster this is%s",
			q.guard.Origin, remedy)}}
	}
	return fmt.Errorf("the other cluster refuses the writes with the unknown outcome %d", q.verdict.Outcome)
}

// endGuards applies the verdicts of a round. It reports whether the receiver lacks confirmed
// writes, in which case the partition stream has restarted.
func (r *Round) endGuards(w *work, now int64) (restarted bool) {
	c, g := w.course, &w.guard
	if g.probe {
		c.probeAt = now + pollInterval
	}
	if w.err == nil && w.out.requests() > 0 {
		g.accept(w)
		c.rejected, c.probeAt = "", now+pollInterval
		if g.unsealed && !w.seals {
			c.probeAt = now
		}
	}
	c.guard = g.receiptState
	if errors.As(w.err, new(wrongCluster)) {
		c.rejected = w.err.Error()
	}
	if !errors.Is(w.err, errRolledBack) && !errors.Is(w.err, errTableReplaced) {
		return false
	}
	c.restartStream()
	c.rejected, c.probeAt = "", now
	switch {
	case r.dup.Copy:
		c.whole = 0
	case errors.Is(w.err, errTableReplaced):
		return true // new writes go to the table that has the name now
	default:
		c.whole = int64(r.dup.ID) * 1e6 // when the duplication was added
	}
	c.stored, c.lagKnown = 0, false
	w.part.fillGap(c, w.err)
	return true
}

// accept advances the receipt after all requests of a round were applied.
func (g *guarding) accept(w *work) {
	all, some := !w.out.unguarded, false
	for _, t := range w.out.targets {
		for i := range t.requests {
			q := &t.requests[i]
			all, some = all && q.checked, some || q.checked
			g.receipt.Cluster, g.receipt.Table = cmp.Or(g.receipt.Cluster, q.verdict.Cluster), cmp.Or(g.receipt.Table, q.verdict.Table)
		}
	}
	g.legacy = !some && g.receipt.Mark == 0
	if !all {
		w.seals = true // the next probe tries again
		return
	}
	if g.next.Stream != g.receipt.Stream {
		g.issued = g.next.Mark
	}
	g.next.Cluster, g.next.Table = g.receipt.Cluster, g.receipt.Table
	g.receipt, g.unsealed = g.next, g.unsealed && !w.seals
}

// receiptOf returns the latest known receipt of a duplication of this partition.
func (p *Position) receiptOf(d *proto.TableDuplication, part int32) proto.DuplicationReceipt {
	if c := p.streams[d.ID]; c != nil {
		return c.guard.receipt
	}
	stored, _ := d.Of(part)
	if heard := p.receipts[d.ID]; heard.Mark > stored.Receipt.Mark {
		return heard
	}
	return stored.Receipt
}

// publicReceipt is the receipt that another primary may continue with. There is none during a copy,
// which the next primary would otherwise take for complete.
func (c *partitionStream) publicReceipt() proto.DuplicationReceipt {
	if c.copying || c.guard.receipt.Mark == 0 {
		return proto.DuplicationReceipt{}
	}
	return c.guard.receipt
}
