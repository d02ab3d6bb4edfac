package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// playStream runs lines of the form "COMMAND => REPLY". A line without a reply must not fail, and
// "wait N" advances the clock by N seconds.
func playStream(b *bench, script string) {
	b.t.Helper()
	for step := range strings.Lines(strings.TrimSpace(script)) {
		line, want, checked := strings.Cut(strings.TrimSpace(step), " => ")
		var seconds uint32
		if _, err := fmt.Sscanf(line, "wait %d", &seconds); err == nil {
			b.env.NowEpoch += seconds
		} else if got := b.do(line); checked && got != want || !checked && got[0] == '-' {
			b.t.Errorf("%s\n got %q\nwant %q", line, got, want)
		}
	}
}

// fillStream adds the entries FROM-1 to TO-1.
func fillStream(b *bench, key string, from, to int) {
	var lines []string
	for i := from; i <= to; i++ {
		lines = append(lines, fmt.Sprintf("xadd %s %d-1 f v", key, i))
	}
	b.run(request(b.t, true, lines...))
}

// The comparison with Redis cannot cover what depends on the clock or is newer than Redis 7.0.
func TestStreamTimes(t *testing.T) {
	now := fmt.Sprint(1000 * int64(testNow+engine.EpochOffset))
	playStream(newBench(t), strings.ReplaceAll(`
xadd auto * f v => $15 NOW-0
xadd auto * f v => $15 NOW-1
xadd auto 99999999999999-18446744073709551615 f v
xadd auto * f v => $17 100000000000000-0
xadd s 1-1 a 1
xadd s 2-1 b 2
xadd s 3-1 c 3
xdel s 3-1
xread streams s + => *1 *2 $1 s *1 *2 $3 2-1 *2 $1 b $1 2
xgroup create s g 0
xreadgroup group g ann count 1 streams s >
wait 5
xreadgroup group g ann streams s >
xpending s g idle 5000 - + 9 => *1 *4 $3 1-1 $3 ann :5000 :1
xclaim s g bob 5001 1-1 2-1 justid => *0
xautoclaim s g bob 5000 0 justid => *3 $3 0-0 *1 $3 1-1 *0
wait 2
xreadgroup group g cat streams s > => *-1
xreadgroup group g ann streams s > => *-1
xinfo consumers s g => *3 `+
		`*8 $4 name $3 ann $7 pending :1 $4 idle :0 $8 inactive :2000 `+
		`*8 $4 name $3 bob $7 pending :1 $4 idle :2000 $8 inactive :2000 `+
		`*8 $4 name $3 cat $7 pending :0 $4 idle :0 $8 inactive :-1
xclaim s g cat 0 2-1 idle 700 retrycount 8 justid => *1 $3 2-1
xpending s g - + 9 cat => *1 *4 $3 2-1 $3 cat :700 :8
expire s 10 => :1
xadd s 4-1 d 4
wait 10
xlen s => :0
xgroup create s g $ mkstream => +OK
xpending s g => *4 :0 $-1 $-1 *-1
xrange s - + => *0
type s => +stream
`, "NOW", now))
}

func TestStreamLag(t *testing.T) {
	b := newBench(t)
	fillStream(b, "s", 1, 10)
	b.do("xgroup create s g 0")
	for _, step := range [][2]string{
		{"xlen s", "$-1 $3 lag :10"},
		{"xreadgroup group g c count 2 streams s >", ":2 $3 lag :8"},
		{"xtrim s maxlen 6", ":2 $3 lag :6"},
		{"xreadgroup group g c count 2 streams s >", ":6 $3 lag :4"},
		{"xdel s 8-1", ":6 $3 lag $-1"},
		{"xreadgroup group g c streams s >", ":10 $3 lag :0"},
		{"xadd s 11-1 f v", ":10 $3 lag :1"},
	} {
		b.do(step[0])
		if got := b.do("xinfo groups s"); !strings.HasSuffix(got, "entries-read "+step[1]) {
			t.Errorf("after %s: %s", step[0], got)
		}
	}
}

func TestStreamLargeTrims(t *testing.T) {
	b := newBench(t)
	fillStream(b, "s", 1, 6000)
	playStream(b, `
xdel s 150-1 2500-1 => :2
xtrim s maxlen ~ 10 limit 250 => :199
xtrim s minid 2000 => :1799
xrange s - + count 1 => *1 *2 $6 2000-1 *2 $1 f $1 v
xdel s 1500-1 => :0
xtrim s maxlen 1555 => :2445
xrange s - + count 1 => *1 *2 $6 4446-1 *2 $1 f $1 v
xtrim s maxlen 0 => :1555
xsetid s 2500-1
xadd s 2600-1 new v
xadd s 9000-1 new v
xrange s - + => *2 *2 $6 2600-1 *2 $3 new $1 v *2 $6 9000-1 *2 $3 new $1 v
`)
	// The next node gets IDs below one that the first node had.
	fillStream(b, "lowered", 1, keystore.NodeEntries-1)
	playStream(b, `
xadd lowered 500-1 f v
xdel lowered 500-1
xrestore lowered COUNTERS 500-1 0-0 100
xsetid lowered 200-1
xadd lowered 300-1 f v
xtrim lowered maxlen 1 => :99
xrange lowered - + => *1 *2 $5 300-1 *2 $1 f $1 v
`)
	fillStream(b, "long", 1, maxDelivered+1)
	b.do("xgroup create long g 0")
	for _, want := range []int{maxDelivered, 1} {
		if got := b.do("xreadgroup group g c streams long >"); strings.Count(got, "$1 f") != want {
			t.Errorf("want %d entries: %.60s", want, got)
		}
	}
}

