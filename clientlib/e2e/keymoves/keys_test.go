package keymoves

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

var kinds = []string{"string", "hash", "set", "zset", "list", "stream"}

// class is a size or history that gives a key a storage form of its own.
type class struct {
	name string
	size int    // elements; a string has stringBytes for each
	only string // the only type of this class, if any
	// finish returns the commands that follow the creation.
	finish func(k *key) []command
	// keyName makes the name from the type and a number; by default it is readable.
	keyName func(kind string, n int) string
}

const (
	small = 6
	large = 1100 // above the 1,024 elements of a plain head
	// stringBytes lets a string of ten times the large size exceed limits.max_write.
	stringBytes = 100
)

// distant is an expiry in Unix seconds that no test reaches.
var distant = time.Now().Add(30 * 24 * time.Hour).Unix()

func expireLater(k *key) []command { return []command{cmd("EXPIREAT", k.name, distant)} }

// expireSoon makes a key expire about when it is moved.
func expireSoon(k *key) []command {
	k.fleeting = true
	return []command{cmd("PEXPIRE", k.name, 1200+k.random.IntN(800))}
}

func recreate(k *key) []command {
	return append([]command{cmd("DEL", k.name)}, k.add(small)...)
}

var classes = []class{
	{name: "small", size: small},
	{name: "expiry", size: small, finish: expireLater},
	{name: "fleeting", size: small, finish: expireSoon},
	{name: "large", size: large},
	{name: "large-expiry", size: large, finish: expireLater},
	{name: "large-fleeting", size: large, finish: expireSoon},
	{name: "recreated", size: large, finish: recreate},
	{name: "sparse", size: small, only: "string", finish: func(k *key) []command {
		return []command{cmd("SETBIT", k.name, 800_000+k.random.IntN(100_000), 1), cmd("SETBIT", k.name, 1_000_000, 0)}
	}},
	{name: "ranked", size: 4200, only: "zset"},
	{name: "gaps", size: large, only: "list", finish: func(k *key) []command {
		return []command{ // its length differs from the span of its positions
			cmd("LREM", k.name, 1, k.element(300)), cmd("LREM", k.name, 1, k.element(400)),
			cmd("LINSERT", k.name, "AFTER", k.element(600), "inserted"),
		}
	}},
	{name: "field-expiry", size: small, only: "hash", finish: func(k *key) []command {
		return []command{k.setExpiringField(0), k.setExpiringField(1)}
	}},
	{name: "groups", size: 4 * small, only: "stream", finish: func(k *key) []command {
		return []command{
			cmd("XGROUP", "CREATE", k.name, "g", 0), cmd("XGROUP", "CREATE", k.name, "idle", "$"),
			cmd("XREADGROUP", "GROUP", "g", "ann", "COUNT", 4, "STREAMS", k.name, ">"),
			cmd("XREADGROUP", "GROUP", "g", "bob", "COUNT", 3, "STREAMS", k.name, ">"),
			cmd("XACK", k.name, "g", k.id(1)), cmd("XDEL", k.name, k.id(2)),
		}
	}},
	{name: "tagged", size: small, keyName: func(kind string, n int) string {
		if kind == "set" && n == 0 {
			return "tag" // its records surround those of the tagged keys
		}
		return fmt.Sprintf("{tag}%s%d", kind, n)
	}},
	{name: "binary", size: small, keyName: func(kind string, n int) string {
		if kind == "string" && n == 0 {
			return ""
		}
		return fmt.Sprintf("\x00h\xff\r\n\"{}%s\x00%d", kind, n)
	}},
}

// key generates the commands of one key. Only one goroutine at a time uses it.
type key struct {
	name, kind string
	class      *class
	size       int
	random     *rand.Rand
	added      int // elements ever added

	fleeting bool
	// loose marks a key whose content Redis does not predict. It must still be well formed.
	loose bool
	// history holds the states that the key has had in Redis during a copy.
	history map[uint64]bool
}

// generateKeys returns the keys with number n: one of each type and class.
func generateKeys(random *rand.Rand, n, scale int) (keys []*key) {
	for i := range classes {
		c := &classes[i]
		for _, kind := range kinds {
			if c.only != "" && c.only != kind {
				continue
			}
			k := &key{
				name: fmt.Sprintf("%s:%s:%d", kind, c.name, n), kind: kind, class: c, size: c.size + random.IntN(small),
				random: rand.New(rand.NewPCG(random.Uint64(), 0)),
			}
			if c.size == large {
				k.size *= scale
			}
			if c.keyName != nil {
				k.name = c.keyName(kind, n)
			}
			keys = append(keys, k)
		}
	}
	return keys
}

// decoy returns another key of the same name, for a copy to replace.
func (k *key) decoy() *key {
	d := &key{name: k.name, kind: k.kind, class: &classes[0], size: small, random: k.random, added: small / 2}
	if k.name != "" && k.random.IntN(2) == 0 { // without a layout, the empty key holds only a string
		d.kind = kinds[k.random.IntN(len(kinds))]
	}
	if k.random.IntN(8) == 0 {
		d.size = large
	}
	return d
}

