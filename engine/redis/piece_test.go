package redis

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// transact runs f in a transaction on a key, and flushes it.
func (b *bench) transact(name string, f func(tx *keystore.Tx)) {
	b.t.Helper()
	w := &b.work
	w.Env, w.Store, w.Tier = &b.env, b.store, engine.TierAll
	w.Begin(w.HashKeyOf([]byte(name)))
	f(&w.Tx)
	if w.Stopped() {
		b.t.Fatal(w.Err)
	}
	b.flush()
}

// keywrite writes a piece as a tool does.
func (b *bench) keywrite(p keystore.Piece) string {
	b.t.Helper()
	hash := keystore.Layout{BySlot: b.env.RedisSlots, Single: b.env.RedisSingle}.HashKey(p.Key)
	return shown(b.run(&proto.RedisRequest{HashKey: hash, Commands: resp.AppendCommand(nil, []byte(keystore.KeyWrite), p.Key, p.AppendTo(nil))}))
}

// copyKeyTo copies a key to another store, with one transaction for each piece on both sides.
func (b *bench) copyKeyTo(to *bench, name string) (pieces int) {
	b.t.Helper()
	var at keystore.Position
	for last := false; !last; pieces++ {
		b.transact(name, func(source *keystore.Tx) {
			p, next, err := source.Read([]byte(name), at)
			if err != nil || p.First != (pieces == 0) || len(p.Items) > keystore.PieceItems {
				b.t.Fatalf("piece %d: %d items, first %v, error %v", pieces, len(p.Items), p.First, err)
			}
			at, last = next, p.Last
			if got := to.keywrite(p); got != ":1" {
				b.t.Fatalf("piece %d: %s", pieces, got)
			}
		})
	}
	return pieces
}

// describe returns all that commands tell about a key, in any layout.
func (b *bench) describe(name string) (text string) {
	for _, line := range []string{
		"type K", "pexpiretime K", "get K", "hlen K", "hgetall K", `hpexpiretime K fields 2 "" ` + element(0), "scard K", "smembers K",
		"zcard K", "zrange K 0 -1 withscores", "zrank K " + element(2), "llen K", "lrange K 0 -1", "xinfo stream K full count 0",
	} {
		req := request(b.t, false, strings.Replace(line, "K", name, 1))
		req.HashKey = keystore.Layout{BySlot: b.env.RedisSlots, Single: b.env.RedisSingle}.HashKey([]byte(name))
		text += shown(b.run(req)) + "\n"
	}
	return nodeCounts.ReplaceAllString(text, "")
}

// nodeCounts matches the fields of XINFO that depend on a stream's history.
var nodeCounts = regexp.MustCompile(`radix-tree-\w+ :\d+`)

// fillKey creates a key with about n elements and all the peculiarities of its type.
func (b *bench) fillKey(name string, as keystore.Kind, n int) {
	switch as {
	case keystore.KindNone:
	case keystore.KindString:
		b.command("set", name, strings.Repeat("v", n-1))
	case keystore.KindStream:
		for i := 1; i <= n+2; i++ {
			b.command("xadd", name, i, "f", i, "", "")
		}
		b.command("xtrim", name, "minid", 2)
		for _, group := range []string{"later", "earlier"} { // numbered against the order of names
			b.command("xgroup", "create", name, group, 0)
			b.command("xgroup", "createconsumer", name, group, "idle")
			b.command("xreadgroup", "group", group, "ann", "count", n/2+1, "streams", name, ">")
			b.advance(7)
			b.command("xreadgroup", "group", group, "bob", "streams", name, ">")
		}
		b.command("xdel", name, 3) // stays pending
	default:
		b.add(name, as, 0, n, 0)
	}
	switch as {
	case keystore.KindHash:
		b.command("hset", name, "", "empty", "\x00h", "reserved")
		b.command("hpexpire", name, 4321, "fields", 1, element(0))
	case keystore.KindSet:
		b.command("sadd", name, "", "\x00h")
	case keystore.KindSorted:
		b.command("zadd", name, "-inf", "", 0.1, "\x00s")
	case keystore.KindList:
		b.command("lpush", name, "", "\x00")
	}
}

