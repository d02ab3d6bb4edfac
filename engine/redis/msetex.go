package redis

import (
	"math"

	"pegasus/engine/redis/keystore"
)

func init() {
	register([]Command{{
		Name: "msetex", Arity: -4, Cost: PerElement, Except: readsString | deletesAtOnce, Write: true, writeOnly: true, Keys: Keys{First: 1, Step: 2, Counted: true}, locate: locatePairs,
		Group: "strings", run: msetex, Note: withinTag,
	}})
}

// locatePairs finds the keys of MSETEX: a count, and that many keys with their values.
func locatePairs(words [][]byte) (positions []int, errText string) {
	n, ok := strictInt(words[1])
	switch {
	case !ok || n <= 0 || n > math.MaxInt32:
		return nil, "ERR invalid numkeys value"
	case 2*n > int64(len(words)-2):
		return nil, "ERR wrong number of key-value pairs"
	}
	positions = make([]int, n)
	for i := range positions {
		positions[i] = 2 + 2*i
	}
	return positions, ""
}

// pairsEnd returns the position of the first option of a valid MSETEX.
func pairsEnd(words [][]byte) int {
	n, _ := strictInt(words[1])
	return 2 + 2*int(n)
}

func msetex(c *call) {
	var l lifetime
	var nx, xx bool
	end := pairsEnd(c.words)
	for i := end; i < len(c.words); i++ {
		took, ok := c.lifetimeAt(i, &l)
		switch word := c.words[i]; {
		case !ok:
			return
		case took > 0:
			i += took - 1
		case isWord(word, "nx") && !xx:
			nx = true
		case isWord(word, "xx") && !nx:
			xx = true
		case isWord(word, "keepttl") && !l.given:
			l.keep = true
		default:
			c.fail(syntaxError)
			return
		}
	}
	for i := 2; i < end; i += 2 {
		switch k := c.Open(c.words[i]); {
		case k.Kind() == keystore.KindForeign:
			c.fail(notOurs)
			return
		case (nx || xx) && k.Exists() == nx:
			c.Out.Int(0)
			return
		}
	}
	for i := 2; i < end; i += 2 {
		switch k, value := c.Open(c.words[i]), c.words[i+1]; {
		case l.past:
			k.Clear()
		case l.keep && k.Exists():
			k.Assign(value, k.Expiry())
		case l.given:
			k.Assign(value, l.expiry)
		default:
			k.SetString(value, c.Env.Lasting())
		}
	}
	c.Out.Int(1)
}
