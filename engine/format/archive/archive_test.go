package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// memory is a store of files in memory.
type memory struct {
	mu    sync.Mutex
	files map[string][]byte
}

func (m *memory) Write(_ context.Context, name string, from io.ReadSeeker, size int64) (objstore.Info, error) {
	data, err := io.ReadAll(from)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[name] = data
	return objstore.Info{Size: size}, err
}

func (m *memory) Read(ctx context.Context, name string) (io.ReadCloser, objstore.Info, error) {
	info, err := m.Stat(ctx, name)
	m.mu.Lock()
	defer m.mu.Unlock()
	return io.NopCloser(bytes.NewReader(m.files[name])), info, err
}

func (m *memory) Stat(_ context.Context, name string) (objstore.Info, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.files[name]
	if !ok {
		return objstore.Info{}, objstore.ErrNotFound
	}
	return objstore.Info{Name: path.Base(name), Size: int64(len(data))}, nil
}

func (m *memory) List(_ context.Context, folder string) ([]objstore.Info, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := map[string]objstore.Info{}
	for name, data := range m.files {
		if rest, ok := strings.CutPrefix(name, folder+"/"); ok {
			first, _, deeper := strings.Cut(rest, "/")
			found[first] = objstore.Info{Name: first, Folder: deeper, Size: int64(len(data))}
		}
	}
	if len(found) == 0 {
		return nil, objstore.ErrNotFound
	}
	return slices.SortedFunc(maps.Values(found), func(a, b objstore.Info) int { return strings.Compare(a.Name, b.Name) }), nil
}

func (m *memory) Remove(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.files, func(f string, _ []byte) bool { return f == name || strings.HasPrefix(f, name+"/") })
	return nil
}

var (
	ctx  = context.Background()
	part = Partition{"r", proto.GPID{App: 2, Part: 1}}
	noon = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
)

// at is when the mutation of a decree was written: one a minute.
func at(d proto.Decree) time.Time { return noon.Add(time.Duration(d) * time.Minute) }

func mutation(d proto.Decree) *Mutation {
	return &Mutation{Ballot: 3, Decree: d, Timestamp: at(d).UnixMicro(), Batch: bytes.Repeat([]byte{byte(d)}, int(d))}
}

// put archives decrees first to last. With last below first it writes an empty segment.
func put(t *testing.T, s objstore.Store, c Chain, first, last proto.Decree, until time.Time) Span {
	t.Helper()
	var b Builder
	b.Begin(first, at(first-1).UnixMicro())
	for d := first; d <= last; d++ {
		b.Add(mutation(d))
	}
	span, err := b.Write(ctx, s, part, c, until.UnixMicro())
	if err != nil {
		t.Fatal(err)
	}
	return span
}

// replay returns the decrees that are applied.
func replay(t *testing.T, s objstore.Store, base proto.Decree, until time.Time) (string, error) {
	t.Helper()
	got, next := "none", base+1
	err := Replay(ctx, s, part, Base{base, at(base).Add(time.Second)}, until, func(m *Mutation) error {
		want := mutation(next)
		if m.Decree != next || m.Ballot != want.Ballot || m.Timestamp != want.Timestamp || !bytes.Equal(m.Batch, want.Batch) {
			t.Fatalf("mutation %+v, want %+v", m, want)
		}
		got = fmt.Sprintf("%d..%d", base+1, next)
		next++
		return nil
	})
	return got, err
}

func chain(first proto.Decree) Chain { return Chain{at(first).UnixMicro(), first} }

func TestReplay(t *testing.T) {
	s, c, second := &memory{files: map[string][]byte{}}, chain(1), chain(240)
	put(t, s, c, 1, 50, at(50))
	put(t, s, c, 51, 100, at(100))
	put(t, s, c, 61, 90, at(90)) // of a primary that was deposed
	put(t, s, c, 91, 120, at(120))
	put(t, s, c, 121, 120, at(200)) // a quiet time
	put(t, s, second, 240, 300, at(300))
	sec := time.Second
	for _, c := range []struct {
		base  proto.Decree
		until time.Time
		want  string
		err   error
	}{
		{0, at(30), "1..29", nil},
		{0, at(30).Add(time.Microsecond), "1..30", nil},
		{20, at(120).Add(sec), "21..120", nil},
		{50, at(110).Add(sec), "51..110", nil},
		{99, at(100).Add(sec), "100..100", nil},
		{120, at(199), "none", nil},
		{60, at(200), "61..120", nil},
		{60, at(201), "none", ErrInterrupted},
		{60, at(250), "none", ErrInterrupted},
		{130, at(250), "none", ErrInterrupted},
		{239, at(250), "240..249", nil},
		{250, at(251), "none", nil},
		{250, at(299).Add(sec), "251..299", nil},
		{250, at(301), "none", ErrNotYet},
		{250, time.Time{}, "251..300", nil},
		{60, at(40), "none", ErrLate},
		{50, at(50), "none", ErrLate},
	} {
		got, err := replay(t, s, c.base, c.until)
		if got != c.want || !errors.Is(err, c.err) {
			t.Errorf("from %d until %v: %s, %v, want %s, %v", c.base, c.until.Sub(noon), got, err, c.want, c.err)
		}
	}
}