// create returns the commands that give the key its initial content from any state.
func (k *key) create() []command {
	k.added, k.loose = 0, false
	return k.fill()
}

func (k *key) fill() []command {
	commands := append([]command{cmd("DEL", k.name)}, k.add(k.size)...)
	if k.class.finish != nil {
		commands = append(commands, k.class.finish(k)...)
	}
	return commands
}

// binaryElements look like the sort keys of heads, indexes and tagged keys.
var binaryElements = []string{"", "\x00h", "\x00{\x00\x01a", "\x00s\xff", "\xff\xff"}

func (k *key) element(i int) string {
	if k.class.name == "binary" && i < len(binaryElements) {
		return binaryElements[i]
	}
	return fmt.Sprint("e", i)
}

func (k *key) id(i int) string { return fmt.Sprint(i+1, "-1") }

func (k *key) value() string { return fmt.Sprint("v", k.random.IntN(1e6)) }

func (k *key) score() float64 { return float64(k.random.IntN(4000)-2000) / 4 }

// add returns the commands that add n new elements.
func (k *key) add(n int) (commands []command) {
	const perCommand = 500
	first := k.added
	k.added += n
	if k.kind == "string" {
		text := strings.Repeat(k.value()+"\x00\n", 40*n)[:stringBytes*n]
		for part := range slices.Chunk([]byte(text), 900<<10) { // below limits.max_write
			commands = append(commands, cmd("APPEND", k.name, string(part)))
		}
		return commands
	}
	verb := map[string]string{"hash": "HSET", "set": "SADD", "zset": "ZADD", "list": "RPUSH", "stream": "XADD"}[k.kind]
	for i := first; i < k.added; i++ {
		var item command
		switch k.kind {
		case "hash":
			item = cmd(k.element(i), k.value())
		case "zset":
			item = cmd(k.score(), k.element(i))
		case "stream":
			item = cmd(k.id(i), k.element(i), k.value())
		default:
			item = cmd(k.element(i))
		}
		if k.kind == "stream" || (i-first)%perCommand == 0 {
			commands = append(commands, cmd(verb, k.name))
		}
		commands[len(commands)-1] = append(commands[len(commands)-1], item...)
	}
	return commands
}

// setExpiringField sets the field t0 or t1. Its value is its expiry, which can thus be checked
// although the Redis of the tests is too old to store it.
func (k *key) setExpiringField(n int) command {
	const script = "redis.call('HSET', KEYS[1], ARGV[1], ARGV[2]) redis.pcall('HPEXPIREAT', KEYS[1], ARGV[2], 'FIELDS', 1, ARGV[1])"
	return cmd("EVAL", script, 1, k.name, fmt.Sprint("t", n), 1000*(distant+k.random.Int64N(1000)))
}

// change returns a random write with a deterministic effect.
func (k *key) change() command {
	i := k.random.IntN(k.added)
	old := k.element(i)
	switch n := k.random.IntN(100); {
	case n < 2:
		return cmd("DEL", k.name)
	case n < 7:
		return cmd("EXPIREAT", k.name, distant+int64(i))
	case n < 11:
		return cmd("PERSIST", k.name)
	case n < 50:
		return k.add(1)[0]
	}
	choices := map[string][]command{
		"string": {cmd("SETRANGE", k.name, i, k.value()), cmd("SET", k.name, k.value(), "KEEPTTL")},
		"hash":   {cmd("HDEL", k.name, old), cmd("HSET", k.name, old, k.value())},
		"set":    {cmd("SREM", k.name, old), cmd("SADD", k.name, old)},
		"zset":   {cmd("ZREM", k.name, old), cmd("ZINCRBY", k.name, k.score(), old), cmd("ZPOPMIN", k.name)},
		"list":   {cmd("LPOP", k.name), cmd("RPOP", k.name), cmd("LPUSH", k.name, k.value())},
		"stream": {cmd("XDEL", k.name, k.id(i)), cmd("XTRIM", k.name, "MINID", k.id(i/4))},
	}[k.kind]
	switch k.class.name {
	case "field-expiry":
		choices = append(choices, k.setExpiringField(i%2))
	case "gaps":
		choices = append(choices, cmd("LREM", k.name, 1, old), cmd("LINSERT", k.name, "BEFORE", old, k.value()))
	case "groups":
		choices = append(choices, cmd("XREADGROUP", "GROUP", "g", "ann", "COUNT", 1, "STREAMS", k.name, ">"), cmd("XACK", k.name, "g", k.id(i)))
	}
	return choices[k.random.IntN(len(choices))]
}

// halves divides keys at random.
func halves(random *rand.Rand, keys []*key) (first, second []*key) {
	keys = slices.Clone(keys)
	random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys[: len(keys)/2 : len(keys)/2], keys[len(keys)/2:]
}

// lasting returns the keys that do not expire during the test.
func lasting(keys []*key) []*key {
	return slices.DeleteFunc(slices.Clone(keys), func(k *key) bool { return k.fleeting })
}
