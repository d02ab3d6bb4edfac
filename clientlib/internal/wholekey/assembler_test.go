package wholekey

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// partition makes the records that a server would store.
type partition struct {
	t      *testing.T
	layout keystore.Layout
	store  *mem.Store
	decree proto.Decree
}

func newPartition(t *testing.T, layout string) *partition {
	return &partition{t: t, layout: keystore.LayoutNamed(layout), store: mem.New(mem.Options{})}
}

func (p *partition) transact(name string, f func(*keystore.Tx)) {
	now := time.Now()
	tx := keystore.Tx{Stored: keystore.Stored{Store: p.store, Tier: engine.TierAll}, Env: &rrdb.Env{
		NowEpoch: uint32(now.Unix() - engine.EpochOffset), TimestampUS: now.UnixMicro(), PartitionVersion: -1,
		DataVersion: engine.DataV1, RedisSlots: p.layout.BySlot, RedisSingle: p.layout.Single,
	}}
	tx.Begin(p.layout.HashKey([]byte(name)))
	f(&tx)
	must(p.t, tx.Err)
	var b engine.BatchBuilder
	tx.Flush(&b)
	p.decree++
	must(p.t, p.store.Apply(p.decree, b.Bytes()))
}

// write stores the first pieces of a key.
func (p *partition) write(key keystore.Piece, pieces int) {
	all := slices.Collect(slices.Chunk(key.Items, keystore.PieceItems))
	key.ID = rand.Uint64()
	for i, items := range all[:min(pieces, len(all))] {
		key.Items, key.Number, key.First, key.Last = items, int64(i), i == 0, i == len(all)-1
		p.transact(string(key.Key), func(tx *keystore.Tx) { must(p.t, tx.Write(&key)) })
	}
}

const whole = 1 << 30

func (p *partition) records() (all []*clientlib.Record) {
	it, err := p.store.NewIterator(engine.IterOptions{Tier: engine.TierAll})
	must(p.t, err)
	defer it.Close()
	var rows engine.Rows
	_, _, err = it.Next(&rows, engine.SliceLimit{MaxRows: whole})
	must(p.t, err)
	for c := rows.Cursor(); c.Next(); {
		hash, sort, _ := engine.SplitKey(c.Key)
		v, _ := engine.ParseValue(engine.DataV1, c.Value)
		r := &clientlib.Record{HashKey: hash, SortKey: sort, Value: v.User}
		if v.Expire != 0 {
			r.Expires = time.Unix(int64(v.Expire)+engine.EpochOffset, 0)
		}
		all = append(all, r)
	}
	return all
}

const farAway = 4_000_000_000_000

func sample(name string, kind keystore.Kind, size int, expires int64) keystore.Piece {
	p := keystore.Piece{Key: []byte(name), Kind: kind, Expires: expires, Extended: size > 1000 || kind == keystore.KindStream}
	for i := range size {
		text := fmt.Appendf(nil, "%06d%s", i, strings.Repeat("x", 100))
		if i == 0 {
			text = []byte("\x00first")
		}
		item := keystore.Item{Value: text}
		switch kind {
		case keystore.KindHash:
			item.Name = text
			if size > 1000 && i%3 == 0 {
				item.Expires = farAway - int64(i*7919%5000)*999
			}
		case keystore.KindSorted:
			item.Score = float64(-i)
		case keystore.KindStream:
			item = keystore.Item{Stream: keystore.EntryPart{ID: keystore.StreamID{MS: uint64(i + 1)}, Fields: [][]byte{text, text}}}
		}
		p.Items = append(p.Items, item)
	}
	if kind == keystore.KindStream {
		p.Items = append(p.Items, keystore.Item{Stream: keystore.CountersPart{Last: keystore.StreamID{MS: uint64(size)}, Added: int64(size)}})
	}
	return p
}

func describe(p keystore.Piece) string {
	p.Key, p.First, p.Last, p.Number = nil, false, false, 0
	return string(p.AppendTo(nil))
}

// collector notes all that an Assembler passes on.
type collector struct {
	Assembler
	keys   map[string]string
	events []string
}

