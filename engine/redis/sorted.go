package redis

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

func zadd(c *call) {
	var when conditions
	var ch, sum bool
	i := 2
options:
	for ; i < len(c.words) && !startsWithDigit(c.words[i]); i++ {
		switch option := strings.ToUpper(string(c.words[i])); {
		case when.take(option):
		case option == "CH":
			ch = true
		case option == "INCR":
			sum = true
		default:
			break options
		}
	}
	rest := c.words[i:]
	switch {
	case len(rest) == 0 || len(rest)%2 != 0:
		c.fail(syntaxError)
		return
	case when.nx && when.xx:
		c.fail("ERR XX and NX options at the same time are not compatible")
		return
	case when.gt && when.lt || when.nx && (when.gt || when.lt):
		c.fail("ERR GT, LT, and/or NX options at the same time are not compatible")
		return
	case sum && len(rest) > 2:
		c.fail("ERR INCR option supports a single increment-element pair")
		return
	}
	scores := make([]float64, len(rest)/2)
	for j := range scores {
		var ok bool
		if scores[j], ok = resp.ParseFloat(rest[2*j]); !ok {
			c.fail(notFloat)
			return
		}
	}
	k, ok := c.asSorted(c.words[1])
	if !ok {
		return
	}
	if !when.xx {
		k.Become(keystore.KindSorted)
	}
	added, altered := int64(0), int64(0)
	for j, score := range scores {
		name := rest[2*j+1]
		was, exist := k.Score(name)
		if sum {
			score += was
			if math.IsNaN(score) {
				c.fail("ERR resulting score is not a number (NaN)")
				return
			}
		}
		if exist && (when.nx || when.gt && score <= was || when.lt && score >= was) || !exist && when.xx {
			if sum {
				c.Out.Null()
				return
			}
			continue
		}
		k.SetScore(name, score, was, exist)
		if !exist {
			added++
		} else if score != was {
			altered++
		}
		if sum {
			c.Out.Double(score)
		}
	}
	if added+altered > 0 {
		k.Save()
	}
	if ch {
		added += altered
	}
	if !sum {
		c.Out.Int(added)
	}
}

func startsWithDigit(word []byte) bool { return len(word) > 0 && word[0]-'0' <= 9 }

func zincrby(c *call) {
	n, ok := resp.ParseFloat(c.words[2])
	if !ok {
		c.fail(notFloat)
		return
	}
	k, ok := c.asSorted(c.words[1])
	if !ok {
		return
	}
	k.Become(keystore.KindSorted)
	was, exist := k.Score(c.words[3])
	if math.IsNaN(was + n) {
		c.fail("ERR resulting score is not a number (NaN)")
		return
	}
	k.SetScore(c.words[3], was+n, was, exist)
	if !exist || was+n != was {
		k.Save()
	}
	c.Out.Double(was + n)
}

func zrem(c *call) {
	k, ok := c.asSorted(c.words[1])
	if !ok {
		return
	}
	var there []keystore.Scored
	seen := map[string]bool{}
	for _, name := range c.words[2:] {
		if score, exist := k.Score(name); exist && !seen[string(name)] {
			seen[string(name)] = true
			there = append(there, keystore.Scored{Name: name, Score: score})
		}
	}
	k.Remove(there)
	c.Out.Int(int64(len(there)))
}

func zcard(c *call) {
	if k, ok := c.asSorted(c.words[1]); ok {
		c.Out.Int(k.Count())
	}
}

func zscore(c *call) {
	if k, ok := c.asSorted(c.words[1]); ok {
		c.tellScore(k.Score(c.words[2]))
	}
}

func (c *call) tellScore(score float64, exist bool) {
	if exist {
		c.Out.Double(score)
	} else {
		c.Out.Null()
	}
}

func zmscore(c *call) {
	k, ok := c.asSorted(c.words[1])
	if !ok {
		return
	}
	c.Out.Array(len(c.words) - 2)
	for _, name := range c.words[2:] {
		c.tellScore(k.Score(name))
	}
}

func zrank(c *call)    { c.rank(false) }
func zrevrank(c *call) { c.rank(true) }

func (c *call) rank(reverse bool) {
	with := len(c.words) == 4
	if with && !strings.EqualFold(string(c.words[3]), "WITHSCORE") || len(c.words) > 4 {
		c.fail(syntaxError)
		return
	}
	k, ok := c.asSorted(c.words[1])
	if !ok {
		return
	}
	score, exist := k.Score(c.words[2])
	if !exist {
		if with {
			c.Out.NullArray()
		} else {
			c.Out.Null()
		}
		return
	}
	n := k.Rank(c.words[2], score, reverse)
	if with {
		c.Out.Array(2)
	}
	c.Out.Int(n)
	if with {
		c.Out.Double(score)
	}
}

func zpopmin(c *call) { c.popScored(false) }
func zpopmax(c *call) { c.popScored(true) }

func (c *call) popScored(reverse bool) {
	n, many, ok := c.popCount()
	if !ok {
		return
	}
	k, ok := c.asSorted(c.words[1])
	if !ok {
		return
	}
	c.replyScored(k.Pop(n, reverse), true, many)
}

// replyScored answers with members; in RESP3 those with scores are pairs.
func (c *call) replyScored(all []keystore.Scored, with, pairs bool) {
	pairs = pairs && with && c.Out.V3
	if with && !pairs {
		c.Out.Array(2 * len(all))
	} else {
		c.Out.Array(len(all))
	}
	for _, m := range all {
		if pairs {
			c.Out.Array(2)
		}
		c.Out.Bulk(m.Name)
		if with {
			c.Out.Double(m.Score)
		}
	}
}

func zrandmember(c *call) {
	if k, ok := c.asSorted(c.words[1]); ok {
		c.random(k.Key, "WITHSCORES", func(p *pair) {
			score, _ := resp.ParseFloat(p.value)
			c.Out.Double(score)
		})
	}
}

func zscan(c *call) { c.scanned(keystore.KindSorted, func(v []byte) []byte { return v }) }

func sortScored(all []keystore.Scored) {
	slices.SortFunc(all, func(a, b keystore.Scored) int {
		if d := cmp.Compare(a.Score, b.Score); d != 0 {
			return d
		}
		return bytes.Compare(a.Name, b.Name)
	})
}
