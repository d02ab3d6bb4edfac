package redis

import (
	"slices"
	"strconv"

	"pegasus/engine/geoindex"
	"pegasus/engine/redis/keystore"
)

// Geo commands on sorted sets.

func geoadd(c *call) {
	a, ok := ReadGeoAdd(c.words)
	if !ok {
		c.fail(syntaxError)
		return
	}
	words := slices.Clone(c.words[:len(c.words)-len(a.Places)]) // ZADD has the same options
	for place := range slices.Chunk(a.Places, 3) {
		p, problem := ofSets.Point(place)
		if problem != "" {
			c.fail(problem)
			return
		}
		words = append(words, strconv.AppendUint(nil, GeoScore(p), 10), place[2])
	}
	c.words = words
	zadd(c)
}

func pointIn(k keystore.Sorted, name []byte) (p geoindex.Point, exist bool) {
	score, exist := k.Score(name)
	return pointOf(score), exist
}

func geopos(c *call) {
	c.eachPoint(func(p geoindex.Point) { ofSets.AppendPoint(&c.Out, p) }, c.Out.NullArray)
}

func geohash(c *call) {
	c.eachPoint(func(p geoindex.Point) { c.Out.Text(GeoHash(p)) }, c.Out.Null)
}

func (c *call) eachPoint(tell func(geoindex.Point), absent func()) {
	k, ok := c.asSorted(c.words[1])
	if !ok {
		return
	}
	c.Out.Array(len(c.words) - 2)
	for _, name := range c.words[2:] {
		if p, exist := pointIn(k, name); exist {
			tell(p)
		} else {
			absent()
		}
	}
}

func geodist(c *call) {
	metres, problem := ofSets.DistUnit(c.words)
	if problem != "" {
		c.fail(problem)
		return
	}
	k, ok := c.asSorted(c.words[1])
	if !ok {
		return
	}
	a, exist := pointIn(k, c.words[2])
	b, too := pointIn(k, c.words[3])
	if exist && too {
		ofSets.AppendDistance(&c.Out, globe.Distance(a, b)/metres)
	} else {
		c.Out.Null()
	}
}

func geosearch(c *call) {
	source := c.words[1]
	if c.cmd.Name == "geosearchstore" {
		source = c.words[2]
	}
	k, ok := c.asSorted(source)
	if !ok {
		return
	}
	q, problem := ofSets.ReadGeoQuery(c.cmd, c.words)
	switch {
	case problem != "":
	case q.Store != nil && !c.mayUseAll() && !c.holds(q.Store):
		problem = crossSlot
	case q.Member != nil && k.Kind() != keystore.KindNone:
		if q.Center, ok = pointIn(k, q.Member); !ok {
			problem = "ERR could not decode requested zset member"
		}
	}
	if problem != "" {
		c.fail(problem)
		return
	}
	results := q.around(k)
	if q.Store == nil {
		q.AppendReply(&c.Out, results)
		return
	}
	members := make([]keystore.Scored, len(results))
	for i, r := range results {
		members[i] = (keystore.Scored{Name: r.Hash, Score: float64(GeoScore(r.Point))})
		if q.storeDist {
			members[i].Score = r.Distance / q.metres
		}
	}
	c.storeScored(q.Store, members)
}

// around returns the members that match a query.
func (q *GeoQuery) around(k keystore.Sorted) (results []geoindex.Result) {
	bound := func(score uint64) keystore.Bound { return k.ScoreBound(float64(score), false) }
	more := true
	cells, size := scoresAround(&q.Area)
	for i := 0; i < len(cells) && more; i++ {
		k.Between(bound(cells[i]), bound(cells[i]+size), func(m keystore.Scored) bool {
			p := pointOf(m.Score)
			if distance, inside := globe.Inside(&q.Area, p); inside {
				results = append(results, geoindex.Result{Key: geoindex.Key{Hash: m.Name}, Point: p, Distance: distance})
				more = !q.Any || len(results) < q.Count
			}
			return more
		})
	}
	q.Order.Sort(results)
	if q.Count > 0 && len(results) > q.Count {
		return results[:q.Count]
	}
	return results
}