func newCollector(native bool) *collector {
	c := &collector{keys: map[string]string{}}
	note := func(what string, r *clientlib.Record) error {
		c.events = append(c.events, fmt.Sprintf("%s %s:%s", what, r.HashKey, r.SortKey))
		return nil
	}
	c.Script = func(r *clientlib.Record) error { return note("script", &clientlib.Record{HashKey: r.Value}) }
	c.Stray = func(r *clientlib.Record, _ string) error { return note("stray", r) }
	if native {
		c.Native = func(r *clientlib.Record) error { return note("native", r) }
	}
	c.Key = func(k *Key) error {
		var pieces []*keystore.Piece
		err := k.Pieces(func(p *keystore.Piece) error {
			pieces = append(pieces, p)
			return nil
		})
		for _, p := range pieces[1:] {
			pieces[0].Items = append(pieces[0].Items, p.Items...)
		}
		c.events = append(c.events, fmt.Sprintf("%v %s of %d", k.Kind, k.Name, len(pieces[0].Items)))
		c.keys[string(k.Name)] = describe(*pieces[0])
		return err
	}
	return c
}

func (c *collector) feed(t *testing.T, records []*clientlib.Record) *collector {
	t.Helper()
	for _, r := range records {
		must(t, c.Add(r))
	}
	must(t, c.Flush())
	return c
}

func TestKeysOfEveryLayoutAreAssembled(t *testing.T) {
	for _, layout := range []string{"", proto.LayoutSlots, proto.LayoutSingle} {
		p, want := newPartition(t, layout), map[string]string{}
		add := func(key keystore.Piece) {
			p.write(key, whole)
			want[string(key.Key)] = describe(key)
		}
		for kind := keystore.KindHash; kind <= keystore.KindStream; kind++ {
			p.write(sample(kind.String(), keystore.KindSet, 1500, 0), whole) // becomes a dead generation
			add(sample(kind.String(), kind, 1100, farAway+1))
			add(sample(fmt.Sprint("{", kind, "}small"), kind, 3, farAway+2))
			add(sample(fmt.Sprint("{", kind, "}string"), keystore.KindString, 1, 0))
		}
		if layout == "" {
			add(sample("spilled", keystore.KindHash, 8000, 0))
		}
		shrunk := sample("shrunk", keystore.KindSet, 2, farAway)
		shrunk.Extended = true
		add(shrunk)
		add(sample("db", keystore.KindSet, 2, 0))
		add(sample("", keystore.KindString, 1, farAway+3))
		p.write(sample("db", keystore.KindList, 2500, 0), 1)
		p.write(sample("only staged", keystore.KindHash, 2500, 0), 1)
		p.write(sample("deleted", keystore.KindHash, 1500, 0), whole)
		p.transact("deleted", func(tx *keystore.Tx) { tx.Open([]byte("deleted")).Clear() })
		p.transact(keystore.ScriptsKey, func(tx *keystore.Tx) { tx.PutScript(bytes.Repeat([]byte("a"), 40), []byte("return 1"), 0) })

		c := newCollector(true).feed(t, p.records())
		if !maps.Equal(c.keys, want) || len(c.events) != len(want)+1 || !slices.Contains(c.events, "script return 1:") {
			t.Errorf("layout %q: got %.2000q, want the script and the keys %q", layout, c.events, slices.Sorted(maps.Keys(want)))
		}
	}
}

func TestExpiredKeyIsDropped(t *testing.T) {
	p := newPartition(t, "")
	p.write(sample("s", keystore.KindSet, 3, farAway), whole)
	records := p.records()
	for _, r := range records {
		r.Expires = time.Now().Add(-time.Hour)
	}
	if c := newCollector(false).feed(t, records); len(c.events) > 0 || c.Dropped != int64(len(records)) {
		t.Errorf("got %q, and %d of %d records were dropped", c.events, c.Dropped, len(records))
	}
}

// parse makes records from pairs such as "hash:sort".
func parse(pairs ...string) (all []*clientlib.Record) {
	for _, pair := range pairs {
		hash, sort, _ := strings.Cut(pair, ":")
		all = append(all, &clientlib.Record{HashKey: []byte(hash), SortKey: []byte(sort), Value: []byte("v")})
	}
	return all
}

var nativeRecords = []string{
	":x", "a:", "b:f", "b:g", "c:", "c:f", "d:\x00\x00\x01", "d:\x00d", "d:\x00e", "d:\x00g", "d:\x00h", "d:\x00s", "d:\x00{\x00\x01z", "d:f",
}

