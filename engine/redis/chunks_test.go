package redis

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

var longText = strings.Repeat("0123456789", 1000)

func (b *bench) isChunked(name string) (chunked bool) {
	b.t.Helper()
	b.transact(name, func(tx *keystore.Tx) { chunked = tx.Open([]byte(name)).IsChunked() })
	return chunked
}

func TestChunkFormat(t *testing.T) {
	b := newBench(t)
	b.script("setbit k 65536 1 => :0\nsetbit k 9 1 => :0\nsetbit k 20000 1 => :0\nsetbit k 20000 0 => :1")
	var got []string
	for _, r := range b.liveRecords() {
		if v := keystore.RecordVersion(r.raw, r.User); v != clusterversion.ChunkedStrings {
			t.Errorf("%q needs version %d", r.raw, v)
		}
		got = append(got, fmt.Sprintf("%x=%x", r.raw[3:], r.User))
	}
	want := "0068=0201200382800121028010 006b0000000000000000=0040 006b0000000000002000=80"
	if strings.Join(got, " ") != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestOnlyChangesInPlaceDivideAString(t *testing.T) {
	b := newBench(t)
	for _, step := range []struct {
		line    string
		chunked bool
	}{
		{"set k " + longText, false}, {"getbit k 1", false}, {"expire k 100", false}, {"setbit k 1 1", true}, {"persist k", true},
		{"set k " + longText, false}, {"del k", false}, {"setrange k 4095 a", false}, {"append k a", true}, {"getset k 1", false},
	} {
		b.do(step.line)
		if b.isChunked("k") != step.chunked {
			t.Errorf("%.20s: in chunks: %v", step.line, !step.chunked)
		}
	}
}

func TestStringsStayOneRecordBeforeVersion6(t *testing.T) {
	b := newBench(t)
	b.env.Version = clusterversion.ChunkedStrings - 1
	b.script("setbit k 800000 1 => :0")
	if value, _ := b.nativeGet("k", ""); len(value) != 100_001 {
		t.Errorf("the record has %d bytes", len(value))
	}
	if got := b.do("setbit k 4294967295 1"); !strings.Contains(got, "(64 MiB)") || !strings.Contains(got, "cluster version 6") {
		t.Errorf("got %q", got)
	}
}

func TestLargestString(t *testing.T) {
	b := newClockedBench(t)
	b.script(`setbit {t}k 4294967295 1 => :0
		setbit {t}k 4294967296 1 => -ERR bit offset is not an integer or out of range
		append {t}k a => -ERR string exceeds maximum allowed size (512 MiB)
		setrange {t}k 9223372036854775807 a => -ERR string exceeds maximum allowed size (512 MiB)
		strlen {t}k => :536870912
		bitpos {t}k 1 => :4294967295
		bitfield {t}k get u8 4294967295 => *1 :128
		setrange {t}other 300000000 a => :300000001
		bitop or {t}both {t}k {t}other => :536870912
		bitcount {t}both => :4
		bitop and {t}both {t}both {t}other => :536870912
		rename {t}both {t}moved => +OK
		bitpos {t}moved 1 => :2400000001
		getrange {t}moved 300000000 300000000 => $1 a
		bitop not {t}both {t}k => ` + "-" + TooLarge + `
		get {t}k => -ERR the string has more than 64 MiB; read it in parts with GETRANGE
		getdel {t}k => -ERR the string has more than 64 MiB; read it in parts with GETRANGE
		dump {t}k => -ERR ` + string(keystore.ErrReplyTooLarge) + `
		incrbyfloat {t}k 1 => -ERR value is not a valid float
		pfcount {t}k => -WRONGTYPE Key is not a valid HyperLogLog string value.
		set {t}k v ifeq v => $-1
		delex {t}k ifeq v => :0
		memory usage {t}k => :1095
		set {t}k v => +OK`)
	if pieces := b.pieces("{t}moved", 1); len(pieces) != 1 {
		t.Errorf("a sparse string has %d pieces", len(pieces))
	}
	b.requireNothingLeft("the end", "{t}k", "{t}other", "{t}moved")
}

// inPlaceCommands cost the same on any string. Their offsets lie within 1,000 bytes.
var inPlaceCommands = []string{
	"setbit k 4000 1", "getbit k 4000", "bitfield k incrby u16 4000 1", "bitcount k 100 200", "bitpos k 1 100 200",
	"setrange k 500 0123456789", "getrange k 100 200", "append k 0123456789", "strlen k",
}

func TestWorkOnAStringDoesNotGrowWithIt(t *testing.T) {
	for _, line := range inPlaceCommands {
		var costs [2]string
		for i, size := range []int{16 << 10, 1 << 20} {
			b := newBench(t)
			b.command("append", "k", strings.Repeat("a", size))
			b.do(line)
			costs[i] = fmt.Sprint(b.work.Spent, b.work.Writes())
			if b.work.Size() > 1200 {
				t.Errorf("%s writes %d bytes", line, b.work.Size())
			}
		}
		if costs[0] != costs[1] {
			t.Errorf("%s: work and writes %q", line, costs)
		}
	}
}

func TestExpiryOfAStringInChunks(t *testing.T) {
	b := newClockedBench(t)
	classes, _ := ParseEventClasses("Ex")
	b.env.RedisEvents = uint16(classes)
	b.script("set k v px 1500 => +OK\nsetbit k 800000 1 => :0\npttl k => :1500\npexpire k 2500 => :1\nwait 2499\nreap\nstrlen k => :100001")
	if got := b.notified(); got != "" {
		t.Errorf("before the expiry: %q", got)
	}
	b.script("wait 1\nexists k => :0\ngetbit k 800000 => :0")
	b.reap(1)
	if !strings.Contains(b.notified(), "expired") {
		t.Errorf("no notification: %q", b.notified())
	}
	b.env.DefaultTTL = 100
	b.script("setbit k 900000 1 => :0\nbitcount k => :1\nttl k => :99\npersist k => :1\nwait 200000\nreap\nbitcount k => :1")
	b.script("pexpire k 1 => :1\nwait 1\nappend k a => :1") // before the background has removed it
	b.requireNothingLeft("the end", "k")
}

func TestDeletionOfALargeStringIsLeftToTheBackground(t *testing.T) {
	for _, line := range []string{"del k", "set k v", "rename {k}other k"} {
		b := newClockedBench(t)
		b.command("append", "k", strings.Repeat("\xff", 1100<<10))
		b.do("set {k}other v")
		b.do(line)
		if b.work.Writes() > 10 {
			t.Errorf("%s writes %d records", line, b.work.Writes())
		}
		b.do("set k \"\"")
		b.script("setbit k 80000 1 => :0\nbitcount k => :1")
		b.requireNativeString("k", strings.Repeat("\x00", 10_000)+"\x80", true)
		b.script("reap\nbitcount k => :1")
		b.requireWellFormed("k", line)
		b.requireNothingLeft(line, "k", "{k}other")
	}
}

func TestWatchNoticesEveryChangeOfAStringInChunks(t *testing.T) {
	b := newNativeClient(t)
	b.command("append", "k", longText)
	for _, line := range []string{"setbit k 70000 1", "setrange k 9000 a", "append k a", "expire k 100", "del k"} {
		before := b.do("watched k")
		b.do("getrange k 0 9999")
		if b.do("watched k") != before {
			t.Errorf("a read changes the digest")
		}
		b.do(line)
		if b.do("watched k") == before {
			t.Errorf("%s is not noticed", line)
		}
	}
}

func TestStringInChunksAsAWholeKey(t *testing.T) {
	state := func(b *bench) string { return b.do("type k") + b.do("pexpiretime k") + b.do("get k") + b.do("hlen k") }
	for _, size := range []int{10_000, keystore.PieceBytes + 1} {
		for old, n := range map[keystore.Kind]int{keystore.KindNone: 0, keystore.KindString: 9, keystore.KindHash: 1100, keystore.KindList: 9} {
			from, to := newClockedBench(t), newClockedBench(t)
			from.command("setrange", "k", 5000, strings.Repeat("a", size))
			from.command("setbit", "k", 8*size+80_000, 0)
			from.command("pexpire", "k", 12_345)
			to.fillKey("k", old, n)
			before, pieces := state(to), from.pieces("k", 7)
			for _, p := range pieces {
				if state(to) != before {
					t.Fatalf("%s: piece %d finds a changed key", old, p.Number)
				}
				to.expectWrite(p, ":1")
			}
			if state(to) != state(from) || !to.isChunked("k") || len(pieces) <= size/keystore.PieceBytes {
				t.Errorf("%d bytes over a %s in %d pieces: the copy differs", size, old, len(pieces))
			}
			to.reapAll()
			to.requireWellFormed("k", old.String())
			to.script("restore k 0 " + quoted(to.dump(t, "k")) + " replace => +OK")
			if to.do("get k") != from.do("get k") {
				t.Errorf("%d bytes: the restored string differs", size)
			}
			to.requireNothingLeft(old.String(), "k")
		}
	}
}

func TestRepairOfAStringInChunks(t *testing.T) {
	b := newClockedBench(t)
	b.command("setrange", "k", 5000, "a")
	const chunk = "\x00k\x00\x00\x00\x00\x00\x00"
	b.nativePut("k", 0, chunk+"\x20\x00", "beyond", chunk+"\x04\x01", "misplaced")
	if problems := b.problems("k"); len(problems) != 2 {
		t.Errorf("problems: %q", problems)
	}
	b.repair("k")
	b.requireWellFormed("k", "repaired")
	b.script("getrange k 8192 -1 => $6 beyond\nbitcount k 0 4999 => :0")
}

func TestLaterChangeOfAStringBeatsItsDeletionInAnotherCluster(t *testing.T) {
	for _, line := range []string{"del k", "set k v"} {
		all := newSites(t)
		all[0].command("append", "k", longText)
		all.settle()
		all[0].do(line)
		all[0].advance(1)
		all[0].reapAll()
		all[1].advance(1)
		all.advance(10)
		all[1].do("append k !")
		all.settle()
		all.requireEqual(line, "k")
		if all[0].command("get", "k")[0] != longText+"!" {
			t.Errorf("%s: the string has %s bits", line, all[0].do("bitcount k"))
		}
	}
}

func TestClustersAgreeOnStringsInChunks(t *testing.T) {
	templates := []string{"append k D", "setrange k O D", "setbit k B 1", "set k D", "del k", "pexpire k 100000", "sadd k a", "hset k f v"}
	for seed := range uint64(150) {
		r, all := rand.New(rand.NewPCG(seed, 3)), newSites(t)
		var history []string
		for range 12 {
			i, line := r.IntN(2), fillStringTemplate(templates[r.IntN(len(templates))], r, 100)
			all[i].env.RedisChunkAbove = 16
			all[i].do(line)
			history = append(history, fmt.Sprint(i, ": ", line))
			all.advance(3)
			switch r.IntN(6) {
			case 0:
				all[i].sendTo(all[1-i])
				history = append(history, "send")
			case 1:
				all[i].reapAll()
				history = append(history, "reap")
			case 2:
				all.settle()
				history = append(history, "settle")
			}
		}
		all.settle()
		all.requireEqual(fmt.Sprintf("seed %d\n%s\n", seed, strings.Join(history, "\n")), "k")
	}
}

func TestChangeInPlaceOnAnEventLoop(t *testing.T) {
	b := newBench(t)
	b.command("append", "k", strings.Repeat("a", 2<<20))
	onLoop := func(req *proto.RedisRequest) bool {
		b.work.Tier, b.work.Budget = engine.TierCache, 500
		b.work.Evaluate(req)
		return !b.work.Blocked
	}
	for _, line := range inPlaceCommands {
		if !onLoop(request(t, false, line)) {
			t.Errorf("%s leaves the loop", line)
		}
	}
	for _, line := range []string{"get k", "bitcount k", "bitop not k k", "dump k", "copy k {k}copy"} {
		if onLoop(request(t, false, line)) {
			t.Errorf("%s stays on the loop", line)
		}
	}
}
