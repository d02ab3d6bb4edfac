package redis

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// scanView returns the live records of the native view in the order of a scan. As a partition does,
// it tries memory first.
func (b *bench) scanView(o engine.IterOptions, l engine.SliceLimit) (all []nativeRecord) {
	b.t.Helper()
	it, err := keystore.NativeView(b.store, &b.env).NewIterator(o)
	if err != nil {
		b.t.Fatal(err)
	}
	defer it.Close()
	for more := true; more; {
		var rows engine.Rows
		var outcome engine.Outcome
		if more, outcome, err = it.Next(&rows, l); outcome == engine.WouldBlock && o.Tier == engine.TierCache {
			o.Tier = engine.TierAll
			return b.scanView(o, l)
		} else if outcome != engine.Found || more && rows.Len() == 0 {
			b.t.Fatalf("outcome %v, %d rows, error %v", outcome, rows.Len(), err)
		}
		for c := rows.Cursor(); c.Next(); {
			if v, exist := b.live(engine.Found, c.Value); exist {
				all = append(all, nativeRecord{c.Key, v})
			}
		}
	}
	return all
}

// getView looks up a record in the native view, in memory first.
func (b *bench) getView(raw []byte) (v engine.Value, exist bool, err error) {
	var gets engine.GetBatch
	gets.Add(raw)
	view := keystore.NativeView(b.store, &b.env)
	view.MultiGet(&gets, engine.TierCache)
	if gets.Outcome(0) == engine.WouldBlock {
		view.MultiGet(&gets, engine.TierAll)
	}
	v, exist = b.live(gets.Outcome(0), gets.Value(0))
	return v, exist, gets.Err(0)
}

// requireNativeString fails unless lookups and all kinds of scans agree on a string.
func (b *bench) requireNativeString(name, want string, exists bool) {
	b.t.Helper()
	raw := native(name, "")
	if v, exist, err := b.getView(raw); exist != exists || exist && string(v.User) != want || err != nil {
		b.t.Fatalf("get %s: %v, %.80q, %v; want %v, %.80q", name, exist, v.User, err, exists, want)
	}
	after := append(bytes.Clone(raw), 0)
	for _, o := range []engine.IterOptions{{}, {Lower: raw}, {Lower: after}, {Reverse: true}, {Reverse: true, Upper: after}, {Reverse: true, Lower: after}} {
		for _, l := range []engine.SliceLimit{{MaxRows: 1}, {MaxRows: 1000}, {MaxRows: 3, KeysOnly: true}} {
			all := b.scanView(o, l)
			if o.Reverse {
				slices.Reverse(all)
			}
			found := 0
			for i, r := range all {
				if i > 0 && bytes.Compare(all[i-1].raw, r.raw) >= 0 {
					b.t.Fatalf("scan %+v %+v: %q follows %q", o, l, r.raw, all[i-1].raw)
				}
				if bytes.Equal(r.raw, raw) && (l.KeysOnly || string(r.User) == want) {
					found++
				} else if bytes.Equal(keystore.KeyPrefix(r.raw), raw) && b.isChunked(name) && string(r.raw[len(raw):]) != "\x00d" {
					b.t.Fatalf("scan %+v %+v shows %q of %s", o, l, r.raw, name)
				}
			}
			if inRange := exists && !bytes.Equal(o.Lower, after); found > 1 || (found == 1) != inRange {
				b.t.Fatalf("scan %+v %+v has found %s %d times", o, l, name, found)
			}
		}
	}
}

func TestNativeClientsReadAStringInChunks(t *testing.T) {
	for _, name := range []string{"k", "{k}tagged"} {
		b := newClockedBench(t)
		b.script("set j 1 => +OK\nsadd {k}set a => :1\nhset l f v => :1")
		b.command("setbit", name, 80_000, 0) // a head without any chunk
		b.requireNativeString(name, strings.Repeat("\x00", 10_001), true)
		b.command("append", name, longText)
		b.command("pexpireat", name, b.now()+5500)
		b.requireNativeString(name, strings.Repeat("\x00", 10_001)+longText, true)
		if v, _, _ := b.getView(native(name, "")); unixMillis(v.Expire) < b.now()+5500 || unixMillis(v.Expire) >= b.now()+6500 {
			t.Errorf("%s expires in %d ms", name, unixMillis(v.Expire)-b.now())
		}
		b.advance(5500)
		if _, exist, _ := b.getView(native(name, "")); exist {
			t.Errorf("%s outlasts its expiry", name)
		}
	}
}

