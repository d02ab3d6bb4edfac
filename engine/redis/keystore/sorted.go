package keystore

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// Sorted is a key that is a sorted set or absent.
type Sorted struct{ *Key }

// Sorted returns k as a sorted set.
func (k *Key) Sorted() Sorted { return Sorted{k} }

// Scored is a member of a sorted set.
type Scored struct {
	Name  []byte
	Score float64
}

// Count returns the number of members.
func (k Sorted) Count() int64 { return k.count }

// Score returns the score of a member.
func (k Sorted) Score(name []byte) (score float64, exist bool) {
	if k.kind == KindNone {
		return 0, false
	}
	v, exist := k.Field(name)
	if !exist {
		return 0, false
	}
	score, _ = resp.ParseFloat(v.User)
	return score, true
}

func (k Sorted) place(score float64, name []byte) []byte {
	return k.raw([]byte(markScore), sortable(score), name)
}

// maxScoreText is the length of the longest score, such as -1.2345678901234567e-308.
const maxScoreText = 24

// SetScore gives a member its score. The caller calls Save.
func (k Sorted) SetScore(name []byte, score, was float64, exist bool) {
	if exist && score == was {
		return
	}
	place := k.place(score, name)
	k.countPlace(place, 1)
	k.added++
	if exist {
		k.removePlace(was, name)
	} else {
		k.count++
	}
	k.w.put(k.element(name), resp.AppendFloat(k.w.buffer(maxScoreText), score), k.expire)
	k.w.put(place, nil, k.expire)
	switch bound := k.boundOf(place); {
	case !k.extended:
	case k.count == 1:
		k.low, k.high, k.staleLow, k.staleHigh = bound, bound, false, false
	case k.low == nil || k.high == nil:
	case bytes.Compare(bound, k.low) < 0:
		k.low, k.staleLow = bound, false
	case bytes.Compare(bound, k.high) > 0:
		k.high, k.staleHigh = bound, false
	}
}

func (k Sorted) removePlace(score float64, name []byte) {
	place := k.place(score, name)
	k.w.remove(place)
	k.countPlace(place, -1)
	if !k.extended {
		k.mustExtend = k.mustExtend || k.w.countRemoval(k.name)
		return
	}
	bound := k.boundOf(place)
	k.staleLow = k.staleLow || bytes.Equal(bound, k.low)
	k.staleHigh = k.staleHigh || bytes.Equal(bound, k.high)
}

// Remove removes existing members.
func (k Sorted) Remove(all []Scored) {
	for _, m := range all {
		k.w.remove(k.element(m.Name))
		k.removePlace(m.Score, m.Name)
	}
	k.count -= int64(len(all))
	if len(all) > 0 {
		if k.count == 0 && k.mustExtend { // a queue that is often empty
			k.extend()
		}
		k.Save()
	}
}

// maxBound limits the length of the bounds in a head.
const maxBound = 8 + 56

// boundOf returns the score and the start of the member in the raw key of a markScore record.
func (k Sorted) boundOf(place []byte) []byte {
	bound := k.positionOf(place)
	return bound[:min(len(bound), maxBound)]
}

// scoreRange returns a range with all markScore records. The bounds in an extended head keep it
// clear of the tombstones that a queue leaves at its ends.
func (k Sorted) scoreRange() keyRange {
	lower := k.raw([]byte(markScore), k.low)
	if n := len(k.high); n > 0 && n < maxBound {
		return keyRange{lower, k.raw([]byte(markScore), k.high, []byte{0})}
	}
	return keyRange{lower, k.w.afterPrefix(k.raw([]byte(markScore), k.high))}
}

// openHigh is an upper bound of all members with finite scores.
var openHigh = sortable(math.Inf(1))

// updateScoreBounds replaces the bound of a first or last member that has been removed. The last
// member is not searched for: a queue has its whole history before the newest job, and reads skip
// it most cheaply from a bound that stays the same.
func (k Sorted) updateScoreBounds() {
	find := func(reverse bool) (bound []byte) {
		r := k.scoreRange()
		k.w.eachOf(part{lower: r.lower, upper: r.upper, reverse: reverse, expect: 1}, func(raw []byte, _ engine.Value) bool {
			bound = k.boundOf(raw)
			return false
		})
		return bound
	}
	if k.staleLow || k.low == nil {
		k.low = find(false)
	}
	switch {
	case k.staleHigh && k.count == 1:
		k.high = k.low
	case k.high == nil:
		k.high = find(true)
	case k.staleHigh && bytes.Compare(k.high, openHigh) < 0:
		k.high = openHigh
	}
	k.staleLow, k.staleHigh = false, false
}

// updateIndexes completes the changes of an extended sorted set.
func (k *Key) updateIndexes() {
	if k.extended && k.kind == KindSorted {
		k.Sorted().updateScoreBounds()
		k.Sorted().updateRanks()
	}
}