// tombstoneCounter counts the deleted records in the ranges that are scanned.
type tombstoneCounter struct {
	engine.Store
	deleted map[string]bool
	passed  int
}

func (s *tombstoneCounter) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	for key := range s.deleted {
		if key >= string(o.Lower) && key < string(o.Upper) {
			s.passed++
		}
	}
	return s.Store.NewIterator(o)
}

// One entry stays pending while a capped stream is consumed.
func TestBusyStreamScansNoTombstones(t *testing.T) {
	b := newBench(t)
	store := &tombstoneCounter{Store: b.store, deleted: map[string]bool{}}
	do := func(format string, args ...any) {
		w := &b.work
		w.Env, w.Store, w.Tier = &b.env, store, engine.TierAll
		w.Evaluate(request(t, false, fmt.Sprintf(format, args...)))
		if w.Err != nil || w.Out.B[0] == '-' {
			t.Fatalf("%s: %q, %v", format, w.Out.B, w.Err)
		}
		var batch engine.BatchBuilder
		w.Flush(&batch)
		for r := engine.ReadBatch(batch.Bytes()); r.Next(); {
			if r.Record().Delete {
				store.deleted[string(r.Record().Key)] = true
			}
		}
		b.apply(&batch)
	}
	do("xgroup create s g 0 mkstream")
	for i := 1; i <= 400; i++ {
		do("xadd s maxlen 10 %d-1 f v", i)
		do("xreadgroup group g c count 10 streams s >")
		do("xpending s g - + 10")
		do("xpending s g (1-1 + 10 c")
		do("xreadgroup group g c streams s 0")
		do("xrange s - +")
		do("xinfo stream s")
		if i > 1 {
			do("xack s g %d-1", i)
		}
	}
	do("xautoclaim s g other 0 0")
	if store.passed > 0 || len(store.deleted) < 750 {
		t.Errorf("scans passed %d of %d tombstones", store.passed, len(store.deleted))
	}
}

func splitWords(line string) [][]byte {
	words, _ := resp.Split(nil, []byte(line))
	return words
}

func TestBlockingStreamReads(t *testing.T) {
	b := newBench(t)
	b.do("xadd {t}a 5-1 f v")
	words := splitWords("XREAD COUNT 2 BLOCK 30 STREAMS {t}a {t}b {t}c $ + 7")
	if timeout, keys, blocks := StreamWait(words); timeout != 30 || len(keys) != 3 || !blocks {
		t.Errorf("timeout %d, keys %q, blocks %v", timeout, keys, blocks)
	}
	reply := b.run(request(t, false, strings.Trim(fmt.Sprintf("%s", StreamPin(words)), "[]")))
	if got := fmt.Sprintf("%s", StreamPinned(words, []byte(reply))); got != "[XREAD COUNT 2 BLOCK 30 STREAMS {t}a {t}b {t}c 5-1 0-0 7-0]" {
		t.Error(got)
	}
	b.do("xgroup create {t}a g $")
	b.do("xgroup createconsumer {t}a g c")
	b.env.NowEpoch++
	b.work.Evaluate(request(t, false, "xreadgroup group g c block 0 streams {t}a >"))
	if !Empty(b.work.Out.B) || !b.work.Idle() {
		t.Errorf("a blocked reader got %q or wrote", b.work.Out.B)
	}
}

func TestStreamPermissions(t *testing.T) {
	reads := strings.Fields("xlen xrange xrevrange xread xpending xinfo")
	both := strings.Fields("xreadgroup xclaim xautoclaim")
	for _, cmd := range Commands() {
		if cmd.Group != "streams" {
			continue
		}
		write := !slices.Contains(reads, cmd.Name)
		if read := !write || slices.Contains(both, cmd.Name); cmd.Write != write || cmd.NeedsRead(splitWords(cmd.Name+" k")) != read {
			t.Errorf("%s must need write permission: %v, read permission: %v", cmd.Name, write, read)
		}
	}
}

func TestStreamRestoreIsIdempotent(t *testing.T) {
	b := newBench(t)
	for range 2 {
		playStream(b, `
xrestore s ENTRY 2-1 a 1
xrestore s ENTRY 3-1 b 2
xrestore s COUNTERS 4-1 1-1 4
xrestore s GROUP g 2-1 2
xrestore s CONSUMER g c 5 6
xrestore s PENDING g c 1-1 7 3
xrestore s ADVANCE g 3-1
xrestore s PENDING g c 0-0 7 3 => -ERR syntax error
xlen s => :2
xreadgroup group g c streams s 0 => *1 *2 $1 s *1 *2 $3 1-1 *-1
xinfo groups s => *1 *12 $4 name $1 g $9 consumers :1 $7 pending :1 $17 last-delivered-id $3 3-1 $12 entries-read :3 $3 lag :1
`)
	}
}