func TestNativeReadOfATooLongStringFails(t *testing.T) {
	c := newNativeClient(t)
	c.script("setbit k 4294967295 1 => :0")
	if _, _, err := c.getView(native("k", "")); !errors.Is(err, rrdb.ErrTooLong) {
		t.Errorf("get: %v", err)
	}
	if all := c.scanView(engine.IterOptions{}, engine.SliceLimit{MaxRows: 10}); len(all) != 2 {
		t.Errorf("a scan has %d records, want the head and a chunk", len(all))
	}
	if incr, field := c.incr(native("k", "")), c.put(native("k", "f"), "v", 0); incr != proto.StorageNotSupported || field != incr {
		t.Errorf("statuses %d and %d", incr, field)
	}
	c.script("getbit k 4294967295 => :1")
	c.put(native("k", ""), "short", 0)
	c.script("get k => $5 short")
}

func TestNativeWritesTreatAStringInChunksLikeOneRecord(t *testing.T) {
	checkAndSet := func(operand, sort string) func(*nativeClient) proto.StorageStatus {
		return func(c *nativeClient) proto.StorageStatus {
			m := proto.CheckAndSetRequest{
				HashKey: []byte("k"), CheckType: proto.CheckBytesEqual, CheckOperand: []byte(operand),
				SetDiffSortKey: true, SetSortKey: []byte(sort), SetValue: []byte("new"),
			}
			return c.send(proto.CodeCheckAndSet, m.AppendArgs(nil))
		}
	}
	value := strings.Repeat(" ", 1100<<10) + "41" // more chunks than DEL removes at once
	for name, write := range map[string]func(*nativeClient) proto.StorageStatus{
		"put":           func(c *nativeClient) proto.StorageStatus { return c.put(native("k", ""), "v", 0) },
		"put of field":  func(c *nativeClient) proto.StorageStatus { return c.put(native("k", "f"), "v", 0) },
		"remove":        func(c *nativeClient) proto.StorageStatus { return c.remove(native("k", "")) },
		"remove field":  func(c *nativeClient) proto.StorageStatus { return c.remove(native("k", "f")) },
		"incr":          func(c *nativeClient) proto.StorageStatus { return c.incr(native("k", "")) },
		"incr of field": func(c *nativeClient) proto.StorageStatus { return c.incr(native("k", "f")) },
		"check":         checkAndSet(value, ""),
		"check, other":  checkAndSet(value, "f"),
		"failed check":  checkAndSet("41", ""),
	} {
		var outcomes [2]string
		for i, above := range []int{keystore.MaxString, 0} {
			c := newNativeClient(t)
			c.env.RedisChunkAbove = above
			c.command("append", "k", value)
			c.command("expireat", "k", c.now()/1000+1000)
			if c.isChunked("k") != (i == 1) {
				t.Fatal("the string has the wrong form")
			}
			outcomes[i] = fmt.Sprint(write(c), c.put(native("k", "g"), "later", 0), c.do("strlen k"), c.do("getrange k -5 -1"), c.do("ttl k"))
			c.do("append k x")
			c.do("del k")
			c.reapAll()
			outcomes[i] += c.do("hgetall k")
			c.requireNothingLeft(name, "k")
		}
		if outcomes[0] != outcomes[1] {
			t.Errorf("%s: one record gives %q, and chunks %q", name, outcomes[0], outcomes[1])
		}
	}
}

func TestStringBesideNativeRecordsStaysOneRecord(t *testing.T) {
	b := newClockedBench(t)
	b.nativePut("k", 0, "", "v", "f", "native")
	b.script(`setbit k 800000 1 => :0
		setbit k 4294967295 1 => -ERR string exceeds maximum allowed size (64 MiB) of the empty key, and of a key with other sort keys of native clients
		strlen k => :100001
		del k => :1
		reap
		hget k f => $6 native`)
}
