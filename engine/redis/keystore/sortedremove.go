package keystore

// A command that removes most members of a large sorted set writes the others into a new generation
// instead, and leaves the old one to the background.

// manyRemovals is the number of removals beyond which that may be done.
const manyRemovals = 4096

// mayRebuild reports whether removing n elements is worth a new generation. In a duplicated table
// that would also remove the elements that another cluster adds meanwhile.
func (k *Key) mayRebuild(n int64) bool {
	return n > manyRemovals && n > k.count-n && !k.w.Env.Tombstones
}

// rebuild removes all members but some.
func (k Sorted) rebuild(kept []Scored) {
	if len(kept) == 0 {
		k.Clear()
		return
	}
	e := k.Expiry()
	k.drop()
	k.create(KindSorted, e)
	for _, m := range kept {
		k.SetScore(m.Name, m.Score, 0, false)
	}
	k.Save()
}

// RemoveBetween removes the members of a range of scores or names, and returns their number.
func (k Sorted) RemoveBetween(lower, upper Bound) int64 {
	if k.IsLarge() && k.Covers(lower, upper) {
		all := k.count
		k.Clear()
		return all
	}
	var gone []Scored
	n := int64(0) // counted only if there are many
	k.Between(lower, upper, func(m Scored) bool {
		if gone = append(gone, m); len(gone) == manyRemovals {
			n = k.CountBetween(lower, upper)
		}
		return !k.mayRebuild(n)
	})
	if !k.mayRebuild(n) {
		k.Remove(gone)
		return int64(len(gone))
	}
	first, last := k.AllNames()
	if k.isScoreBound(lower) {
		first, last = k.AllScores()
	}
	k.rebuild(append(k.Take(first, lower, false, 0, -1), k.Take(upper, last, false, 0, -1)...))
	return n
}

// RemoveRanks removes the members between two ranks within the set, inclusive.
func (k Sorted) RemoveRanks(from, to int64) {
	switch n := to - from + 1; {
	case n == k.count && k.IsLarge():
		k.Clear()
	case k.mayRebuild(n):
		k.rebuild(append(k.AtRanks(0, from-1, false), k.AtRanks(to+1, k.count-1, false)...))
	default:
		k.Remove(k.AtRanks(from, to, false))
	}
}

// Pop removes and returns up to n members with the lowest scores, or the highest with reverse.
func (k Sorted) Pop(n int64, reverse bool) []Scored {
	lower, upper := k.AllScores()
	all := k.Take(lower, upper, reverse, 0, n)
	if n = int64(len(all)); k.mayRebuild(n) {
		k.rebuild(k.AtRanks(n, k.count-1, reverse))
	} else {
		k.Remove(all)
	}
	return all
}
