package redis

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// quoted returns a word of a command line.
func quoted(word string) string {
	var b strings.Builder
	for _, c := range []byte(word) {
		fmt.Fprintf(&b, `\x%02x`, c)
	}
	return `"` + b.String() + `"`
}

func bulkOf(t *testing.T, reply string) string {
	t.Helper()
	r, err := resp.Decode([]byte(reply))
	if err != nil || r.Kind != '$' || r.IsNull() {
		t.Fatalf("want a string, got %.200q", reply)
	}
	return string(r.Text)
}

func (b *bench) dump(t *testing.T, name string) string {
	return bulkOf(t, b.run(request(t, false, "dump "+name)))
}

func versionOf(payload string) rdb.Version {
	return rdb.Version(binary.LittleEndian.Uint16([]byte(payload[len(payload)-10:])))
}

// unchecked adds a footer without a checksum to a value.
func unchecked(value string) string { return value + "\x06\x00" + strings.Repeat("\x00", 8) }

func TestRestoreReproducesADumpedKey(t *testing.T) {
	for as := keystore.KindString; as <= keystore.KindStream; as++ {
		for _, n := range []int{1, wantRankedCount + 1} {
			from, to := newClockedBench(t), newClockedBench(t)
			from.fillKey("k", as, n)
			from.command("pexpire", "k", 5432)
			to.fillKey("k", 1+as%keystore.KindStream, wantLargeCount+1)
			to.advance(from.now() - to.now())
			to.script("restore k 5432 " + quoted(from.dump(t, "k")) + " replace => +OK")
			for range 3 { // a field expires, and then the key
				if got, want := to.describe("k"), from.describe("k"); got != want {
					t.Fatalf("%v of %d:\n got %.600q\nwant %.600q", as, n, got, want)
				}
				for _, b := range []*bench{from, to} {
					b.advance(4400)
					b.reapAll()
				}
			}
		}
	}
}

func TestDumpIsNotLimitedByItsReadAhead(t *testing.T) {
	b, element := newClockedBench(t), strings.Repeat("v", keystore.PieceBytes/2)
	const count = 200
	for range count {
		b.command("rpush", "k", element)
	}
	if size := len(b.dump(t, "k")); size < count*len(element) {
		t.Errorf("%d bytes", size)
	}
}

func TestDumpHasTheOldestVersionThatHoldsTheValue(t *testing.T) {
	b := newClockedBench(t)
	for _, step := range []struct {
		line string
		want rdb.Version
	}{
		{"set s v", 6}, {"zadd z 1 a", 6}, {"hset h f v", 6}, {"hexpire h 9 fields 1 f", 12}, {"xadd x 1 f v", 9},
		{"xadd x maxlen 1 2 f v", 10}, {"xadd y 1 f " + strings.Repeat("v", 16378), 14},
	} {
		b.do(step.line)
		if got := versionOf(b.dump(t, strings.Fields(step.line)[1])); got != step.want {
			t.Errorf("%.40s: version %d, want %d", step.line, got, step.want)
		}
	}
	b.do("xgroup create x g 0")
	b.do("xgroup createconsumer x g idle")
	if got := versionOf(b.dump(t, "x")); got != 11 {
		t.Errorf("an idle consumer: version %d", got)
	}
}

func TestRestoreOfExpiredFieldsLeavesNoKey(t *testing.T) {
	b := newClockedBench(t)
	b.script("set k old => +OK")
	expired := unchecked("\x18\x01" + strings.Repeat("\x00", 7) + "\x01\x01\x01f\x01v")
	b.script("restore k 0 " + quoted(expired) + " replace => +OK")
	b.reapAll()
	if len(b.liveRecords()) > 0 {
		t.Errorf("%q is left", b.liveRecords()[0].raw)
	}
}

func TestRestoreNotifies(t *testing.T) {
	b, payload := newClockedBench(t), quoted(unchecked("\x01\x01\x01a"))
	b.notifyOf("EAn")
	for _, step := range [][2]string{
		{"0 P", "new k, restore k"}, {"0 P", ""}, {"900 P replace", "new k, restore k"}, {"1 P replace absttl", "del k"}, {"1 P absttl", ""},
	} {
		b.doSingle("restore k " + strings.Replace(step[0], "P", payload, 1))
		if b.notified() != step[1] {
			t.Errorf("%s: want %q", step[0], step[1])
		}
	}
}

