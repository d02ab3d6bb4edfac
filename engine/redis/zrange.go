package redis

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// by says whether a range of a sorted set is given by rank, score or name.
type by uint8

const (
	byRank by = iota
	byScore
	byName
)

// zrange is a range of a sorted set.
type zrange struct {
	by            by
	reverse       bool
	lower, upper  keystore.Bound // for byScore and byName
	from, to      int64          // for byRank
	offset, count int64
	with          bool
}

// scoreBound parses one end of a score range.
func scoreBound(k keystore.Sorted, s []byte, upper bool) (b keystore.Bound, ok bool) {
	s, open := bytes.CutPrefix(s, []byte("("))
	score, ok := resp.ParseFloat(s)
	if !ok && len(s) > 0 { // Redis reads an empty bound as 0
		return nil, false
	}
	return k.ScoreBound(score, open != upper), true
}

// nameBound is like scoreBound for a range of names, ignoring scores.
func nameBound(k keystore.Sorted, s []byte, upper bool) (b keystore.Bound, ok bool) {
	switch {
	case string(s) == "-":
		b, _ = k.AllNames()
	case string(s) == "+":
		_, b = k.AllNames()
	case len(s) > 0 && (s[0] == '(' || s[0] == '['):
		b = k.NameBound(s[1:], (s[0] == '(') != upper)
	}
	return b, b != nil
}

// bounds parses both ends of a range, the lower one first.
func (c *call) bounds(k keystore.Sorted, r *zrange, low, high []byte) bool {
	var ok, fine bool
	switch r.by {
	case byRank:
		if r.from, ok = strictInt(low); ok {
			r.to, ok = strictInt(high)
		}
		if !ok {
			c.fail(notInteger)
		}
		return ok
	case byScore:
		r.lower, ok = scoreBound(k, low, false)
		r.upper, fine = scoreBound(k, high, true)
		if !ok || !fine {
			c.fail("ERR min or max is not a float")
		}
	case byName:
		r.lower, ok = nameBound(k, low, false)
		r.upper, fine = nameBound(k, high, true)
		if !ok || !fine {
			c.fail("ERR min or max not valid string range item")
		}
	}
	return ok && fine
}

// members returns the members of the range.
func (r *zrange) members(k keystore.Sorted) []keystore.Scored {
	if r.by != byRank {
		if r.offset < 0 {
			return nil
		}
		return k.Take(r.lower, r.upper, r.reverse, r.offset, r.count)
	}
	from, to := span(r.from, r.to, k.Count())
	return k.AtRanks(from, to, r.reverse)
}

func zrangeOf(c *call) { c.replyRange(zrange{count: -1}, c.words[1], 2, true, false) }

func zrevrange(c *call) { c.replyRange(zrange{count: -1, reverse: true}, c.words[1], 2, false, false) }
func zrangebyscore(c *call) {
	c.replyRange(zrange{count: -1, by: byScore}, c.words[1], 2, false, false)
}
func zrangebylex(c *call) { c.replyRange(zrange{count: -1, by: byName}, c.words[1], 2, false, false) }
func zrangestore(c *call) { c.replyRange(zrange{count: -1}, c.words[2], 3, true, true) }
func zrevrangebyscore(c *call) {
	c.replyRange(zrange{count: -1, by: byScore, reverse: true}, c.words[1], 2, false, false)
}
func zrevrangebylex(c *call) {
	c.replyRange(zrange{count: -1, by: byName, reverse: true}, c.words[1], 2, false, false)
}

