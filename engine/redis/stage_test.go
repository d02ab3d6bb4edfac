package redis

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
)

// pieces returns the pieces of a key, with an ID.
func (b *bench) pieces(name string, id uint64) (all []keystore.Piece) {
	b.t.Helper()
	var at keystore.Position
	for len(all) == 0 || !all[len(all)-1].Last {
		b.transact(name, func(tx *keystore.Tx) {
			p, next, err := tx.Read([]byte(name), at)
			p.ID, at = id, next
			if err == nil {
				p, err = keystore.DecodePiece([]byte(name), p.AppendTo(nil)) // the piece must outlive tx
			}
			if err != nil {
				b.t.Fatal(err)
			}
			all = append(all, p)
		})
	}
	return all
}

func (b *bench) expectWrite(p keystore.Piece, want string) {
	b.t.Helper()
	if got := b.keywrite(p); got != want {
		b.t.Fatalf("piece %d: got %q, want %q", p.Number, got, want)
	}
}

func TestStagedKeyAppearsAtOnce(t *testing.T) {
	for kind := keystore.KindHash; kind <= keystore.KindStream; kind++ {
		for old := keystore.KindNone; old <= keystore.KindStream; old++ {
			if testing.Short() && (kind+old)%3 != 0 {
				continue // slow; make test-system runs it
			}
			r, from, to := rand.New(rand.NewPCG(uint64(kind), uint64(old))), newClockedBench(t), newClockedBench(t)
			from.fillKey("k", kind, 2100)
			to.fillKey("k", old, []int{5, 1100}[(kind+old)%2])
			for _, p := range from.pieces("k", 7) {
				to.changeRandomly(r, "k")
				to.reap(1)
				before := to.describe("k")
				to.expectWrite(p, ":1")
				to.expectWrite(p, ":1") // after a lost reply
				if !p.Last && to.describe("k") != before {
					t.Fatalf("%v over %v: piece %d is visible", kind, old, p.Number)
				}
			}
			for more := true; more; more = to.reap(4) > 0 {
				if to.describe("k") != from.describe("k") {
					t.Fatalf("%v over %v: the copy differs", kind, old)
				}
				to.requireWellFormed("k", "")
			}
			if value, _ := to.nativeGet("k", element(2099)); kind == keystore.KindHash && value != "2099" {
				t.Errorf("over %v: native clients read %q", old, value)
			}
			to.requireNothingLeft(fmt.Sprint(kind, " over ", old), "k")
		}
	}
}

func TestStagedHashTakesWritesWhileItsFieldsMove(t *testing.T) {
	from, to := newClockedBench(t), newClockedBench(t)
	from.add("k", keystore.KindHash, 0, 3000, 0)
	to.add("k", keystore.KindHash, 1500, 4000, 7)
	from.copyKeyTo(to, "k")
	for i := 0; to.reap(1) > 0; i++ {
		for _, b := range []*bench{from, to} {
			b.command("hincrby", "k", element(i*190), 1)
			b.command("hdel", "k", element(2999-i*170))
		}
		if to.describe("k") != from.describe("k") {
			t.Fatalf("the copy differs after step %d", i)
		}
	}
}

func TestStageOutcomes(t *testing.T) {
	from := newClockedBench(t)
	from.add("k", keystore.KindList, 0, 2500, 0)
	first, second := from.pieces("k", 1), from.pieces("k", 2)
	interrupted := "-ERR " + string(keystore.ErrInterrupted)

	b := newClockedBench(t) // the writer disappears
	b.expectWrite(first[0], ":1")
	b.expectWrite(first[2], interrupted)
	b.advance(11 * 60_000)
	b.reapAll()
	b.expectWrite(first[1], interrupted)
	b.script("exists k => :0")
	b.requireNothingLeft("abandoned")

	b = newClockedBench(t) // another writer begins
	b.expectWrite(first[0], ":1")
	b.expectWrite(second[0], ":1")
	b.expectWrite(first[1], interrupted)
	b.expectWrite(second[1], ":1")
	b.expectWrite(second[2], ":1")
	b.script("llen k => :2500")
	b.requireNothingLeft("superseded", "k")

	b = newClockedBench(t) // a client creates the key meanwhile
	for i := range first {
		first[i].Keep, second[i].Keep = true, true
	}
	b.expectWrite(first[0], ":1")
	b.expectWrite(first[1], ":1")
	b.script("set k mine => +OK")
	b.expectWrite(first[2], ":0")
	b.expectWrite(first[2], ":0")
	b.expectWrite(second[0], ":0")
	b.script("get k => $4 mine")
	b.requireNothingLeft("kept", "k")

	b.env.Version = clusterversion.StagedKeys - 1
	if got := b.keywrite(first[0]); !strings.Contains(got, "finalize_upgrade") {
		t.Errorf("before the upgrade is final: %s", got)
	}
}