// isScoreBound reports whether the bound of a range is a score rather than a name.
func (k Sorted) isScoreBound(raw []byte) bool {
	return bytes.Compare(raw, k.raw([]byte(markName))) < 0
}

// narrow limits a range of scores to the part that has members. It leaves a range of names alone.
func (k Sorted) narrow(p part) part {
	if k.low == nil || !k.isScoreBound(p.lower) {
		return p
	}
	r := k.scoreRange()
	if bytes.Compare(p.lower, r.lower) < 0 {
		p.lower = r.lower
	}
	if bytes.Compare(p.upper, r.upper) > 0 {
		p.upper = r.upper
	}
	return p
}

// inOrder visits the members by ascending or descending score. If the bounds are names, it visits
// them in name order.
func (k Sorted) inOrder(p part, visit func(m Scored) bool) {
	if k.kind == KindNone {
		return
	}
	k.w.eachOf(k.narrow(p), func(raw []byte, v engine.Value) bool {
		s, byScore := bytes.CutPrefix(k.sortKey(raw), []byte(markScore))
		if !byScore {
			score, _ := resp.ParseFloat(v.User)
			return visit(Scored{k.elementOf(raw), score})
		}
		return visit(Scored{s[8:], scoreOf(s)})
	})
}

// CountBetween returns the number of members in a range of scores or names.
func (k Sorted) CountBetween(lower, upper Bound) int64 {
	if k.kind == KindNone || bytes.Compare(lower, upper) >= 0 {
		return 0
	}
	if k.Covers(lower, upper) {
		return k.count
	}
	if !k.isScoreBound(lower) && k.rankCounts != nil {
		lower, upper = k.asScoreBounds(lower, upper)
	}
	if k.isScoreBound(lower) {
		from, ok := k.rankOf(lower)
		if to, fine := k.rankOf(upper); ok && fine {
			return to - from
		}
	}
	return k.countRecords(lower, upper, 0)
}

// asScoreBounds converts a range of names, which has no index, if all members have one score.
// Otherwise it returns the range unchanged.
func (k Sorted) asScoreBounds(lower, upper Bound) (Bound, Bound) {
	from, to := k.AllScores()
	first, last := k.Take(from, to, false, 0, 1), k.Take(from, to, true, 0, 1)
	if len(first) == 0 || len(last) == 0 || first[0].Score != last[0].Score {
		return lower, upper
	}
	if bytes.Compare(upper, k.end()) < 0 {
		to = k.place(first[0].Score, k.elementOf(upper))
	}
	return k.place(first[0].Score, k.elementOf(lower)), to
}

// countRecords is CountBetween without the index. It expects at most so many members; 0: unknown.
func (k Sorted) countRecords(lower, upper []byte, expect int64) (n int64) {
	p := part{lower: lower, upper: upper, keysOnly: true, expect: int(min(expect, maxRows))}
	k.w.eachOf(k.narrow(p), func([]byte, engine.Value) bool {
		n++
		return true
	})
	return n
}

// Covers reports whether a range of scores or names is known to contain all members.
func (k Sorted) Covers(lower, upper Bound) bool {
	all := k.generationElements()
	if bytes.Compare(lower, all.lower) < 0 {
		all = k.scoreRange()
		if k.low == nil {
			all = keyRange{k.place(math.Inf(-1), nil), engine.AppendNext(nil, k.place(math.Inf(1), nil))}
		}
	}
	return bytes.Compare(lower, all.lower) <= 0 && bytes.Compare(upper, all.upper) >= 0
}

// Bound separates the members of a sorted set by score or by name. Both ends of a range are of the
// same sort, and the lower one is inclusive.
type Bound []byte

// AllScores returns the range of all members by score.
func (k Sorted) AllScores() (lower, upper Bound) {
	lower = k.raw([]byte(markScore))
	return lower, k.w.afterPrefix(lower)
}

// AllNames returns the range of all members by name.
func (k Sorted) AllNames() (lower, upper Bound) { return k.raw([]byte(markName)), k.end() }

// ScoreBound returns the bound before or after the members with a score.
func (k Sorted) ScoreBound(score float64, after bool) Bound {
	raw := k.raw([]byte(markScore), sortable(score))
	if after {
		return engine.AppendNext(nil, raw)
	}
	return raw
}

// NameBound returns the bound before or after a member.
func (k Sorted) NameBound(name []byte, after bool) Bound {
	if after {
		return successor(k.element(name))
	}
	return k.element(name)
}

// Between visits the members of a range in ascending order.
func (k Sorted) Between(lower, upper Bound, visit func(m Scored) bool) {
	k.inOrder(part{lower: lower, upper: upper}, visit)
}

