package redis

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// script runs lines of the form "COMMAND => REPLY", "wait MILLISECONDS" and "reap".
func (b *bench) script(text string) {
	b.t.Helper()
	for step := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		line, want, _ := strings.Cut(strings.TrimSpace(step), " => ")
		var ms int64
		if _, err := fmt.Sscanf(line, "wait %d", &ms); err == nil {
			b.advance(ms)
		} else if line == "reap" {
			b.reapAll()
		} else if got := b.do(line); got != want {
			b.t.Errorf("%s\n got %q\nwant %q", line, got, want)
		}
	}
}

// cost returns the records that the last command has visited or written.
func (b *bench) cost() int { return b.work.Visited() + b.work.Writes() }

func TestLargeKeysCostLittle(t *testing.T) {
	const size = 25_000
	for _, as := range collections {
		b := newClockedBench(t)
		b.plant("old", as, size, testNow+1000) // only a later expiry has to convert all of it
		b.plant("k", as, size, 0)
		b.script("expire k 1000 => :1")
		for _, line := range []string{
			"del old", "set old v", "expire old 900", "expire old -1", "watched old",
			"del k", "set k v", "expire k 9000", "persist k", "expire k -1", "watched k",
		} {
			b.work.Evaluate(request(t, false, line)) // without a flush, so that the key stays as it is
			if reply := b.work.Out.B; reply[0] == '-' || b.cost() > size/2 {
				t.Errorf("%s, %s: %.20q after %d records", as.String(), line, reply, b.cost())
			}
		}
	}
}

func TestHugeKeyIsNotCopied(t *testing.T) {
	b := newClockedBench(t)
	b.nativePut("k", 0, "\x00h", "set 10000000", "m", "")
	b.script("rename k {k}x => -ERR " + keystore.ErrTooManyElements.Error() + "\nscard k => :10000000")
	if len(b.liveRecords()) != 2 {
		t.Error("the refused command has written")
	}
}

func TestHashLengthIsCounted(t *testing.T) {
	b := newClockedBench(t)
	b.plant("old", keystore.KindHash, 9000, 0)
	for i := 0; i < 3000; i += 10 {
		b.add("new", keystore.KindHash, i, i+10, 0)
		b.add("old", keystore.KindHash, 9000+i, 9000+i+10, 0)
	}
	b.reapAll()
	for name, want := range map[string]string{"new": ":3000", "old": ":12000"} {
		if got := b.do("hlen " + name); got != want || b.cost() > 0 {
			t.Errorf("hlen %s: %s after %d records, want %s", name, got, b.cost(), want)
		}
	}
}

func TestHashWithLargeValues(t *testing.T) {
	b := newClockedBench(t)
	value := strings.Repeat("v", 1<<20)
	for i := range 70 {
		b.command("hset", "k", element(i), value)
	}
	seen := 0
	for cursor := keystore.FirstCursor; seen == 0 || cursor != keystore.FirstCursor; {
		lines := b.command("hscan", "k", cursor)
		cursor, seen = lines[0], seen+len(lines)/2
		if len(lines) < 3 {
			t.Fatalf("hscan: %.100q", lines)
		}
	}
	if got := len(b.command("hkeys", "k")); seen != 70 || got != 70 {
		t.Errorf("hscan found %d fields and hkeys %d", seen, got)
	}
	b.script("expire k 100 => :1")
	if b.work.Size() > 1<<10 {
		t.Errorf("expire wrote %d bytes", b.work.Size())
	}
	b.script("hlen k => :70\ndel k => :1")
}

func TestNativeWriteSurvivesReclaiming(t *testing.T) {
	b := newClockedBench(t)
	b.plant("k", keystore.KindHash, 3000, 0)
	got := shown(b.run(request(t, true, "hset k early 1", "del k", "hset k "+element(7)+" again", "hgetall k")))
	if want := "*4 :1 :1 :1 *2 $9 " + element(7) + " $5 again"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	b.nativePut("k", 0, "native", "write")
	b.reapAll()
	if got, want := b.command("hgetall", "k"), []string{element(7), "again", "native", "write"}; !slices.Equal(got, want) {
		t.Errorf("got %.100q, want %q", fmt.Sprint(got), want)
	}
	if n := len(b.liveRecords()); n != 3 {
		t.Errorf("%d records, want the head and two fields", n)
	}
}

