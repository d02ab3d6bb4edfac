package keystore

import (
	"bytes"

	"pegasus/engine/keycache"
)

// A partition stores no number of keys, because every SET would have to read its key for that. The
// primary counts on request, and caches the result while it holds. Such a request must do nothing
// else, because its snapshot may be later than a cached count.

const (
	// A step of counting ends after so many keys, or after so much work.
	countStepKeys  = 10_000
	countStepUnits = 50_000

	// Up to exactKeys in a table, or minExactKeys in a partition, an estimate follows every write.
	exactKeys, minExactKeys = 2000, 32
	// passUnits is the work of counting for one estimate of a table. A pass then rests restFactor
	// times as long.
	passUnits, firstPassFactor = 400_000, 3
	restFactor                 = 20
	// requestUnits is the part of that work after which the caller gets a preliminary result.
	requestUnits = 200_000
	// Sampling ends after so many descents of the trie (randomkey.go), or after so much work.
	sampleDescents = 2000
	sampleUnits    = 30_000
)

// counts returns no cache to a request that sees uncommitted writes.
func (w *Tx) counts() keycache.Cache {
	if w.Writing {
		return keycache.Cache{}
	}
	return w.Env.KeyCache
}

func (w *Tx) reading() keycache.Reading {
	return keycache.Reading{Now: w.Now(), PartitionVersion: w.Env.PartitionVersion}
}

// CountKeys counts the keys from a position of ScanKeys on, as far as the counts are cached and for
// one step more.
func (w *Tx) CountKeys(from []byte) keycache.Count {
	n := keycache.Count{Next: from}
	w.countOn(&n, countStepKeys/2)
	return n
}

// countOn continues a count, and begins no step after so much work.
func (w *Tx) countOn(n *keycache.Count, units int) {
	for limit := w.Spent + units; ; {
		step, cached := w.counts().Step(w.reading(), n.Next)
		if !cached {
			step = w.countStep(n.Next)
		}
		if cached && step.Until > w.Now() {
			w.RelyUntil(step.Until)
		}
		w.Charge(CostRow)
		n.Keys, n.Next, n.Until = n.Keys+step.Keys, step.Next, earlier(n.Until, step.Until)
		if n.Next == nil || w.Spent >= limit {
			return
		}
	}
}

func (w *Tx) countStep(from []byte) (n keycache.Count) {
	if len(from) > 0 { // the partition is large
		w.LeaveLoop()
	}
	w.ForgetExpiries()
	limit := w.Spent + countStepUnits
	n.Next = w.ScanKeys(from, countStepKeys, nil, func(c *Candidate) bool {
		if c.Kind() != KindNone {
			n.Keys++
		}
		return w.Spent < limit
	})
	n.Until = w.firstExpiry()
	if !w.Stopped() {
		w.counts().PutStep(w.reading(), from, n)
	}
	return n
}

// firstExpiry returns a time before which nothing expires that was read since ForgetExpiries, or 0.
func (w *Tx) firstExpiry() int64 {
	if w.soonestExpire == 0 {
		return 0
	}
	return millisOf(w.soonestExpire - 1) // the expiry in a header is rounded up
}

// EstimateKeys returns about the number of keys, for bounded work. The partitions of a table share
// its limits. more means that another request would improve the result at once.
func (w *Tx) EstimateKeys(partitions int) (keys int64, more bool) {
	exactUpTo := int64(max(exactKeys/partitions, minExactKeys))
	e, due := w.counts().Estimate(w.reading(), exactUpTo)
	if !due {
		return e.Keys, false
	}
	if e.Keys > exactUpTo {
		w.LeaveLoop()
	}
	if e.Credit <= 0 {
		e.Credit, e.Rest = passUnits/partitions, 0
		if e.Keys < int64(e.Credit) { // a new primary, or a table that may have grown much
			e.Credit *= firstPassFactor
		}
	}
	start, units := w.Spent, min(e.Credit, requestUnits)
	renews := w.OnLoop() || w.counts().BeginRenewal(w.reading())
	if !renews {
		units = 0
	}
	w.countOn(&e.Pass, units)
	if e.Pass.Next == nil {
		e.Keys, e.Counted = e.Pass.Keys, e.Pass.Keys
	} else { // sampling misses keys much more often than it invents them
		e.Keys = max(e.Counted, e.Pass.Keys+w.sampleCount(bytes.TrimPrefix(e.Pass.Next, []byte(markRevisit))))
	}
	if !renews || w.Stopped() {
		return e.Keys, false
	}
	e.Credit -= w.Spent - start
	e.Rest += int64(restFactor * partitions * (w.Spent - start) / 1000)
	w.counts().PutEstimate(w.reading(), e)
	return e.Keys, e.Pass.Next != nil && e.Credit > 0
}

// sampleCount estimates the number of names from a raw key on. Each descent corrects the sizes on
// its path, and prefers the subtrees that are large or unknown. The result is close for numbers and
// random IDs, but can be a tenth of the truth for names as irregular as URLs.
func (w *Tx) sampleCount(from []byte) int64 {
	tree := nameTree{root: nameNode{lower: from}}
	root := keyLeaf{&tree.root, w.rangeOfPrefix(nil).upper}
	for i, limit := 0, w.Spent+sampleUnits; i < sampleDescents && w.Spent < limit; i++ {
		w.descendKeys(&tree, root)
	}
	return int64(tree.root.size)
}