// Rank returns the number of members before a member with its score, or after it with reverse.
func (k Sorted) Rank(name []byte, score float64, reverse bool) int64 {
	lower, upper := k.AllScores()
	place := k.place(score, name)
	if reverse {
		lower = successor(place)
	} else {
		upper = place
	}
	return k.CountBetween(lower, upper)
}

// memberBuffer holds the first members that a request reads, so that a short range allocates nothing.
type memberBuffer []Scored

const bufferedMembers = 64

// take returns an empty slice with room for n members, valid until reset.
func (b *memberBuffer) take(n int) []Scored {
	used := len(*b)
	if used+n > bufferedMembers {
		return make([]Scored, 0, n)
	}
	*b = slices.Grow(*b, n)[:used+n]
	return (*b)[used : used : used+n]
}

func (b *memberBuffer) reset() {
	clear(*b) // the names may refer to large arenas
	*b = (*b)[:0]
}

// Take returns at most most members of a range, after skipping the first skip.
func (k Sorted) Take(lower, upper Bound, reverse bool, skip, most int64) (all []Scored) {
	if most == 0 || k.kind == KindNone {
		return nil
	}
	p := part{lower: lower, upper: upper, reverse: reverse}
	if skip > 2*minFanout {
		p, skip = k.skip(p, skip), 0
	}
	if most > 0 {
		p.expect = int(skip + min(most, maxRows))
		all = k.w.members.take(int(min(most, bufferedMembers)))
	}
	k.inOrder(p, func(m Scored) bool {
		if skip > 0 {
			skip--
			return true
		}
		all = append(all, m)
		return most < 0 || int64(len(all)) < most
	})
	return all
}

// AtRanks returns the members between two ranks within the set, inclusive.
func (k Sorted) AtRanks(from, to int64, reverse bool) []Scored {
	if from > to {
		return nil
	}
	lower, upper := k.AllScores()
	if from <= k.count/2 {
		return k.Take(lower, upper, reverse, from, to-from+1)
	}
	all := k.Take(lower, upper, !reverse, k.count-1-to, to-from+1) // the other end is nearer
	slices.Reverse(all)
	return all
}

// skip returns the rest of a range after its first n members.
func (k Sorted) skip(p part, n int64) part {
	var first []byte
	near, step := p.lower, n
	if p.reverse {
		near, step = p.upper, -n-1
	}
	if k.isScoreBound(p.lower) && n < k.count {
		if rank, ok := k.rankOf(near); ok {
			first = k.placeAt(rank + step)
		}
	}
	if n < k.count && (k.index == nil || !k.isScoreBound(p.lower)) {
		p := p
		p.keysOnly, p.most = true, int(n+1)
		k.w.eachOf(k.narrow(p), func(raw []byte, _ engine.Value) bool {
			if n--; n < 0 {
				first = bytes.Clone(raw)
			}
			return n >= 0
		})
	}
	switch {
	case first == nil:
		p.lower = p.upper
	case p.reverse:
		p.upper = successor(first)
	default:
		p.lower = first
	}
	return p
}

// busyRemovals is the number of removals after which a sorted set counts as a queue, and gets an
// extended head with the bounds of its scores.
const busyRemovals = 256

// removalCounts estimates the removals from the busiest plain sorted sets of an event loop. A count
// decreases when another key maps to it.
type removalCounts [1024]struct {
	hash uint32
	n    int32
}

// countRemoval reports whether a key has had busyRemovals.
func (s *keyState) countRemoval(name []byte) bool {
	if s.removals == nil {
		s.removals = new(removalCounts)
	}
	hash := proto.KeyHash(name)
	c := &s.removals[hash%uint64(len(s.removals))]
	switch {
	case c.hash == uint32(hash>>32):
		c.n++
	case c.n > 0:
		c.n--
		return false
	default:
		c.hash, c.n = uint32(hash>>32), 1
	}
	if c.n < busyRemovals {
		return false
	}
	c.n = 0
	return true
}

// sortable encodes a score so that byte order equals numeric order.
func sortable(score float64) []byte {
	var b [8]byte // stays on the stack where this is inlined
	binary.BigEndian.PutUint64(b[:], sortableBits(score))
	return b[:]
}

func sortableBits(score float64) uint64 {
	if score == 0 {
		score = 0 // normalizes -0
	}
	bits := math.Float64bits(score)
	if bits>>63 != 0 {
		return ^bits
	}
	return bits | 1<<63
}

// scoreOf decodes the result of sortable.
func scoreOf(s []byte) float64 {
	bits := binary.BigEndian.Uint64(s)
	if bits>>63 != 0 {
		bits &^= 1 << 63
	} else {
		bits = ^bits
	}
	return math.Float64frombits(bits)
}
