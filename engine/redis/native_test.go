package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// nativeClient sends native writes to a bench, as a partition with Redis collections takes them.
type nativeClient struct {
	*bench
	write  NativeWrite
	copies keystore.RawCopies
}

func newNativeClient(t testing.TB) *nativeClient {
	return &nativeClient{bench: newClockedBench(t)}
}

func (c *nativeClient) send(code proto.Code, args []byte) proto.StorageStatus {
	c.t.Helper()
	c.work.Env, c.work.Store, c.work.Tier = &c.env, c.store, engine.TierAll
	c.write.Evaluate(&c.work, code, args, &c.copies)
	if c.work.Stopped() || c.write.Malformed != nil {
		c.t.Fatal(c.work.Err, c.write.Malformed)
	}
	var batch engine.BatchBuilder
	c.write.Flush(&c.work, &batch, &c.copies)
	c.apply(&batch)
	return c.write.Reply.Status()
}

func (c *nativeClient) put(raw []byte, value string, expire uint32) proto.StorageStatus {
	return c.send(proto.CodePut, (&proto.PutRequest{Key: raw, Value: []byte(value), Expire: int32(expire)}).AppendArgs(nil))
}

func (c *nativeClient) incr(raw []byte) proto.StorageStatus {
	return c.send(proto.CodeIncr, (&proto.IncrRequest{Key: raw, Increment: 1}).AppendArgs(nil))
}

func (c *nativeClient) remove(raw []byte) proto.StorageStatus {
	return c.send(proto.CodeRemove, proto.AppendBlobArg(nil, raw))
}

func TestNativeWriteUnderAnotherTypeIsRefused(t *testing.T) {
	for _, name := range []string{"k", "{tag}k"} {
		for _, as := range slices.Concat(collections, []keystore.Kind{keystore.KindStream}) {
			c := newNativeClient(t)
			c.fillKey(name, as, 5)
			before := c.describe(name)
			got := []proto.StorageStatus{c.put(native(name, ""), "v", 0), c.incr(native(name, ""))}
			if as != keystore.KindHash {
				got = append(got, c.put(native(name, "f"), "v", 0), c.incr(native(name, "f")), c.put(native(name, "\x00~"), "v", 0))
			}
			if got = slices.Compact(got); len(got) != 1 || got[0] != proto.StorageNotSupported || c.describe(name) != before {
				t.Errorf("%s %s: statuses %v, key:\n%s", as, name, got, c.describe(name))
			}
		}
	}
}

func TestNativeWriteUnderTheRemainsOfAKeyIsKept(t *testing.T) {
	const large = 3 * wantLargeCount
	for remains, leave := range map[string]func(b *bench){
		"deleted hash":  func(b *bench) { b.add("k", keystore.KindHash, 0, large, 7); b.do("del k") },
		"deleted list":  func(b *bench) { b.add("k", keystore.KindList, 0, large, 7); b.do("del k") },
		"expired hash":  func(b *bench) { b.add("k", keystore.KindHash, 0, large, 7); b.script("pexpire k 5 => :1\nwait 9") },
		"expired set":   func(b *bench) { b.add("k", keystore.KindSet, 0, large, 7); b.script("pexpire k 5 => :1\nwait 9") },
		"last second":   func(b *bench) { b.add("k", keystore.KindHash, 0, 3, 7); b.script("pexpire k 5 => :1\nwait 9") },
		"small stream":  func(b *bench) { b.script("xadd k 1 f v => $3 1-0\npexpire k 5 => :1\nwait 9") },
		"emptied queue": func(b *bench) { b.nativePut("k", testNow+wantQueueMemory, "\x00h", "\x02\x00") },
	} {
		for sort, check := range map[string]string{"": "get k => $1 1", element(1): "hgetall k => *2 $9 " + element(1) + " $1 1"} {
			t.Run(remains+"/"+sort, func(t *testing.T) {
				c := newNativeClient(t)
				leave(c.bench)
				if status := c.incr(native("k", sort)); status != proto.StorageOK {
					t.Fatalf("status %d", status)
				}
				c.script(check + "\nreap\n" + check + "\nwait 1000000\nreap\n" + check)
				if value, _ := c.nativeGet("k", sort); value != "1" {
					t.Errorf("native clients read %q", value)
				}
			})
		}
	}
}