func TestStringInSeveralPieces(t *testing.T) {
	b := newClockedBench(t)
	b.script("sadd k m => :1")
	for i, part := range []string{"one ", "two ", "three"} {
		b.script("type k => +set")
		b.expectWrite(keystore.Piece{
			Key: []byte("k"), Kind: keystore.KindString, Items: []keystore.Item{{Value: []byte(part)}},
			ID: 1, Number: int64(i), First: i == 0, Last: i == 2, Expires: b.now() + 1234,
		}, ":1")
	}
	b.script("get k => $13 one two three\npttl k => :1234")
	b.requireNothingLeft("", "k")
}

func TestDamagedPiecesAreRefusedOrWellFormed(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for kind := keystore.KindString; kind <= keystore.KindStream; kind++ {
		b := newClockedBench(t)
		b.fillKey("k", kind, 4)
		whole := b.pieces("k", 0)[0].AppendTo(nil)
		for n := range whole {
			if _, err := keystore.DecodePiece(nil, whole[:n]); err == nil {
				t.Errorf("%v: %d of %d bytes decode", kind, n, len(whole))
			}
		}
		for range 500 {
			data := slices.Clone(whole)
			data[r.IntN(len(data))] = byte(r.IntN(1 << r.IntN(9)))
			b.command(keystore.KeyWrite, "k", string(data))
			if problems := b.problems("k"); len(problems) > 0 {
				t.Fatalf("%v: %q after %q", kind, problems, data)
			}
		}
	}
}

func TestCopyOfAListKeepsItsPositions(t *testing.T) {
	from, to := newClockedBench(t), newClockedBench(t)
	from.script("lpush k a b c => :3\nrpop k => $1 a")
	from.copyKeyTo(to, "k")
	if head, _ := to.nativeGet("k", "\x00h"); head != "list -3 -1" {
		t.Errorf("the head is %q", head)
	}
}

// A copy either has the records of its source, or its head says that it may not.
func TestCopyWithOtherRecordsIsMarked(t *testing.T) {
	same := func(a, b nativeRecord) bool {
		return bytes.Equal(a.raw, b.raw) && bytes.Equal(a.User, b.User) && a.Expire == b.Expire
	}
	for kind := keystore.KindHash; kind <= keystore.KindStream; kind++ {
		for _, c := range []struct{ before, size int }{{0, 5}, {0, 1010}, {1100, 5}} {
			from, to := newClockedBench(t), newClockedBench(t)
			if c.before > 0 {
				from.fillKey("k", kind, c.before)
				from.do("DEL k")
			}
			from.fillKey("k", kind, c.size)
			from.copyKeyTo(to, "k")
			to.reapAll()
			to.requireWellFormed("k", "")
			head, _ := to.nativeGet("k", keystore.HeadSuffix)
			if !keystore.IsRewritten([]byte(head)) && !slices.EqualFunc(from.liveRecords(), to.liveRecords(), same) {
				t.Errorf("%v of %d elements after %d: the copy has other records and no mark", kind, c.size, c.before)
			}
			if keystore.IsRewritten(keystore.WithoutRewritten([]byte(head))) {
				t.Errorf("%v of %d elements after %d: the mark cannot be removed", kind, c.size, c.before)
			}
		}
	}
}
