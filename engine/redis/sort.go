package redis

import (
	"bytes"
	"cmp"
	"math/bits"
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

func init() { register(sortCommands) }

var sortCommands = []Command{
	{
		Name: "sort", Arity: -2, Cost: Linear, Write: true, Keys: one, Group: "keys", run: sortKey, locate: sortKeys,
		writesIf: func(words [][]byte) bool { return sortDestination(words) > 0 },
		Note:     "STORE, BY and GET " + withinTag + "; ALPHA compares bytes",
	},
	{Name: "sort_ro", Arity: -2, Cost: LinearRead, Keys: one, Group: "keys", run: sortKey, locate: firstKey, Note: "as sort"},
}

// firstKey marks the keys of SORT_RO as movable, because its patterns name further keys.
func firstKey([][]byte) ([]int, string) { return []int{1}, "" }

func sortKeys(words [][]byte) ([]int, string) {
	if to := sortDestination(words); to > 0 {
		return []int{1, to}, ""
	}
	return firstKey(words)
}

// sortDestination returns the position of the key after the last STORE, or 0.
func sortDestination(words [][]byte) (at int) {
	for i := 2; i+1 < len(words); i++ {
		switch wordIndex(words[i], "store", "by", "get", "limit") {
		case 0:
			i++
			at = i
		case 1, 2:
			i++
		case 3:
			i += 2
		}
	}
	return at
}

// sortOptions are the options of SORT.
type sortOptions struct {
	descending, alpha, unsorted bool
	offset, count               int64 // a negative count means all
	by                          []byte
	gets                        [][]byte
	store                       int // position of the destination; 0: none
}

// parseSort parses the options. If ok is false, an error was replied.
func (c *call) parseSort() (o sortOptions, ok bool) {
	o.count = -1
	for i := 2; i < len(c.words); i++ {
		word, left := c.words[i], len(c.words)-i-1
		switch {
		case isWord(word, "asc"), isWord(word, "desc"):
			o.descending = isWord(word, "desc")
		case isWord(word, "alpha"):
			o.alpha = true
		case isWord(word, "limit") && left >= 2:
			if o.offset, ok = c.intAt(i + 1); !ok {
				return o, false
			}
			if o.count, ok = c.intAt(i + 2); !ok {
				return o, false
			}
			i += 2
		case isWord(word, "store") && left >= 1 && c.cmd.Write:
			i++
			o.store = i
		case (isWord(word, "by") || isWord(word, "get")) && left >= 1:
			i++
			pattern := c.words[i]
			if !c.patternIsLocal(pattern) {
				c.refusePattern()
				return o, false
			}
			if isWord(word, "get") {
				o.gets = append(o.gets, pattern)
			} else {
				o.by, o.unsorted = pattern, o.unsorted || bytes.IndexByte(pattern, '*') < 0
			}
		default:
			c.fail(syntaxError)
			return o, false
		}
	}
	return o, true
}

func (c *call) refusePattern() {
	if c.Env.RedisSpread {
		c.leaveHashTag("a BY or GET pattern without the hash tag of a key")
	} else {
		c.fail("CROSSSLOT The keys of a BY or GET pattern may be in other slots; " + CrossSlotHint)
	}
}

// patternIsLocal reports whether the request may use all keys that a pattern can name.
func (c *call) patternIsLocal(pattern []byte) bool {
	prefix, _, starred := bytes.Cut(pattern, []byte("*"))
	return !starred || c.mayUseAll() || len(keystore.HashKey(prefix)) < len(prefix) && c.holds(prefix)
}

// hasSortPattern reports whether the options of SORT may name keys.
func hasSortPattern(words [][]byte) bool {
	return slices.ContainsFunc(words[min(2, len(words)):], func(word []byte) bool { return bytes.IndexByte(word, '*') >= 0 })
}

// lookUp returns the string or hash field that a pattern names for an element.
func (c *call) lookUp(pattern, element []byte) (value []byte, exist bool) {
	if string(pattern) == "#" {
		return element, true
	}
	prefix, suffix, starred := bytes.Cut(pattern, []byte("*"))
	var field []byte
	if before, after, _ := bytes.Cut(suffix, []byte("->")); len(after) > 0 {
		suffix, field = before, after
	}
	if !starred || len(prefix)+len(element)+len(suffix) > engine.MaxHashKeyLen {
		return nil, false
	}
	k := c.Open(slices.Concat(prefix, element, suffix))
	switch {
	case field == nil:
		return k.Bytes(), k.Kind() == keystore.KindString
	case k.Kind() == keystore.KindHash || k.Kind() == keystore.KindNone: // native clients write fields without a head
		v, exist := k.Field(field)
		return v.User, exist
	}
	return nil, false
}

// sortItem is an element with the value by which it is sorted.
type sortItem struct {
	element []byte
	score   float64
	text    []byte
	present int8 // 0 if the key of the BY pattern is missing, which sorts first
}

// sortValues bounds the memory of the values that SORT looks up.
type sortValues struct {
	*call
	size int
}

func (s *sortValues) lookUp(pattern, element []byte) ([]byte, bool) {
	value, exist := s.call.lookUp(pattern, element)
	if s.size += len(value) + 32; s.size > s.ReadLimit() {
		s.Stop(keystore.ErrTooManyElements)
	}
	s.Charge(keystore.CostRow + len(pattern)/keystore.BytesPerUnit)
	return value, exist
}

// order sorts elements in place. If it returns false, an error was replied.
func (s *sortValues) order(elements [][]byte, o *sortOptions) bool {
	s.Charge(len(elements) * bits.Len(uint(len(elements))) / 16)
	items := make([]sortItem, len(elements))
	for i, element := range elements {
		value, exist := element, true
		if o.by != nil {
			value, exist = s.lookUp(o.by, element)
		}
		items[i].element = element
		switch {
		case !exist:
		case o.alpha:
			items[i].text, items[i].present = value, 1
		case len(value) > 0 && value[0] != 0: // Redis reads a C string, and an empty one as 0
			var ok bool
			if items[i].score, ok = resp.ParseFloat(bytes.TrimLeft(value, " \t\n\v\f\r")); !ok {
				s.fail("ERR One or more scores can't be converted into double")
				return false
			}
		}
	}
	slices.SortFunc(items, func(a, b sortItem) int {
		if c := cmp.Or(cmp.Compare(a.score, b.score), cmp.Compare(a.present, b.present), bytes.Compare(a.text, b.text)); c != 0 {
			return c
		}
		return bytes.Compare(a.element, b.element)
	})
	for i := range items {
		elements[i] = items[i].element
	}
	return true
}

// sortInput returns the elements of a key in their own order. If ok is false, an error was replied.
func (c *call) sortInput(name []byte) (elements [][]byte, ok bool) {
	switch k := c.Open(name); {
	case k.Kind() == keystore.KindForeign:
		c.fail(notOurs)
		return nil, false
	case !k.Exists():
	case k.Kind() == keystore.KindList:
		elements = k.List().Values(0, k.Size()-1)
	case k.Kind() == keystore.KindSet:
		elements = k.Set().Members()
	case k.Kind() == keystore.KindSorted:
		lower, upper := k.Sorted().AllScores()
		k.Sorted().Between(lower, upper, func(m keystore.Scored) bool {
			elements = append(elements, m.Name)
			return true
		})
	default:
		c.fail(wrongType)
		return nil, false
	}
	return elements, true
}

func sortKey(c *call) {
	o, ok := c.parseSort()
	if !ok {
		return
	}
	elements, ok := c.sortInput(c.words[1])
	values := sortValues{call: c}
	if !ok || !o.unsorted && !values.order(elements, &o) {
		return
	}
	if o.descending {
		slices.Reverse(elements)
	}
	elements = elements[min(max(o.offset, 0), int64(len(elements))):]
	if o.count >= 0 {
		elements = elements[:min(o.count, int64(len(elements)))]
	}
	if o.gets == nil {
		o.gets = [][]byte{[]byte("#")}
	}
	var stored [][]byte
	if o.store == 0 {
		c.Out.Array(len(elements) * len(o.gets))
	}
	for _, element := range elements {
		for _, pattern := range o.gets {
			switch value, exist := values.lookUp(pattern, element); {
			case o.store > 0:
				stored = append(stored, value)
			case exist:
				c.Out.Bulk(value)
			default:
				c.Out.Null()
			}
		}
	}
	if o.store > 0 {
		c.storeSorted(c.words[o.store], stored)
	}
}

// storeSorted replaces a key with a list.
func (c *call) storeSorted(name []byte, values [][]byte) {
	to := c.Open(name)
	switch {
	case len(c.HashKeyFor(name)) == 0:
		c.fail(emptyKey)
		return
	case to.Kind() == keystore.KindForeign:
		c.fail(notOurs)
		return
	case to.Exists():
		to.Clear()
	}
	if len(values) > 0 {
		to.List().Push(values, false)
	}
	c.Out.Int(int64(len(values)))
}