func TestWholeKeyReplacesAnyKeyInAnyLayout(t *testing.T) {
	const large = wantRankedCount + 1
	turn := 0
	for as := keystore.KindNone; as <= keystore.KindStream; as++ {
		for _, n := range []int{1, keystore.PieceItems - 2, keystore.PieceItems - 1, large} {
			turn++
			name := []string{"k", "{t}k"}[turn/3%2]
			from, old, to := newClockedBench(t), newClockedBench(t), newClockedBench(t)
			to.env.RedisSlots, to.env.RedisSingle = turn%3 == 1, turn%3 == 2
			old.fillKey(name, keystore.Kind(1+turn%6), []int{3, wantLargeCount + 1}[turn%5%2])
			old.copyKeyTo(to, name)
			from.fillKey(name, as, n)
			if turn%5 < 3 {
				from.command("pexpire", name, []int{5432, 86_400_000, 86_400_001}[turn%5])
			}
			to.advance(from.now() - to.now())

			pieces := from.copyKeyTo(to, name)
			if as > keystore.KindString && pieces < n/keystore.PieceItems+1 {
				t.Errorf("%v of %d: only %d pieces", as, n, pieces)
			}
			for _, when := range []string{"at once", "after the background work", "after the expiry"} {
				if got, want := to.describe(name), from.describe(name); got != want {
					t.Fatalf("%v of %d, %s:\n got %.600q\nwant %.600q", as, n, when, got, want)
				}
				for _, b := range []*bench{from, to} {
					b.advance(3000)
					b.reapAll()
				}
			}
			newClockedBench(t).copyKeyTo(to, name) // an absent key
			to.reapAll()
			to.advance(2 * 86_400_000)
			to.reapAll()
			if len(to.liveRecords()) > 0 {
				t.Errorf("%v of %d: %q is left", as, n, to.liveRecords()[0].raw)
			}
		}
	}
}

func TestPiecesOfLargeValuesStaySmall(t *testing.T) {
	from, to := newClockedBench(t), newClockedBench(t)
	for i := range 5 {
		from.command("hset", "k", element(i), strings.Repeat("v", keystore.PieceBytes/2))
	}
	if pieces := from.copyKeyTo(to, "k"); pieces != 5 || to.describe("k") != from.describe("k") {
		t.Errorf("%d pieces, or the copy differs", pieces)
	}
}

func TestWholeKeyIncludesNativeFields(t *testing.T) {
	from, to := newClockedBench(t), newClockedBench(t)
	from.nativePut("k", 0, "new", "1")
	to.nativePut("k", 0, "old", "2")
	from.copyKeyTo(to, "k")
	to.script("hgetall k => *2 $3 new $1 1")
}

func TestWholeKeyRefusals(t *testing.T) {
	b := newClockedBench(t)
	b.nativePut("foreign", 0, "\x00h", "unknown")
	b.add("k", keystore.KindSet, 0, keystore.PieceItems+1, 0)
	var second keystore.Position
	b.transact("k", func(tx *keystore.Tx) { _, second, _ = tx.Read([]byte("k"), second) })
	b.script("set k v => +OK")

	read := func(name string, at keystore.Position) (err error) {
		b.transact(name, func(tx *keystore.Tx) { _, _, err = tx.Read([]byte(name), at) })
		return err
	}
	write := func(name string, first bool) (err error) {
		p := keystore.Piece{Key: []byte(name), Kind: keystore.KindSet, First: first, Items: []keystore.Item{{Value: []byte("m")}}}
		b.transact(name, func(tx *keystore.Tx) {
			err = tx.Write(&p)
			if !tx.Idle() {
				t.Errorf("%q was written", name)
			}
		})
		return err
	}
	got := []error{
		read("foreign", keystore.Position{}), write("foreign", true), read("k", second), write("k", false), write("", true),
		write("absent", false),
	}
	want := []error{
		keystore.ErrForeign, keystore.ErrForeign, keystore.ErrChanged, keystore.ErrInterrupted, keystore.ErrEmptyKey,
		keystore.ErrInterrupted,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPiecesOfALongNameFitIntoAWrite(t *testing.T) {
	from, to, name := newClockedBench(t), newClockedBench(t), strings.Repeat("k", 60_000)
	from.add(name, keystore.KindSorted, 0, 20, 0)
	if pieces := from.copyKeyTo(to, name); pieces != 5 || to.describe(name) != from.describe(name) {
		t.Errorf("%d pieces, or the copy differs", pieces)
	}
}
