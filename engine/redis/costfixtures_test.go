package redis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// fixture is a kind of key on which costs are counted.
type fixture struct {
	key, variant string
	kind         keystore.Kind
	// build holds templates, whose width is the number of elements. H is a third of that, and
	// "bytes" a string as long as all elements.
	build      []string
	thresholds []int
}

const (
	anyKey     = "@any"
	wholeTable = "@k"

	// The sizes of elements. Padded ones reach LargeBytes before LargeCount.
	shortElement, paddedElement = 8, 1200
	// margin is the distance of a size from its threshold, which no sample crosses.
	margin = 32
)

var (
	stringThresholds = []int{keystore.ChunkAbove / shortElement, keystore.LargeCount}
	hashThresholds   = []int{keystore.TrustedCount, keystore.LargeCount, keystore.SampledCount}
	sortedThresholds = []int{keystore.RankLeaf, keystore.LargeCount, keystore.RankedCount, keystore.SampledCount}
)

var fixtures = []fixture{
	{"@num", "", keystore.KindString, []string{"set @num 1"}, nil},
	{"@str", "", keystore.KindString, []string{"set @str bytes"}, stringThresholds},
	{"@str", "changed in place", keystore.KindString, []string{"append @str bytes"}, stringThresholds},
	{"@hll", "", keystore.KindString, []string{"pfadd @hll [e#]"}, []int{hllMaxSparse / 2, hllMaxSparse}},
	{"@h", "", keystore.KindHash, []string{"hset @h [e# vV]"}, hashThresholds},
	{"@h", "with field expiries", keystore.KindHash, []string{"hsetex @h ex 9000 fields N [e# vV]"}, hashThresholds[:2]},
	{"@s", "", keystore.KindSet, []string{"sadd @s [e#V]"}, []int{keystore.LargeCount, keystore.SampledCount}},
	{"@z", "", keystore.KindSorted, []string{"zadd @z [# e#V]"}, sortedThresholds},
	{"@lex", "", keystore.KindSorted, []string{"zadd @lex [0 e#]"}, []int{keystore.RankedCount}},
	{"@geo", "", keystore.KindSorted, []string{"geoadd @geo [13.#1 38.#1 e#]"}, []int{keystore.RankedCount}},
	{"@l", "", keystore.KindList, []string{"rpush @l [e#V]"}, []int{keystore.LargeCount}},
	{"@x", "", keystore.KindStream, []string{
		"[xadd @x # f vV;]", "xgroup create @x g 0", "xreadgroup group g ann count H streams @x >",
		"xreadgroup group g bob count H streams @x >", "xreadgroup group g ann streams @x >",
	}, []int{keystore.NodeEntries, keystore.LargeCount}},
	{wholeTable, "", keystore.KindNone, []string{"mset [@k# v]"}, []int{keystore.LargeCount}},
}

// shape is the size of a fixture.
type shape struct {
	n                int
	padded, expiring bool
}

func (s shape) elementSize() int {
	if s.padded {
		return paddedElement
	}
	return shortElement
}

// shapes returns a small size and those on both sides of each threshold. The thresholds below the
// small size bound costs that any command may have. Padded elements take time, so they are limited
// to both sides of LargeBytes.
func (f fixture) shapes() (all []shape) {
	add := func(n int, padded bool) {
		if s := (shape{n: n, padded: padded}); !slices.Contains(all, s) {
			all = append(all, s, shape{n, padded, true})
		}
	}
	add(keystore.NodeEntries-margin, false)
	for _, n := range f.thresholds {
		add(n-margin, false)
		add(n+margin, false)
	}
	if strings.Contains(f.build[0], "V") || f.key == "@str" {
		for _, n := range []int{keystore.LargeBytes/paddedElement - 2*margin, keystore.LargeCount - margin} {
			add(n, true)
		}
	}
	return all
}

// place replaces the letters of a template that depend on the fixture and the repetition.
func (s shape) place(template string, repetition int) string {
	padding := strings.Repeat("x", s.elementSize()-shortElement)
	return strings.NewReplacer(
		"V", padding, "%", strings.TrimPrefix(strconv.Itoa(repetition), "0"),
		"H", strconv.Itoa(s.n/3), "M", strconv.Itoa(s.n/2+repetition), "L", strconv.Itoa(s.n),
	).Replace(template)
}

// fill creates the key of a fixture and the small keys, and completes their background work.
func (b *bench) fill(f fixture, s shape) {
	templates := slices.Clone(f.build)
	if s.expiring {
		templates = append(templates, "expire "+f.key+" 10000")
	}
	for _, template := range append(templates, "sadd @s2 e1V e2V other", "zadd @z2 1 e1V 2 other", "rpush @l2 a b c d e f g h") {
		template = s.place(template, 0)
		if before, ok := strings.CutSuffix(template, "bytes"); ok {
			template = before + strings.Repeat("x", s.n*s.elementSize())
		}
		b.mustRun(b.sampleRequest(template, s.n))
	}
	b.reapAll()
}

func (f fixture) describe(s shape) string {
	return fmt.Sprintf("%s of %d × %d bytes (expiry: %v)", strings.TrimSpace(f.key+" "+f.variant), s.n, s.elementSize(), s.expiring)
}

// traffic is an amount of reads or writes.
type traffic struct{ records, bytes int }

func (t traffic) plus(o traffic) traffic { return traffic{t.records + o.records, t.bytes + o.bytes} }
func (t traffic) max(o traffic) traffic {
	return traffic{max(t.records, o.records), max(t.bytes, o.bytes)}
}
func (t traffic) times(n int) traffic    { return traffic{n * t.records, n * t.bytes} }
func (t traffic) exceeds(o traffic) bool { return t.records > o.records || t.bytes > o.bytes }
func (t traffic) String() string         { return fmt.Sprintf("%d records and %d bytes", t.records, t.bytes) }

// countingStore counts reads. A lookup and a seek count as a record even if they find none.
type countingStore struct {
	engine.Reader
	read    traffic
	lookups int
}

func (c *countingStore) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	c.Reader.MultiGet(b, tier)
	c.lookups += b.Len()
	for i := range b.Len() {
		c.read.records++
		if b.Outcome(i) == engine.Found {
			c.read.bytes += len(b.Key(i)) + len(b.Value(i))
		}
	}
}

func (c *countingStore) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	it, err := c.Reader.NewIterator(o)
	c.read.records++
	return countingIterator{it, c}, err
}

type countingIterator struct {
	engine.Iterator
	store *countingStore
}

func (it countingIterator) Next(rows *engine.Rows, l engine.SliceLimit) (bool, engine.Outcome, error) {
	more, outcome, err := it.Iterator.Next(rows, l)
	it.store.read = it.store.read.plus(traffic{rows.Len(), rows.Bytes()})
	return more, outcome, err
}