func TestLastBeforeIsTheLastRestorableTime(t *testing.T) {
	s := &memory{files: map[string][]byte{}}
	put(t, s, chain(1), 1, 100, at(120))
	put(t, s, chain(240), 240, 300, at(300))
	for base, until := range map[proto.Decree]time.Time{60: at(250), 250: at(400)} { // after a gap, and after the end
		_, err := replay(t, s, base, until)
		last := time.UnixMicro(LastBefore(err))
		_, atLast := replay(t, s, base, last)
		_, after := replay(t, s, base, last.Add(time.Microsecond))
		if atLast != nil || after == nil {
			t.Errorf("from %d: at %v: %v; after it: %v", base, last, atLast, after)
		}
	}
}

// Where a stale replica was made primary by force, decrees come again with other content. A backup
// from before belongs to the history that has ended, whatever its decree.
func TestTwoHistories(t *testing.T) {
	s := &memory{files: map[string][]byte{}}
	put(t, s, chain(1), 1, 100, at(100))
	put(t, s, Chain{at(200).UnixMicro(), 81}, 81, 150, at(210))
	old := Base{90, at(91)}
	count := 0
	apply := func(*Mutation) error { count++; return nil }
	if err := Replay(ctx, s, part, old, at(96), apply); err != nil || count != 5 {
		t.Errorf("%d mutations of the first history, %v", count, err)
	}
	if err := Replay(ctx, s, part, old, at(205), apply); !errors.Is(err, ErrInterrupted) {
		t.Errorf("from one history to the other: %v", err)
	}
	count = 0
	if err := Replay(ctx, s, part, Base{90, at(201)}, time.Time{}, apply); err != nil || count != 60 {
		t.Errorf("%d mutations of the second history, %v", count, err)
	}
}

// A missing, truncated or corrupt segment is reported, and nothing after it is applied.
func TestDamage(t *testing.T) {
	s := &memory{files: map[string][]byte{}}
	put(t, s, chain(1), 1, 50, at(50))
	span := put(t, s, chain(1), 51, 52, at(52))
	put(t, s, chain(1), 53, 60, at(60))
	file := part.file(chain(1), span)
	whole := s.files[file]
	check := func(what, want string) {
		t.Helper()
		if got, err := replay(t, s, 40, time.Time{}); got != want || !errors.Is(err, objstore.ErrCorrupt) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%s: %s, %v", what, got, err)
		}
	}
	for n := range whole {
		s.files[file] = whole[:n]
		check(fmt.Sprintf("cut to %d bytes", n), "41..50")
		if n >= 8 && n < 12 {
			continue // the version, which has an error of its own
		}
		s.files[file] = slices.Clone(whole)
		s.files[file][n] ^= 4
		check(fmt.Sprintf("byte %d is damaged", n), "41..50")
	}
	s.files[file] = s.files[part.file(chain(1), Span{53, 60, at(60).UnixMicro(), at(60).UnixMicro(), 0})]
	check("another segment", "41..50")
	delete(s.files, file)
	check("a missing segment", "none")
	s.files[file] = whole
	if got, err := replay(t, s, 40, time.Time{}); got != "41..60" || err != nil {
		t.Errorf("the whole archive: %s, %v", got, err)
	}
}

