package keymoves

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"pegasus/netcore/resp"
)

// state is all that commands reveal of a key at one moment: the reply to each probe, as text.
type state []string

// probe is a read. Those of other types than the key's answer WRONGTYPE.
type probe struct {
	before, after string // the words around the key
	// width is the number of items of an element, if the reply lists all of them. The previous
	// probe then counts them.
	width     int
	unordered bool
}

// The probes that tests refer to.
const (
	typeProbe = iota
	expiryProbe
	stringProbe
)

var probes = []probe{
	typeProbe:   {before: "TYPE"},
	expiryProbe: {before: "PEXPIRETIME"},
	stringProbe: {before: "GET"},
	{before: "HLEN"}, {before: "HGETALL", width: 2, unordered: true},
	{before: "SCARD"}, {before: "SMEMBERS", width: 1, unordered: true},
	{before: "LLEN"}, {before: "LRANGE", after: "0 -1", width: 1},
	{before: "ZCARD"}, {before: "ZRANGEBYSCORE", after: "-inf +inf WITHSCORES", width: 2},
	{before: "ZMSCORE", after: "e0 e1 e2 e3 e4 e5"}, {before: "ZRANK", after: "e5"}, {before: "ZCOUNT", after: "0 100"},
	{before: "ZRANGE", after: "2000 2002"},
	{before: "XLEN"}, {before: "XRANGE", after: "- +", width: 1},
	{before: "XINFO GROUPS"}, {before: "XPENDING", after: "g"},
}

// read returns the state of a key, or an error if it contradicts itself.
func (c *conn) read(name string) (state, error) {
	probes := probes
	if name == "" { // without a layout it refuses the commands of other types
		probes = probes[:stringProbe+1]
	}
	var commands []command
	for _, p := range probes {
		commands = append(commands, slices.Concat(strings.Fields(p.before), []string{name}, strings.Fields(p.after)))
	}
	if !c.redis {
		commands = append(commands, cmd("HMGET", name, "t0", "t1"), cmd("HPEXPIRETIME", name, "FIELDS", 3, "t0", "t1", "e0"))
	}
	all, err := c.transaction(commands...)
	if err != nil {
		return nil, fmt.Errorf("reading %q: %w", name, err)
	}
	values, expiries := all.At(len(probes)), all.At(len(probes)+1)
	for i, at := range expiries.Items {
		if at.Int() != values.At(i).Int() && (at.Int() >= 0 || values.At(i).Text != nil) {
			return nil, fmt.Errorf("key %q: the fields expire at %s, want %s", name, render(expiries), render(values))
		}
	}
	s := make(state, len(probes))
	for i, p := range probes {
		r := all.At(i)
		if count := all.At(max(i-1, 0)); p.width > 0 && count.Int()*int64(p.width) != int64(len(r.Items)) {
			return nil, fmt.Errorf("key %q is torn: %s is %s, and %s has %d elements", name, probes[i-1].before, render(count), p.before, len(r.Items)/p.width)
		}
		if p.unordered && !r.IsError() {
			s[i] = sorted(r.Items, p.width)
		} else {
			s[i] = render(r)
		}
	}
	return s, nil
}

func sorted(items []resp.Reply, width int) string {
	var elements []string
	for e := range slices.Chunk(renderEach(items), width) {
		elements = append(elements, strings.Join(e, "="))
	}
	slices.Sort(elements)
	return strings.Join(elements, " ")
}

func (s state) absent() bool { return s[typeProbe] == "none" }

func (s state) digest() uint64 {
	h := fnv.New64a()
	for _, reply := range s {
		h.Write([]byte(reply + "\n"))
	}
	return h.Sum64()
}

// differs describes the first difference from the state in Redis, if any.
func (s state) differs(name string, want state) error {
	for i, got := range s {
		if got == want[i] {
			continue
		}
		same := 0
		for same < min(len(got), len(want[i])) && got[same] == want[i][same] {
			same++
		}
		from := max(0, same-30)
		return fmt.Errorf("key %q: %s, from byte %d: got %.200q, Redis has %.200q", name, probes[i].before, from, got[from:], want[i][from:])
	}
	return nil
}
