package redis

import (
	"strings"

	"pegasus/engine/redis/keystore"
)

// defaultTrimLimit is the LIMIT of approximate trimming, as in Redis.
const defaultTrimLimit = 100 * keystore.NodeEntries

// trimOptions holds the trimming options of XADD and XTRIM.
type trimOptions struct {
	keystore.TrimRule
	hasLimit, hasReferences bool
}

func (r *trimOptions) given() bool { return r.ByLength || r.ByID }

// trimOption parses the option at word i, and returns the position after it, or i for any other
// word. If ok is false, an error was replied.
func (c *call) trimOption(r *trimOptions, i int) (next int, ok bool) {
	option := strings.ToUpper(string(c.words[i]))
	if references, is := referenceOptions[option]; is && !r.hasReferences {
		r.References, r.hasReferences = references, true
		return i + 1, true
	}
	if i+1 == len(c.words) {
		return i, true
	}
	switch option {
	case "LIMIT":
		if r.Limit, ok = c.intAt(i + 1); ok && r.Limit < 0 {
			c.fail("ERR The LIMIT argument must be >= 0.")
			ok = false
		}
		r.hasLimit = true
		return i + 2, ok
	case "MAXLEN", "MINID":
	default:
		return i, true
	}
	if r.given() {
		c.fail("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
		return i, false
	}
	i++
	if sign := string(c.words[i]); (sign == "~" || sign == "=") && i+1 < len(c.words) {
		r.Approximate = sign == "~"
		i++
	}
	if r.ByID = option == "MINID"; r.ByID {
		r.MinID, ok = c.idAt(i)
		return i + 1, ok
	}
	r.ByLength = true
	if r.MaxLength, ok = c.intAt(i); ok && r.MaxLength < 0 {
		c.fail("ERR The MAXLEN argument must be >= 0.")
		ok = false
	}
	return i + 1, ok
}

// checkTrimRule checks the combination of options and sets the default limit.
func (c *call) checkTrimRule(r *trimOptions, required bool) bool {
	switch {
	case r.Limit > 0 && !r.given():
		c.fail("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	case required && !r.given():
		c.fail("ERR syntax error, XTRIM must be called with a trimming strategy")
	case r.hasLimit && !r.Approximate:
		c.fail("ERR syntax error, LIMIT cannot be used without the special ~ option")
	default:
		if r.Approximate && !r.hasLimit {
			r.Limit = defaultTrimLimit
		}
		return true
	}
	return false
}

func xtrim(c *call) {
	var r trimOptions
	for i := 2; i < len(c.words); {
		next, ok := c.trimOption(&r, i)
		if ok && next == i {
			c.fail(syntaxError)
		}
		if !ok || next == i {
			return
		}
		i = next
	}
	if !c.checkTrimRule(&r, true) {
		return
	}
	s, ok := c.openStream(c.words[1])
	if !ok {
		return
	}
	n := s.Trim(&r.TrimRule)
	if n > 0 {
		s.Save()
	}
	c.Out.Int(n)
}