func TestLargeSegment(t *testing.T) {
	var b Builder
	b.Begin(7, 0)
	var want [][]byte
	for i := range 50 {
		batch := bytes.Repeat([]byte(fmt.Sprint(i)), 30000*(i%3))
		want = append(want, batch)
		b.Add(&Mutation{Timestamp: int64(i), Batch: batch})
	}
	s := &memory{files: map[string][]byte{}}
	span, err := b.Write(ctx, s, part, chain(7), 0)
	if err != nil || span.First != 7 || span.Last != 56 || span.Time != 49 || b.Len() > 200_000 {
		t.Fatalf("%+v of %d bytes, %v", span, b.Len(), err)
	}
	i := 0
	err = decode(s.files[part.file(chain(7), span)], part.GPID, span, func(m *Mutation) error {
		if m.Timestamp != int64(i) || !bytes.Equal(m.Batch, want[i]) {
			t.Fatalf("mutation %d: %d bytes of %d", i, len(m.Batch), m.Timestamp)
		}
		i++
		return nil
	})
	if err != nil || i != 50 {
		t.Errorf("%d mutations, %v", i, err)
	}
}

func TestNewestAndPrune(t *testing.T) {
	s := &memory{files: map[string][]byte{}}
	if c, _, err := part.Newest(ctx, s); err != nil || !c.IsZero() {
		t.Fatalf("of nothing: %+v, %v", c, err)
	}
	first, second := chain(1), chain(1000)
	for d := proto.Decree(1); d < 600; d += 60 {
		put(t, s, first, d, d+59, at(d+59))
	}
	put(t, s, second, 1000, 1060, at(1060))
	put(t, s, second, 1061, 1060, at(1200))
	c, span, err := part.Newest(ctx, s)
	if err != nil || c != second || span != (Span{1061, 1060, at(1060).UnixMicro(), at(1200).UnixMicro(), 0}) {
		t.Errorf("newest %+v, %+v, %v", c, span, err)
	}
	prune := func(oldest proto.Decree) int {
		if err := Prune(ctx, s, "r", part.GPID.App, at(oldest)); err != nil {
			t.Fatal(err)
		}
		return len(s.files)
	}
	if n := prune(0); n != 12 {
		t.Errorf("%d files, want all", n)
	}
	prune(300)
	if got, err := replay(t, s, 300, at(500)); got != "301..499" || err != nil {
		t.Errorf("from a backup that is kept: %s, %v", got, err)
	}
	if _, err := replay(t, s, 100, at(500)); err == nil {
		t.Error("a backup that is gone could be continued")
	}
	if n := prune(100000); n != 1 {
		t.Errorf("%d files, want the one that says how far the archive goes", n)
	}
	if err := part.RemoveSegment(ctx, s, second, span); err != nil || len(s.files) != 0 {
		t.Errorf("%d files, %v", len(s.files), err)
	}
}

// TestFindBase: the newest backup that helps is found, and if none does the error says why.
func TestFindBase(t *testing.T) {
	s := &memory{files: map[string][]byte{}}
	app := proto.AppInfo{AppName: "temp", AppID: 2, PartitionCount: 2}
	for _, d := range []proto.Decree{10, 100, 200} {
		table := backup.Table{Place: backup.Place{Root: "r", ID: at(d).UnixMilli()}, Name: "temp", ID: 2}
		err := backup.WriteTable(ctx, s, table, &app)
		for i := range int32(2) {
			p := backup.Partition{Table: table, Index: i, Folder: backup.FolderOf("n", 1), Checkpoint: backup.Checkpoint{
				Decree: d + 5, Time: at(d + 5).UnixMilli(), Total: 1, Files: []backup.File{{Name: "CURRENT", Size: 1, MD5: strings.Repeat("0", 32)}}}}
			err = errors.Join(err, p.Finish(ctx, s))
		}
		if d != 200 { // that one is not complete
			err = errors.Join(err, backup.WriteInfo(ctx, s, table.Place, &backup.Info{Start: table.Place.ID, Apps: map[int32]string{2: "temp"}}))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	defer func(p Partition) { part = p }(part)
	for i := range int32(2) {
		part.GPID.Part = i
		put(t, s, chain(1), 1, 300, at(300))
	}
	for _, c := range []struct {
		until time.Time
		want  proto.Decree
		err   error
	}{
		{at(290), 100, nil}, {at(106), 100, nil}, {at(105), 10, nil}, {at(16), 10, nil}, {at(5), 0, objstore.ErrNotFound}, {at(301), 0, ErrNotYet},
	} {
		got, _, err := FindBase(ctx, s, "r", 2, c.until, at(400), func(backup.Table) error { return nil })
		if !errors.Is(err, c.err) || err == nil && got.Place.ID != at(c.want).UnixMilli() {
			t.Errorf("until %v: %v, %v", c.until.Sub(noon), got, err)
		}
	}
}