func TestNativeWritesKeepTheCountOfAKey(t *testing.T) {
	const size = 3 * wantLargeCount
	c := newNativeClient(t)
	c.add("h", keystore.KindHash, 0, size, 0)
	c.script("expire h 1000 => :1\nreap")
	c.put(native("h", "new"), "v", 0)
	c.put(native("h", "new"), "w", 0)
	c.put(native("h", "brief"), "v", c.env.NowEpoch+5)
	c.incr(native("h", "counter"))
	c.remove(native("h", element(0)))
	c.remove(native("h", "absent"))
	c.script(fmt.Sprintf("hlen h => :%d\nwait 6000\nhlen h => :%d\nreap\nhlen h => :%[2]d\nhget h new => $1 w", size+2, size+1))

	c.script("sadd s a b => :2\nzadd z 1 a 2 b => :2")
	c.remove(native("s", "a"))
	c.remove(native("z", "a"))
	c.script("scard s => :1\nzcard z => :1\nzrange z 0 -1 => *1 $1 b")
}

func TestNativeRecordsWithoutAHeadAreNotRestricted(t *testing.T) {
	c := newNativeClient(t)
	for _, sort := range []string{"", "f", "", "\x00h", "\x00l", "g", ""} {
		if status := c.put(native("k", sort), "v", 0); status != proto.StorageOK {
			t.Errorf("%q: status %d", sort, status)
		}
	}
	args := (&proto.PutRequest{Key: native("{tag}k", "f"), Value: []byte("v")}).AppendArgs(nil)
	var batch engine.BatchBuilder
	if n := testing.AllocsPerRun(100, func() {
		batch.Reset()
		c.write.Evaluate(&c.work, proto.CodePut, args, &c.copies)
		c.write.Flush(&c.work, &batch, &c.copies)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestRawCopyOfKeysIsExact(t *testing.T) {
	for _, as := range slices.Concat(collections, []keystore.Kind{keystore.KindStream}) {
		from, to := newClockedBench(t), newNativeClient(t)
		from.fillKey("k", as, 300)
		to.advance(from.now() - to.now())
		for _, r := range from.liveRecords() {
			if status := to.put(r.raw, string(r.User), r.Expire); status != proto.StorageOK {
				t.Fatalf("%s: %q has status %d", as, r.raw, status)
			}
		}
		if to.describe("k") != from.describe("k") {
			t.Errorf("%s: the copy differs", as)
		}
		to.advance(6 * 60_000)
		if to.put(native("k", ""), "v", 0) != proto.StorageNotSupported {
			t.Errorf("%s: the copy stays unprotected", as)
		}
		for _, r := range to.liveRecords() {
			to.remove(r.raw)
		}
		if left := to.liveRecords(); slices.ContainsFunc(left, func(r nativeRecord) bool { return !strings.Contains(string(r.raw), "redis:due") }) {
			t.Errorf("%s: %d records are left after clearing", as, len(left))
		}
	}
}

func TestNativeFieldDoesNotOutliveItsHash(t *testing.T) {
	for _, defaultTTL := range []uint32{0, 1000} {
		c := newNativeClient(t)
		c.env.DefaultTTL = defaultTTL
		c.script("hset s a 1 => :1\nexpire s 100 => :1\nhset emptied a 1 => :1\nexpire emptied 100 => :1")
		c.put(native("s", "a"), "2", 0)
		c.put(native("s", "later"), "2", c.env.NowEpoch+500)
		c.put(native("s", "sooner"), "2", c.env.NowEpoch+5)
		c.incr(native("s", "counter"))
		c.remove(native("emptied", "a"))
		c.put(native("emptied", "b"), "2", 0)
		c.script("hlen s => :4\nwait 6000\nhlen s => :3\nhget s a => $1 2\nwait 100000\nexists s => :0\nhgetall emptied => *2 $1 b $1 2")
	}
}

func TestWritesCannotKeepARawCopyOpen(t *testing.T) {
	from, to := newClockedBench(t), newNativeClient(t)
	from.fillKey("k", keystore.KindSet, 3)
	to.advance(from.now() - to.now())
	for _, r := range from.liveRecords() {
		to.put(r.raw, string(r.User), r.Expire)
	}
	for minute := 1; minute < 70; minute += 4 {
		if status := to.put(native("k", "member"), "", 0); (status == proto.StorageOK) != (minute <= 61) {
			t.Errorf("minute %d: status %d", minute, status)
		}
		to.advance(4*60_000 - 1000)
	}
}
