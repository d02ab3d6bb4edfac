package receiptstore

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/encryption"
	"pegasus/engine/mem"
	"pegasus/engine/receipt"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

const (
	minute = 60_000_000
	now    = 100 * minute
)

var part = proto.GPID{App: 1, Part: 2}

func newKeeper() *Keeper { return &Keeper{Table: &receipt.Table{Budget: new(receipt.Budget)}} }

// idOf returns the ID of the write at a decree, which is as far ahead of its mutation as allowed.
func idOf(branch uint64, d proto.Decree) *proto.WriteID {
	return &proto.WriteID{Client: branch<<32 | uint64(d), Seq: 1, Issued: int64(d)*minute + receipt.MaxLead.Microseconds()}
}

// mutation returns a mutation in a branch of history. Decrees are one minute apart.
func mutation(branch uint64, d proto.Decree) consensus.Mutation {
	var b engine.BatchBuilder
	b.AttachReceipts(newKeeper().Table.Propose(nil, "u", idOf(branch, d), []byte("reply"), receipt.MaxReply))
	return consensus.Mutation{
		Decree: d, Timestamp: int64(d) * minute, Batch: b.Bytes(), Checksum: proto.HistoryChecksum{Ballot: 1, Sum: branch<<32 | uint64(d)},
	}
}

func history(branch uint64) []consensus.Mutation {
	return []consensus.Mutation{mutation(branch, 1), mutation(branch, 2), mutation(branch, 3), mutation(branch, 4)}
}

func snapshotOf(log []consensus.Mutation) *Snapshot {
	k := newKeeper()
	k.Commit(log)
	return take(k)
}

// take returns a snapshot that can be both saved and opened.
func take(k *Keeper) (s *Snapshot) {
	k.Snapshot(func(step func()) { step() }, func(taken *Snapshot) { s = taken })
	s.encoded = s.copied.Append(nil)
	return s
}

// verdicts returns the verdicts on the writes of a branch.
func verdicts(k *Keeper, branch uint64) (all []receipt.Verdict) {
	for d := proto.Decree(1); d <= 4; d++ {
		v, _ := k.Table.Check("u", idOf(branch, d), now)
		all = append(all, v)
	}
	return all
}

func TestOnlyWritesThatAreNotInTheStoreMayBeExecuted(t *testing.T) {
	const run, known, expired = receipt.Execute, receipt.Repeated, receipt.Expired
	log, lost := history(1), history(2)
	second := Position{2, log[1].Checksum}
	for name, tc := range map[string]struct {
		sources Sources
		later   []consensus.Mutation
		want    []receipt.Verdict
	}{
		"empty store":               {Sources{Log: log, Applied: 2}, nil, []receipt.Verdict{known, known, run, run}},
		"no snapshot and no log":    {Sources{Stored: second}, nil, []receipt.Verdict{expired, expired, expired, expired}},
		"only the log":              {Sources{Stored: second, Log: log[2:], Applied: 1}, nil, []receipt.Verdict{expired, expired, known, run}},
		"exact snapshot":            {Sources{Stored: second, Snapshot: snapshotOf(log[:2])}, log[2:3], []receipt.Verdict{known, known, known, run}},
		"snapshot ahead":            {Sources{Stored: second, Snapshot: snapshotOf(log[:3])}, log[2:], []receipt.Verdict{known, known, known, known}},
		"snapshot behind":           {Sources{Stored: second, Snapshot: snapshotOf(log[:1]), Log: log[2:]}, nil, []receipt.Verdict{expired, expired, expired, run}},
		"another history":           {Sources{Stored: second, Snapshot: snapshotOf(lost[:2]), Log: log[2:]}, nil, []receipt.Verdict{expired, expired, expired, run}},
		"ahead, on another history": {Sources{Stored: second, Snapshot: snapshotOf(lost)}, log[2:], []receipt.Verdict{expired, expired, expired, known}},
		"skipped decrees":           {Sources{}, log[2:3], []receipt.Verdict{expired, expired, known, run}},
	} {
		k := newKeeper()
		k.Commit(lost) // of the store that is being replaced
		k.Open(&tc.sources)
		k.Commit(tc.later)
		k.Date(now)
		if got := verdicts(k, 1); !slices.Equal(got, tc.want) {
			t.Errorf("%s: verdicts %v, want %v", name, got, tc.want)
		}
		if slices.Contains(verdicts(k, 2), known) {
			t.Errorf("%s: a lost write has a receipt", name)
		}
	}
}

