package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

func TestSoundPrefixEndsAtTheFirstFlaw(t *testing.T) {
	history := make([]consensus.Mutation, 6) // by decree
	for d := proto.Decree(1); d < 6; d++ {
		history[d] = consensus.Mutation{Ballot: 2, Decree: d, Checksum: history[d-1].Checksum.Next(2, d, 0, nil)}
	}
	with := func(change func(*consensus.Mutation)) []consensus.Mutation {
		list := slices.Clone(history[2:])
		change(&list[2])
		return list
	}
	for name, c := range map[string]struct {
		saved, logged []consensus.Mutation
		want          int
	}{
		"nothing":         {},
		"overlap":         {history[1:4], history[3:], 4},
		"gap between":     {history[2:3], history[4:], 1},
		"gap at start":    {nil, history[3:], 0},
		"older ballot":    {nil, with(func(m *consensus.Mutation) { m.Ballot = 1 }), 2},
		"another history": {nil, with(func(m *consensus.Mutation) { m.Checksum.Sum++ }), 2},
	} {
		if got := soundPrefix(1, history[1].Checksum, c.saved, c.logged); len(got) != c.want {
			t.Errorf("%s: %d mutations, want %d", name, len(got), c.want)
		}
	}
}

func TestResumeDecreeIsFarBeyondTheLoss(t *testing.T) {
	for _, d := range []proto.LogDamage{{}, {Kept: 5, Last: 9}, {Kept: 1, Last: decreeGap - 1}, {Kept: 3 * decreeGap}} {
		if got := resumeDecree(&d); got <= max(d.Kept, d.Last)+decreeGap {
			t.Errorf("%+v resumes at %d", d, got)
		}
	}
}

var victim, neighbour = proto.GPID{App: 1}, proto.GPID{App: 2}

// sharedLog returns a crashed server whose log has decrees 1 to 100 of two tables, in three
// segments that start with decrees 1, 41 and 81.
func sharedLog(t *testing.T) *server {
	s := newServer(t)
	n := s.start(1)
	for _, g := range []proto.GPID{victim, neighbour} {
		if err := s.create(g).Store.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for d := proto.Decree(1); d <= 100; d++ {
		if d == 41 || d == 81 {
			s.stop(n)
			n = s.start(1)
		}
		for _, g := range []proto.GPID{victim, neighbour} {
			rec := record(g, d, d-1)
			if err := errors.Join(n.Logs[0].Append(&rec), n.Logs[0].Drain(nil)); err != nil {
				t.Fatal(err)
			}
		}
	}
	s.stop(n)
	return s
}

// find returns the file and the place of one of the victim's records.
func (s *server) find(d proto.Decree) (name string, at mutlog.Entry) {
	dir := s.settings(1).LogDirs[0]
	err := mutlog.Dump(disk.OS(), dir, func(e *mutlog.Entry) error {
		if e.Record.GPID == victim && e.Record.Decree == d {
			at = *e
		}
		return nil
	})
	if err != nil || at.Segment == 0 {
		s.t.Fatalf("no decree %d: %v", d, err)
	}
	return filepath.Join(dir, fmt.Sprintf("%016x.log", at.Segment)), at
}

func (s *server) overwrite(name string, from, to int64) {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt(bytes.Repeat([]byte{'X'}, int(to-from)), from)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		s.t.Fatal(err)
	}
}

func (s *server) damagePayload(d proto.Decree) {
	name, at := s.find(d)
	s.overwrite(name, at.Offset+90, at.Offset+94)
}

// offered returns the victim's damage, and checks its extent.
func offered(t *testing.T, n *Node, kept, last proto.Decree) *Damage {
	t.Helper()
	r := n.Replicas[victim]
	if d := r.Damage; d == nil || r.Err == nil || d.Kept != kept || d.Last != last || d.KeptTime != int64(kept) || d.LastTime != int64(last) {
		t.Fatalf("error %v, damage %+v; want decrees up to %d of %d", r.Err, d, kept, last)
	}
	return r.Damage
}