func TestNewKeyAvoidsTheTombstonesOfALargeOne(t *testing.T) {
	b := newClockedBench(t)
	b.env.Tombstones = true
	b.plant("k", keystore.KindSet, wantManyTombstones, 0)
	b.script("del k => :1\nreap")
	for _, line := range []string{"exists k", "hset k f v", "hgetall k", "del k", "sadd k m", "smembers k", "del k"} {
		b.do(line)
		if b.work.Visited() > 8 {
			t.Errorf("%s passes %d records", line, b.work.Visited())
		}
	}
	b.advance((engine.TombstoneLife + wantSweepTime).Milliseconds())
	b.reapAll()
	if len(b.liveRecords()) > 0 {
		t.Error("records are left")
	}
}

// An import gives all records new timestamps. Deleted fields must not come back.
func TestImportDuringReclaiming(t *testing.T) {
	from, to := newClockedBench(t), newClockedBench(t)
	from.plant("k", keystore.KindHash, 3000, 0)
	from.script("del k => :1\nhset k f v => :1")
	from.reap(1)
	to.advance(5)
	for _, r := range from.liveRecords() {
		var batch engine.BatchBuilder
		to.env.Put(&batch, r.raw, r.User, r.Expire)
		to.apply(&batch)
		if bytes.HasPrefix(r.raw[2:], []byte("\x00redis:due")) {
			to.reapAll() // while other records are missing
		}
	}
	to.script(`
		hgetall k => *2 $1 f $1 v
		wait 3700000
		reap
		hgetall k => *2 $1 f $1 v`)
	if n := len(to.liveRecords()); n != 2 {
		t.Errorf("%d records, want the head and the field", n)
	}
}

func TestOnlyTheWritingClusterReaps(t *testing.T) {
	b := newClockedBench(t)
	b.env.Tombstones, b.env.ClusterID = true, 1
	b.add("k", keystore.KindSet, 0, 2000, 0)
	b.script("expire k 10 => :1\nwait 20000")
	b.env.ClusterID = 2
	b.reapAll()
	if len(b.liveRecords()) < 2000 {
		t.Error("the duplicate has dropped a key whose expiry the source may have extended")
	}
	b.advance(engine.TombstoneLife.Milliseconds())
	b.reapAll()
	if len(b.liveRecords()) > 0 {
		t.Error("the key outlives a source that is gone")
	}
}

// With tombstones, the store shows how many dead records a read passes.
func TestQueueSkipsItsTombstones(t *testing.T) {
	for _, resident := range []bool{false, true} {
		b := newClockedBench(t)
		b.env.Tombstones = true
		if resident {
			b.command("zadd", "q", 1e15, "last")
		}
		for i := range 2000 {
			for _, line := range []string{fmt.Sprintf("zadd q %d job%d", i, i), "zrange q 0 0", "zrangebyscore q -inf +inf", "zpopmin q", "exists q"} {
				b.do(line)
				if i > 2*wantBusyRemovals && b.work.Visited() > 8 {
					t.Fatalf("%s passes %d records", line, b.work.Visited())
				}
			}
		}
	}
}

// Releases without extended heads must be able to serve small keys.
func TestSmallKeysStayPlain(t *testing.T) {
	b := newClockedBench(t)
	b.advance(250)
	for _, as := range collections {
		name := as.String()
		b.add(name, as, 0, 100, 0)
		b.script("pexpire " + name + " 1500 => :1")
		b.add(name, as, 100, 200, 0)
		if head, _ := b.nativeGet(name, "\x00h"); !strings.HasPrefix(head, name) {
			t.Errorf("%s has the head %q", name, head)
		}
	}
	for _, r := range b.liveRecords() {
		if r.Expire != testNow+2 {
			t.Fatalf("%q expires at %d", r.raw, r.Expire)
		}
	}
}