func TestHorizonComesFromTheLaterKnownTimeOfOpening(t *testing.T) {
	k := newKeeper()
	k.Open(&Sources{Stored: Position{Decree: 2}})
	if !k.Undated() {
		t.Error("a table without sources needs no date")
	}
	k.Date(2 * minute)
	k.Date(now) // at a later change of primary
	want := []receipt.Verdict{receipt.Expired, receipt.Expired, receipt.Execute, receipt.Execute}
	if got := verdicts(k, 1); !slices.Equal(got, want) {
		t.Errorf("verdicts %v, want %v", got, want)
	}
}

func TestPrimaryDiscardsATableThatIsAheadOfIt(t *testing.T) {
	log := history(1)
	k := newKeeper()
	k.Open(&Sources{Stored: Position{2, log[1].Checksum}, Snapshot: snapshotOf(history(2))})
	k.Lead(2, 2, 2*minute)
	k.Commit(log[2:3])
	want := []receipt.Verdict{receipt.Expired, receipt.Expired, receipt.Repeated, receipt.Execute}
	if got := verdicts(k, 1); !slices.Equal(got, want) || slices.Contains(verdicts(k, 2), receipt.Repeated) {
		t.Errorf("verdicts %v, want %v; for the lost writes %v", got, want, verdicts(k, 2))
	}
}

func TestOnlyAnIntactFileIsRead(t *testing.T) {
	dir, saved := t.TempDir(), snapshotOf(history(1))
	name := fileIn(dir)
	snapshotOf(nil).Save(disk.OS(), dir, part, zap.NewNop())
	saved.Save(disk.OS(), dir, part, zap.NewNop())
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	got, err := read(disk.OS(), dir, part)
	if err != nil || got.Position != saved.Position || !slices.Equal(got.encoded[headerLen:], saved.encoded[headerLen:]) {
		t.Fatalf("%+v, %v", got, err)
	}
	refused := func(b []byte, g proto.GPID) bool {
		if err := os.WriteFile(name, b, 0o644); err != nil {
			t.Fatal(err)
		}
		_, err := read(disk.OS(), dir, g)
		return errors.Is(err, errDamaged)
	}
	if !refused(content, proto.GPID{App: 2, Part: 2}) {
		t.Error("another table accepts the file")
	}
	for i := range content {
		changed := slices.Clone(content)
		changed[i] ^= 1
		if !refused(changed, part) || !refused(content[:i], part) {
			t.Fatalf("a file that is changed or cut at byte %d is accepted", i)
		}
	}
}

func TestOutdatedAndUnencryptedFilesAreRemoved(t *testing.T) {
	store := mem.New(mem.Options{})
	if err := store.Apply(2); err != nil {
		t.Fatal(err)
	}
	plain, encrypted := disk.OS(), encryption.Files(disk.OS(), &encryption.Key{1}, true)
	for name, tc := range map[string]struct {
		mutations      int
		writer, reader disk.FS
		stays          bool
	}{
		"usable":               {3, plain, plain, true},
		"usable and encrypted": {3, encrypted, encrypted, true},
		"outdated":             {1, plain, plain, false},
		"before encryption":    {3, plain, encrypted, false},
	} {
		dir := t.TempDir()
		snapshotOf(history(1)[:tc.mutations]).Save(tc.writer, dir, part, zap.NewNop())
		s := Gather(tc.reader, dir, part, store)
		if _, err := os.Stat(fileIn(dir)); s.Snapshot == nil || errors.Is(err, fs.ErrNotExist) == tc.stays {
			t.Errorf("%s: %+v, %v", name, s, err)
		}
	}
}

// BenchmarkFullTable measures how long a table at its default limit holds the loop.
func BenchmarkFullTable(b *testing.B) {
	k := newKeeper()
	for d := proto.Decree(1); k.Table.Budget.Stats().Evictions == 0; d++ {
		k.Commit([]consensus.Mutation{mutation(1, d)})
	}
	sources := Sources{Snapshot: take(k)}
	b.Run("snapshot", func(b *testing.B) {
		for b.Loop() {
			take(k)
		}
	})
	b.Run("open", func(b *testing.B) {
		for b.Loop() {
			k.Open(&sources)
		}
	})
}