func TestNativeRecordsPassUnchanged(t *testing.T) {
	var want []string
	for _, r := range nativeRecords {
		want = append(want, "native "+r)
	}
	got := newCollector(true).feed(t, parse(nativeRecords...)).events
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNativeRecordsBecomeKeysOrStrays(t *testing.T) {
	want := []string{"hash b of 2", "hash d of 1", "stray :x", "stray c:f", "string a of 1", "string c of 1"}
	for _, r := range nativeRecords {
		if strings.HasPrefix(r, "d:\x00") {
			want = append(want, "stray "+r)
		}
	}
	got := newCollector(false).feed(t, parse(nativeRecords...)).events
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnorderedRecordsAreAnError(t *testing.T) {
	c, records := newCollector(true), parse("a:2", "a:1")
	if err := cmp.Or(c.Add(records[0]), c.Add(records[1])); !errors.Is(err, ErrOrder) {
		t.Errorf("got %v", err)
	}
}

func TestRewindPassesEverythingOnce(t *testing.T) {
	p := newPartition(t, "")
	for _, name := range []string{"tag", "{tag}1", "{tag}2", "{c}1", "{only}1"} {
		p.write(sample(name, keystore.KindSorted, 2, farAway+1), whole)
	}
	p.write(sample("exact", keystore.KindString, 1, farAway+1), whole)
	var s Sorter
	for _, r := range append(p.records(), parse(nativeRecords...)...) {
		must(t, s.Add(r))
	}
	var records []*clientlib.Record
	must(t, s.Each(func(r *clientlib.Record) error {
		records = append(records, r)
		return nil
	}))
	for _, native := range []bool{false, true} {
		want := newCollector(native).feed(t, records)
		slices.Sort(want.events)
		for first := range records {
			for second := range records {
				c := newCollector(native)
				for _, end := range []int{first, second} {
					for _, r := range records[:end] {
						must(t, c.Add(r))
					}
					c.rewind()
				}
				c.feed(t, records)
				slices.Sort(c.events)
				if !slices.Equal(c.events, want.events) || !maps.Equal(c.keys, want.keys) {
					t.Fatalf("rewound after %d and %d records: got\n%q, want\n%q", first, second, c.events, want.events)
				}
			}
		}
	}
}

func TestSorterMergesRunsAndKeepsTheLastDuplicate(t *testing.T) {
	const count = 300
	var s Sorter
	defer s.Close()
	value := make([]byte, 2*runBytes/count) // each round fills two runs
	for round := range byte(2) {
		for _, i := range rand.Perm(count) {
			value[0] = round
			must(t, s.Add(&clientlib.Record{HashKey: fmt.Append(nil, i/3), SortKey: []byte{byte(i % 3)}, Value: value}))
		}
	}
	next := 0
	must(t, s.Each(func(r *clientlib.Record) error {
		if string(r.HashKey) != fmt.Sprint(next/3) || int(r.SortKey[0]) != next%3 || r.Value[0] != 1 {
			t.Fatalf("record %d is %q : %q of round %d", next, r.HashKey, r.SortKey, r.Value[0])
		}
		next++
		return nil
	}))
	if next != count || s.Duplicates != count {
		t.Errorf("%d records and %d duplicates", next, s.Duplicates)
	}
}

func TestScanReadsAKeyAgainAfterItsSnapshotIsLost(t *testing.T) {
	cluster := clienttest.New(t, 1, 1, 1)
	client, err := clientlib.Dial(clientlib.Options{Metas: cluster.Metas(), Timeout: time.Minute})
	must(t, err)
	defer func() { _ = client.Close() }()
	table, err := client.OpenTable(t.Context(), cluster.Table)
	must(t, err)
	store := func(key keystore.Piece) {
		p := newPartition(t, "")
		p.write(key, whole)
		for _, r := range p.records() {
			must(t, table.Set(t.Context(), r.HashKey, r.SortKey, r.Value))
		}
	}
	store(sample("a", keystore.KindSet, 3, 0))
	key := sample("h", keystore.KindHash, 100, 0)
	store(key)

	o := clientlib.NewScanOptions()
	o.BatchSize = 10
	scan, err := NewScan(t.Context(), table, o)
	must(t, err)
	seen := 0
	scan.Accept = func(*clientlib.Record) bool {
		if seen++; seen == 30 {
			for i := range key.Items {
				key.Items[i].Value = []byte("new")
			}
			store(key)
			cluster.LoseScanners()
		}
		return true
	}
	c := newCollector(true)
	must(t, scan.Partition(t.Context(), 0, &c.Assembler))
	if want := []string{"set a of 3", "hash h of 100"}; !slices.Equal(c.events, want) || c.keys["h"] != describe(key) {
		t.Errorf("got %q, with the hash %q", c.events, c.keys["h"])
	}
}