// lastResortSteps are the steps that a server takes, in order.
func (s *server) lastResortSteps(n *Node, d *Damage) []func() error {
	return []func() error{
		d.Save,
		func() error { return n.forgetDurably(victim) },
		func() error { // the first part of Cut
			r, err := openAt(victim, d.dir, s.options())
			if err != nil {
				return err
			}
			return errors.Join(d.advanceStore(r, 9), r.Store.Close())
		},
		func() error { return RemoveSalvage(d.dir) },
	}
}

func (s *server) cut(n *Node, d *Damage) {
	s.t.Helper()
	if err := errors.Join(d.Save(), n.forgetDurably(victim)); err != nil {
		s.t.Fatal(err)
	}
	r, err := d.Cut(9, s.options())
	if err == nil {
		err = r.Store.Close()
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// revived restarts the server and checks the store, the lineage and the copy.
func (s *server) revived(shards int, d *Damage, firstInCopy proto.Decree) {
	s.t.Helper()
	n := s.start(shards)
	defer s.stop(n)
	r := n.Replicas[victim]
	if r.Err != nil || r.State().Committed != resumeDecree(&d.LogDamage) || r.State().Timestamp < d.LastTime {
		s.t.Fatalf("after the last resort: %+v", r)
	}
	it, err := r.Store.NewIterator(engine.IterOptions{Tier: engine.TierAll})
	if err != nil {
		s.t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	if _, _, err := it.Next(&rows, engine.SliceLimit{MaxBytes: 1 << 20}); err != nil || rows.Len() != int(d.Kept) {
		s.t.Errorf("%d records, want %d: %v", rows.Len(), d.Kept, err)
	}
	if _, forked := r.Record.Lineage.Resumed.Fork(3, d.Kept+1); !forked {
		s.t.Errorf("a replica with the lost writes would not be quarantined: %+v", r.Record.Lineage)
	}
	next := firstInCopy
	err = mutlog.Dump(disk.OS(), d.Copy, func(e *mutlog.Entry) error {
		if e.Kind == mutlog.EntryMutation && e.Record.GPID != victim {
			return fmt.Errorf("it has a record of %v", e.Record.GPID)
		}
		if e.Kind == mutlog.EntryMutation && bytes.Equal(e.Record.Payload, record(victim, next, 0).Payload) {
			next++
		}
		return nil
	})
	if err != nil || next != 101 {
		s.t.Errorf("the copy lacks decree %d: %v", next, err)
	}
}

func TestLastResortKeepsTheSoundRecordsAndACopyOfTheRest(t *testing.T) {
	for name, c := range map[string]struct {
		damage       func(*server)
		kept, copied proto.Decree
		shards       int
		contained    bool // the neighbour loses nothing
	}{
		"payload":           {func(s *server) { s.damagePayload(90) }, 89, 91, 1, true},
		"first record":      {func(s *server) { s.damagePayload(1) }, 0, 2, 1, true},
		"other shard count": {func(s *server) { s.damagePayload(50) }, 49, 51, 3, true},
		"header": {func(s *server) {
			name, at := s.find(50)
			s.overwrite(name, at.Offset, at.Offset+16)
		}, 49, 51, 1, true},
		"start of a segment": {func(s *server) {
			name, at := s.find(43)
			s.overwrite(name, 0, at.End)
		}, 40, 44, 1, false},
		"missing segment": {func(s *server) {
			name, _ := s.find(50)
			if err := os.Remove(name); err != nil {
				s.t.Fatal(err)
			}
		}, 40, 81, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sharedLog(t)
			c.damage(s)
			n := s.start(c.shards)
			offered(t, n, c.kept, 100)
			other := n.Replicas[neighbour]
			if c.contained {
				want(t, other, 99, 100)
			} else if other.Damage == nil {
				t.Errorf("the neighbour has no last resort: %v", other.Err)
			}
			s.stop(n)
			n = s.start(c.shards) // a restart changes nothing
			d := offered(t, n, c.kept, 100)
			s.cut(n, d)
			s.stop(n)
			s.revived(c.shards, d, c.copied)
		})
	}
}

func TestLastResortSurvivesACrashAfterEveryStep(t *testing.T) {
	for done := 1; done <= 4; done++ {
		t.Run(fmt.Sprint(done), func(t *testing.T) {
			t.Parallel()
			s := sharedLog(t)
			s.damagePayload(90)
			n := s.start(1)
			d := offered(t, n, 89, 100)
			steps := s.lastResortSteps(n, d)
			for _, step := range steps[:done] {
				if err := step(); err != nil {
					t.Fatal(err)
				}
			}
			s.stop(n)
			if done < len(steps) {
				n = s.start(1)
				again := offered(t, n, 89, 100)
				if again.LogDamage != d.LogDamage {
					t.Errorf("the offer changed from %+v to %+v", d.LogDamage, again.LogDamage)
				}
				s.cut(n, again)
				s.stop(n)
			}
			s.revived(1, d, 91)
		})
	}
}

func TestDamagedSalvageFileHasALastResort(t *testing.T) {
	s := newServer(t)
	r := s.create(victim)
	var records []mutlog.Record
	for d := proto.Decree(1); d <= 100; d++ {
		records = append(records, record(victim, d, d-1))
	}
	if err := errors.Join(r.Store.Close(), mutlog.SaveRecords(disk.OS(), r.Dir.Salvage(), victim, records)); err != nil {
		t.Fatal(err)
	}
	saved, err := os.ReadFile(r.Dir.Salvage())
	if err != nil {
		t.Fatal(err)
	}
	at := int64(bytes.Index(saved, records[59].Payload))
	s.overwrite(r.Dir.Salvage(), at, at+4)
	n := s.start(1)
	d := offered(t, n, 59, 100)
	if !strings.Contains(d.Cause, datadir.SalvageFile) {
		t.Errorf("cause %q", d.Cause)
	}
	s.cut(n, d)
	s.stop(n)
	s.revived(1, d, 61)
}

func TestCopyOutlivesItsReplicaOnlyAfterARevival(t *testing.T) {
	s := sharedLog(t)
	s.damagePayload(90)
	n := s.start(1)
	defer s.stop(n)
	d := offered(t, n, 89, 100)
	if path, err := d.KeepCopy(d.Ballot + 2); path != "" || err != nil {
		t.Errorf("after an ordinary repair: %q, %v", path, err)
	}
	if path, err := d.KeepCopy(d.Ballot + proto.BallotGap); path != d.Copy || err != nil {
		t.Errorf("after a revival: %q, %v", path, err)
	}
}

// suspectLog returns a crashed server whose log has lost every trace of two replicas, and their
// directories.
func suspectLog(t *testing.T) (s *server, dirs []datadir.Replica) {
	s = newServer(t)
	n := s.start(1)
	for _, g := range []proto.GPID{victim, neighbour, {App: 3}} {
		r := s.create(g)
		if err := r.Store.Close(); err != nil {
			t.Fatal(err)
		}
		dirs = append(dirs, r.Dir)
		s.log(n.Logs[0], g, 5, 5)
	}
	s.stop(n)
	name, from := s.find(1)
	var to int64
	err := mutlog.Dump(disk.OS(), filepath.Dir(name), func(e *mutlog.Entry) error {
		if e.Record.GPID == neighbour {
			to = e.End
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	s.overwrite(name, from.Offset, to)
	return s, dirs[:2]
}

// block makes the creation of a file or directory fail, until the result is called.
func block(t *testing.T, name string) (unblock func()) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(name, "obstacle"), 0o755); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.RemoveAll(name); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSuspicionOutlivesAFailedStart(t *testing.T) {
	for name, obstruct := range map[string]func(*testing.T, datadir.Replica) (undo func()){
		"no copy":         func(t *testing.T, dir datadir.Replica) func() { return dangle(t, dir.LogCopy()) },
		"no salvage file": func(t *testing.T, dir datadir.Replica) func() { return block(t, dir.Salvage()+".tmp") },
		"no store": func(t *testing.T, dir datadir.Replica) func() {
			current := filepath.Join(dir.Store(), "CURRENT")
			if err := os.Rename(current, current+".away"); err != nil {
				t.Fatal(err)
			}
			return func() {
				if err := os.Rename(current+".away", current); err != nil {
					t.Fatal(err)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, dirs := suspectLog(t)
			undo := obstruct(t, dirs[0])
			n := s.start(1)
			s.log(n.Logs[0], proto.GPID{App: 4}, 1, 0) // puts a table behind the damage
			s.stop(n)
			undo()
			if r, err := ReopenWithLog(victim, dirs[0], s.options(), nil); err == nil {
				t.Error("the replica opens late, without its lost writes", r.Store.Close())
			}
			s.wantSuspects()
		})
	}
}

func TestServerDoesNotStartWithAnUnmarkedSuspect(t *testing.T) {
	s, dirs := suspectLog(t)
	unblock := block(t, filepath.Join(dirs[0].Path, datadir.RecordFile+".tmp"))
	if n, err := Start(s.settings(1)); err == nil {
		s.stop(n)
		t.Fatal("the server has started")
	}
	unblock()
	s.wantSuspects()
}

func TestSuspicionReachesAReplicaOnAMissingDisk(t *testing.T) {
	s, dirs := suspectLog(t)
	second := t.TempDir()
	reps, away := filepath.Join(second, datadir.ReplicasDir), t.TempDir()
	err := errors.Join(os.Rename(dirs[0].Path, filepath.Join(away, filepath.Base(dirs[0].Path))), os.WriteFile(reps, nil, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	disks := []datadir.Spec{{Path: s.dir}, {Path: second}}
	s.set = datadir.NewSet(disks)
	if n, err := Start(s.settings(1)); err == nil {
		s.log(n.Logs[0], proto.GPID{App: 4}, 1, 0) // puts a table behind the damage
		s.stop(n)
	} else if !strings.Contains(err.Error(), second) {
		t.Errorf("the refusal does not name the disk: %v", err)
	}
	if err := errors.Join(os.Remove(reps), os.Rename(away, reps)); err != nil {
		t.Fatal(err)
	}
	s.set = datadir.NewSet(disks)
	s.wantSuspects()
}

// dangle makes the renaming of a directory to name fail, until the result is called.
func dangle(t *testing.T, name string) (undo func()) {
	t.Helper()
	if err := os.Symlink("nowhere", name); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
}

// wantSuspects checks that both replicas of suspectLog fail, and that the last resort ends that.
func (s *server) wantSuspects() {
	s.t.Helper()
	n := s.start(1)
	for _, g := range []proto.GPID{victim, neighbour} {
		if r := n.Replicas[g]; r.Err == nil || r.Damage == nil {
			s.stop(n)
			s.t.Fatalf("%v has error %v and damage %v", g, r.Err, r.Damage)
		}
	}
	s.cut(n, n.Replicas[victim].Damage)
	s.log(n.Logs[0], proto.GPID{App: 5}, 1, 0) // the log reports the loss until it is written to
	s.stop(n)
	n = s.start(1)
	defer s.stop(n)
	if err := n.Replicas[victim].Err; err != nil {
		s.t.Errorf("after the last resort: %v", err)
	}
}

func TestLastResortContinuesAfterALostEnd(t *testing.T) {
	for kept, damage := range map[proto.Decree]func(name string, at mutlog.Entry) error{
		89: func(name string, at mutlog.Entry) error { return os.Truncate(name, at.Offset) },
		80: func(name string, _ mutlog.Entry) error { return os.Remove(name) },
	} {
		s := sharedLog(t)
		if err := damage(s.find(90)); err != nil {
			t.Fatal(err)
		}
		s.stop(s.start(1)) // a start must not use up the evidence
		n := s.start(1)
		d := offered(t, n, kept, kept)
		s.cut(n, d)
		s.stop(n)
		n = s.start(1)
		if r := n.Replicas[victim]; r.Err != nil || r.State().Committed != resumeDecree(&d.LogDamage) {
			t.Errorf("after the last resort: %+v", r)
		}
		if n.Replicas[neighbour].Damage == nil {
			t.Error("the neighbour is trusted again")
		}
		s.stop(n)
	}
}
