package redis

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// The tests of this package state the stored form and its thresholds themselves, so that they
// notice a change of package keystore.
const (
	wantLargeCount     = 1024
	wantRankedCount    = 1024
	wantMinFanout      = 64
	wantMaxRankBound   = 512
	wantMaxRows        = 2048
	wantBusyRemovals   = 256
	wantQueueMemory    = 300
	wantManyTombstones = 50_000
	wantSweepTime      = 10 * time.Second
)

var singleHashKey = []byte("db")

// unixMillis converts the expiry of a record.
func unixMillis(second uint32) int64 { return 1000 * (int64(second) + engine.EpochOffset) }

type nativeRecord struct {
	raw []byte
	engine.Value
}

// liveRecords returns the records that native clients see.
func (b *bench) liveRecords() (all []nativeRecord) {
	it, err := b.store.NewIterator(engine.IterOptions{Upper: []byte{0xff}, Tier: engine.TierAll})
	if err != nil {
		b.t.Fatal(err)
	}
	defer it.Close()
	for more := true; more; {
		var rows engine.Rows
		if more, _, err = it.Next(&rows, engine.SliceLimit{MaxRows: 1000, MaxBytes: 1 << 20}); err != nil {
			b.t.Fatal(err)
		}
		for c := rows.Cursor(); c.Next(); {
			if v, exist := b.live(engine.Found, c.Value); exist {
				all = append(all, nativeRecord{c.Key, v})
			}
		}
	}
	return all
}

func (b *bench) live(outcome engine.Outcome, stored []byte) (engine.Value, bool) {
	v, exist, err := b.env.Live(outcome, stored)
	if err != nil {
		b.t.Fatal(err)
	}
	return v, exist
}

// native returns the raw key under which native clients find a string or a field.
func native(name, sort string) []byte {
	hash := keystore.HashKey([]byte(name))
	if string(hash) != name {
		sort = string(engine.AppendKey([]byte("\x00{"), []byte(name), []byte(sort)))
	}
	return engine.AppendKey(nil, hash, []byte(sort))
}

func (b *bench) nativeGet(name, sort string) (value string, exist bool) {
	var get engine.GetBatch
	get.Add(native(name, sort))
	b.store.MultiGet(&get, engine.TierAll)
	v, exist := b.live(get.Outcome(0), get.Value(0))
	return string(v.User), exist
}

// converting reports whether the head of a key has attribute 8, the cursor of a conversion.
func (b *bench) converting(name string) bool {
	head, _ := b.nativeGet(name, "\x00h")
	if !strings.HasPrefix(head, "\x02") || b.command("exists", name)[0] == ":0" {
		return false
	}
	for rest := []byte(head[2:]); len(rest) > 0; {
		if rest[0] == 8 {
			return true
		}
		size, n := binary.Uvarint(rest[1:])
		rest = rest[1+n+int(size):]
	}
	return false
}

// nativePut writes pairs of sort keys and values.
func (b *bench) nativePut(name string, expire uint32, pairs ...string) {
	var batch engine.BatchBuilder
	for i := 0; i < len(pairs); i += 2 {
		b.env.Put(&batch, native(name, pairs[i]), []byte(pairs[i+1]), expire)
	}
	b.apply(&batch)
}

// plant writes a key as releases without extended heads do. Its elements are element(i).
func (b *bench) plant(name string, as keystore.Kind, n int, expire uint32) {
	head := map[keystore.Kind]string{keystore.KindHash: "hash", keystore.KindSet: fmt.Sprint("set ", n), keystore.KindSorted: fmt.Sprint("zset ", n), keystore.KindList: fmt.Sprint("list 0 ", n)}
	pairs := []string{"\x00h", head[as]}
	for i := range n {
		switch as {
		case keystore.KindHash:
			pairs = append(pairs, element(i), strconv.Itoa(i))
		case keystore.KindSet:
			pairs = append(pairs, element(i), "")
		case keystore.KindSorted:
			pairs = append(pairs, element(i), strconv.Itoa(i), "\x00s"+signed(math.Float64bits(float64(i)))+element(i), "")
		case keystore.KindList:
			pairs = append(pairs, "\x00l"+signed(uint64(i)), element(i))
		}
	}
	b.nativePut(name, expire, pairs...)
}

// signed encodes the bits of a score or list position that is not negative.
func signed(bits uint64) string { return string(binary.BigEndian.AppendUint64(nil, bits|1<<63)) }