func TestImpossibleValuesAreNotRestored(t *testing.T) {
	b := newClockedBench(t)
	b.script(`xadd k 1-1 f v => $3 1-1
		xadd k 2-1 f v => $3 2-1
		xgroup create k g 0 => +OK
		xgroup create k h 0 => +OK`)
	b.do("xreadgroup group g c count 1 streams k >")
	b.do("xreadgroup group g d streams k >")
	stream, before := b.dump(t, "k"), b.describe("k")
	stream = stream[:len(stream)-10]
	edit := func(old, with string) string {
		at := strings.LastIndex(stream, old)
		return stream[:at] + with + stream[at+len(old):]
	}
	id := func(ms byte) string { return string([]byte{7: ms, 15: 1}) }
	const counters = "\xff\x02\x02\x01\x01\x01\x00\x00\x02" // length, last, first, deleted, added
	for name, value := range map[string]string{
		"nothing": "", "unknown type": "\x63", "empty list": "\x01\x00", "empty set": "\x02\x00", "empty hash": "\x04\x00",
		"empty quicklist": "\x12\x01\x02\x07\x07\x00\x00\x00\x00\x00\xff", "repeated member": "\x02\x02\x01a\x01a",
		"repeated field": "\x04\x02\x01f\x00\x01f\x00", "repeated sorted member": "\x03\x02\x01m\x011\x01m\x012",
		"NaN": "\x03\x01\x01m\xfd", "binary NaN": "\x05\x01\x01m" + strings.Repeat("\xff", 8),
		"negative field expiry": "\x18" + strings.Repeat("\xff", 8) + "\x01\x01\x01f\x00",
		"module":                "\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x00",
		"long string":           "\x00\x80\x03\xff\xff\xff", "long compressed string": "\x00\xc3\x01\x80\x03\xff\xff\xffx",
		"wrong length":     edit(counters, "\xff\x03\x02\x01\x01\x01\x00\x00\x03"),
		"low last ID":      edit(counters, "\xff\x02\x01\x01\x01\x01\x00\x00\x02"),
		"high deleted ID":  edit(counters, "\xff\x02\x02\x01\x01\x01\x09\x00\x02"),
		"few added":        edit(counters, "\xff\x02\x02\x01\x01\x01\x00\x00\x01"),
		"repeated entry":   edit("\x02\x01\x01\x01\x00\x01\x81v", "\x02\x01\x00\x01\x00\x01\x81v"),
		"repeated group":   edit("\x01h", "\x01g"),
		"repeated owner":   edit("\x01d", "\x01c"),
		"two owners":       edit(id(2), id(1)),
		"no owner":         edit("\x01"+id(2), "\x00"),
		"pending order":    strings.ReplaceAll(stream, id(2), id(0)),
		"unlisted pending": edit(id(2), id(3)),
	} {
		if got := b.do("restore k 0 " + quoted(unchecked(value)) + " replace"); got != "-ERR Bad data format" || b.describe("k") != before {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestRestoreLimits(t *testing.T) {
	b := newClockedBench(t)
	b.env.MaxWrite = 1 << 10
	long := "\x48\x00" + strings.Repeat("v", 2<<10)
	// Every three bytes of this compressed string stand for 264.
	const runs = 40_000
	bomb := binary.BigEndian.AppendUint32([]byte("\xc3\x80"), 2+3*runs)
	bomb = append(binary.BigEndian.AppendUint32(append(bomb, 0x80), 1+264*runs), "\x00v"+strings.Repeat("\xe0\xff\x00", runs)...)
	for value, want := range map[string]string{
		"\x00" + long: "+OK", "\x01\x01" + long: "limits.max_write", "\x00" + string(bomb): "+OK",
		"\x01\x3f" + strings.Repeat(string(bomb), 63): TooLarge,
	} {
		words := [][]byte{[]byte("restore"), []byte("k"), []byte("0"), []byte(unchecked(value)), []byte("replace")}
		req := proto.RedisRequest{HashKey: words[1], Commands: resp.AppendCommand(nil, words...)}
		if got := b.run(&req); !strings.Contains(got, want) {
			t.Errorf("%.20q: %q, want %q", value, got, want)
		}
		if got := PayloadBytes(proto.CodeRedisWrite, req.AppendArgs(nil)); got != len(words[3]) {
			t.Errorf("%.20q: %d bytes of payloads", value, got)
		}
	}
}