// replyRange answers the range commands; the ends start at word i. With all, the kind of range is
// an option too.
func (c *call) replyRange(r zrange, name []byte, i int, all, store bool) {
	limited := false
	for j := i + 2; j < len(c.words); j++ {
		option := strings.ToUpper(string(c.words[j]))
		switch {
		case option == "WITHSCORES" && !store:
			r.with = true
		case option == "LIMIT" && j+2 < len(c.words):
			var ok, fine bool
			r.offset, ok = strictInt(c.words[j+1])
			r.count, fine = strictInt(c.words[j+2])
			if !ok || !fine {
				c.fail(notInteger)
				return
			}
			limited = true
			j += 2
		case all && option == "BYSCORE":
			r.by = byScore
		case all && option == "BYLEX":
			r.by = byName
		case all && option == "REV":
			r.reverse = true
		default:
			c.fail(syntaxError)
			return
		}
	}
	switch {
	case limited && r.by == byRank:
		c.fail("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
		return
	case r.with && r.by == byName:
		c.fail("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
		return
	}
	k, ok := c.asSorted(name)
	if !ok {
		return
	}
	low, high := c.words[i], c.words[i+1]
	if r.reverse && r.by != byRank {
		low, high = high, low
	}
	if !c.bounds(k, &r, low, high) {
		return
	}
	members := r.members(k)
	if !store {
		c.replyScored(members, r.with, true)
		return
	}
	c.storeScored(c.words[1], members)
}

// storeScored replaces a key with these members and replies with their number.
func (c *call) storeScored(name []byte, members []keystore.Scored) {
	to := c.Open(name)
	if to.Kind() == keystore.KindForeign {
		c.fail(notOurs)
		return
	}
	to.Exists() // fields without a head are replaced too
	to.Clear()
	if len(members) > 0 {
		to.Become(keystore.KindSorted)
		for _, m := range members {
			to.Sorted().SetScore(m.Name, m.Score, 0, false)
		}
		to.Save()
	}
	c.Out.Int(int64(len(members)))
}

func zcount(c *call)    { c.replyRangeCount(byScore) }
func zlexcount(c *call) { c.replyRangeCount(byName) }

func (c *call) replyRangeCount(how by) {
	r := zrange{by: how, count: -1}
	if k, ok := c.asSorted(c.words[1]); ok && c.bounds(k, &r, c.words[2], c.words[3]) {
		c.Out.Int(k.CountBetween(r.lower, r.upper))
	}
}

func zremrangebyrank(c *call)  { c.removeRange(byRank) }
func zremrangebyscore(c *call) { c.removeRange(byScore) }
func zremrangebylex(c *call)   { c.removeRange(byName) }

func (c *call) removeRange(how by) {
	r := zrange{by: how}
	k, ok := c.asSorted(c.words[1])
	if !ok || !c.bounds(k, &r, c.words[2], c.words[3]) {
		return
	}
	if how != byRank {
		c.Out.Int(k.RemoveBetween(r.lower, r.upper))
		return
	}
	from, to := span(r.from, r.to, k.Count())
	if from <= to {
		k.RemoveRanks(from, to)
	}
	c.Out.Int(max(to-from+1, 0))
}

// aggregation says how the scores of several sets are combined.
type aggregation struct {
	weights []float64
	merge   func(a, b float64) float64
	with    bool
}

func newAggregation(sets int64) aggregation {
	return aggregation{merge: sum, weights: slices.Repeat([]float64{1}, int(sets))}
}

// score returns the weighted score of a member of set j, given its stored value. Members of a plain
// set score 1.
func (w *aggregation) score(j int, value []byte) float64 {
	score := 1.0
	if len(value) > 0 {
		score, _ = resp.ParseFloat(value)
	}
	return sum(score*w.weights[j], 0)
}

func zunion(c *call)      { c.merged(1, false, joined) }
func zinter(c *call)      { c.merged(1, false, common) }
func zdiff(c *call)       { c.merged(1, false, without) }
func zunionstore(c *call) { c.merged(2, true, joined) }
func zinterstore(c *call) { c.merged(2, true, common) }
func zdiffstore(c *call)  { c.merged(2, true, without) }

func sum(a, b float64) float64 {
	if s := a + b; s == s {
		return s
	}
	return 0 // the sum of opposite infinities
}

// merged answers the commands on several sets; word i is their count.
func (c *call) merged(i int, store bool, how func(sets []*keystore.Key, w *aggregation) []keystore.Scored) {
	n, _ := strictInt(c.words[i]) // EachKey has read it
	names, rest := c.words[i+1:i+1+int(n)], c.words[i+1+int(n):]
	w := newAggregation(n)
	if !c.parseWeights(&w, rest, store) {
		return
	}
	sets, ok := c.scoredSets(names)
	if !ok {
		return
	}
	members := how(sets, &w)
	sortScored(members)
	if store {
		c.storeScored(c.words[1], members)
	} else {
		c.replyScored(members, w.with, true)
	}
}

func (c *call) parseWeights(w *aggregation, words [][]byte, store bool) bool {
	diff := strings.HasPrefix(c.cmd.Name, "zdiff")
	for j := 0; j < len(words); j++ {
		option := strings.ToUpper(string(words[j]))
		switch {
		case option == "WITHSCORES" && !store:
			w.with = true
		case option == "WEIGHTS" && !diff && j+len(w.weights) < len(words):
			for i := range w.weights {
				j++
				var ok bool
				if w.weights[i], ok = resp.ParseFloat(words[j]); !ok {
					c.fail("ERR weight value is not a float")
					return false
				}
			}
		case option == "AGGREGATE" && !diff && j+1 < len(words):
			j++
			merge := map[string]func(a, b float64) float64{
				"SUM": sum, "MIN": func(a, b float64) float64 { return min(a, b) }, "MAX": func(a, b float64) float64 { return max(a, b) },
			}[strings.ToUpper(string(words[j]))]
			if merge == nil {
				c.fail(syntaxError)
				return false
			}
			w.merge = merge
		default:
			c.fail(syntaxError)
			return false
		}
	}
	return true
}

// scoredSets opens keys that must be sets, sorted sets or absent.
func (c *call) scoredSets(names [][]byte) (sets []*keystore.Key, ok bool) {
	for _, name := range names {
		k := c.Open(name)
		if k.Kind() != keystore.KindNone && k.Kind() != keystore.KindSorted && k.Kind() != keystore.KindSet {
			c.fail(wrongType)
			return nil, false
		}
		sets = append(sets, k)
	}
	return sets, true
}

// members returns the members of set j in the order of their names.
func (w *aggregation) members(sets []*keystore.Key, j int) (all []keystore.Scored) {
	if sets[j].Kind() == keystore.KindNone {
		return nil
	}
	sets[j].Elements(func(name []byte, v engine.Value) bool {
		all = append(all, keystore.Scored{Name: name, Score: w.score(j, v.User)})
		return true
	})
	return all
}

func joined(sets []*keystore.Key, w *aggregation) (all []keystore.Scored) {
	index := map[string]int{}
	for j := range sets {
		for _, m := range w.members(sets, j) {
			if i, seen := index[string(m.Name)]; seen {
				all[i].Score = w.merge(all[i].Score, m.Score)
				continue
			}
			all = append(all, m)
			if j < len(sets)-1 {
				index[string(m.Name)] = len(all) - 1
			}
		}
	}
	return all
}

// common keeps only the smallest set in memory.
func common(sets []*keystore.Key, w *aggregation) []keystore.Scored {
	least := slices.MinFunc(sets, func(a, b *keystore.Key) int { return cmp.Compare(a.Set().Count(), b.Set().Count()) })
	all := w.members(sets, slices.Index(sets, least))
	for j, set := range sets {
		if j == 0 && set == least {
			continue
		}
		kept := all[:0]
		set.Match(len(all), func(i int) []byte { return all[i].Name }, func(i int, value []byte) {
			score := w.score(j, value)
			if j > 0 {
				score = w.merge(all[i].Score, score)
			}
			kept = append(kept, keystore.Scored{Name: all[i].Name, Score: score})
		})
		all = kept
	}
	return all
}

func without(sets []*keystore.Key, w *aggregation) []keystore.Scored {
	all := w.members(sets, 0)
	removed := make([]bool, len(all))
	for _, set := range sets[1:] {
		set.Match(len(all), func(i int) []byte { return all[i].Name }, func(i int, _ []byte) { removed[i] = true })
	}
	return except(all, removed)
}

func zintercard(c *call) {
	n, _ := strictInt(c.words[1])
	limit, ok := c.limitOf(c.words[2+n:])
	if !ok {
		return
	}
	sets, ok := c.scoredSets(c.words[2 : 2+n])
	if !ok {
		return
	}
	members := make([]keystore.Set, len(sets))
	for i, k := range sets {
		members[i] = k.Set() // a sorted set stores its names as a set does
	}
	c.Out.Int(int64(len(commonMembers(members, limit))))
}
