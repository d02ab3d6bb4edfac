package backup_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

var (
	theirs = backup.Place{Root: "onebox", ID: 1797631637596}
	bp     = backup.Table{Place: theirs, Name: "bp", ID: 16}
)

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// TestBytes compares the written files with the sizes and checksums of those of Apache Pegasus.
func TestBytes(t *testing.T) {
	ctx, s := context.Background(), newMemory()
	at := backup.Place{Root: "r", ID: 1700000000123}
	table := backup.Table{Place: at, Name: "temp", ID: 2}
	app := proto.AppInfo{AppType: "pegasus", AppName: "temp", AppID: 2, PartitionCount: 8, IsStateful: true, MaxReplicaCount: 3,
		CreateSecond: 1700000000, InitPartitionCount: 8, Envs: map[string]string{"default_ttl": "86400"}}
	check := func(name, sum string, size int, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		text := s.files["r/1700000000123/"+name]
		if got := md5.Sum(text); len(text) != size || hex.EncodeToString(got[:]) != sum {
			t.Errorf("%s is %q", name, text)
		}
	}
	check("temp_2/meta/app_metadata", "9720463c48e7760e85995ba740acd615", 299, backup.WriteTable(ctx, s, table, &app))
	check("temp_2/meta/app_backup_status", "44873a1cce17602a23c6d7ca27cde040", 33, backup.WriteSize(ctx, s, table, 1048576))
	if size, err := backup.ReadSize(ctx, s, table); size != 1048576 || err != nil {
		t.Errorf("the size is %d, %v", size, err)
	}
	once := &backup.Info{Start: at.ID, End: 1, Apps: map[int32]string{2: "temp"}}
	check("backup_info", "adfc85773ef551295edb7186fb055b20", 102, backup.WriteInfo(ctx, s, at, once))
	policy := &backup.Info{Start: at.ID, End: 1700000060456, Apps: map[int32]string{2: "temp"}, Policy: true}
	check("backup_info", "3560d8c64ca2169d7b28d126dca1dbec", 140, backup.WriteInfo(ctx, s, at, policy))
	p := &backup.Partition{Table: table, Index: 3, Folder: backup.FolderOf("node1", 34801), Checkpoint: backup.Checkpoint{
		Decree: 1234, Time: 1700000001000, Total: 16, Files: []backup.File{{"CURRENT", 16, "9f36605efba98dab15728fe8b5538aa0"}}}}
	check("temp_2/3/current_checkpoint", "032af9a71cb4de867cdc36d169d94708", 17, p.Finish(ctx, s))
	if got := must(backup.ReadTable(ctx, s, table))(t); got.Envs["default_ttl"] != "86400" || got.PartitionCount != 8 {
		t.Errorf("the table came back as %+v", got)
	}
}

func TestReadsApacheBackup(t *testing.T) {
	ctx, s := context.Background(), recorded(t)
	all := must(backup.List(ctx, s, "onebox"))(t)
	if len(all) != 1 || all[0].Place != theirs || len(all[0].Tables) != 1 || all[0].Tables[0] != bp {
		t.Fatalf("found %+v", all)
	}
	if i := all[0].Info; i == nil || i.End != 1797631677609 || i.Apps[16] != "bp" {
		t.Errorf("backup_info says %+v", i)
	}
	if app := must(backup.ReadTable(ctx, s, bp))(t); app.PartitionCount != 2 || app.AppName != "bp" || app.CreateSecond != 1797631614 {
		t.Errorf("app_metadata says %+v", app)
	}
	p := must(backup.Open(ctx, s, bp, 0))(t)
	if p.Decree != 25 || p.Folder != "chkpt_localhost_44802" || len(p.Files) != 6 {
		t.Errorf("partition 0 is %+v", p)
	}
	var last int64
	problems := must(backup.Verify(ctx, s, theirs, func(done, total int64) {
		last = done
		if total != 33644 {
			t.Errorf("%d bytes to read", total)
		}
	}))(t)
	if len(problems) > 0 || last != 33644 {
		t.Errorf("after %d bytes: %v", last, problems)
	}
	before := maps.Clone(s.files)
	if err := p.Finish(ctx, s); err != nil {
		t.Fatal(err)
	}
	if !maps.EqualFunc(before, s.files, bytes.Equal) {
		t.Error("metadata is written otherwise than it was read")
	}
}

// TestOldTrees finds a backup below a policy, and the right one of two primaries.
func TestOldTrees(t *testing.T) {
	ctx, s := context.Background(), newMemory()
	for name, data := range recorded(t).files {
		s.files[strings.Replace(name, "onebox/", "onebox/every_day/", 1)] = data
	}
	dir := "onebox/every_day/1797631637596/bp_16/0/"
	s.files[dir+"chkpt_10.0.0.1_34801/CURRENT"] = []byte("of a primary that died")
	all := must(backup.List(ctx, s, "onebox"))(t)
	if len(all) != 1 || all[0].Policy != "every_day" || len(all[0].Tables) != 1 {
		t.Fatalf("found %+v", all)
	}
	if problems := must(backup.Verify(ctx, s, all[0].Place, nil))(t); len(problems) > 0 {
		t.Error(problems)
	}
}

func TestVerifyNamesWhatIsWrong(t *testing.T) {
	dir := "onebox/1797631637596/"
	one := dir + "bp_16/1/chkpt_localhost_44803/"
	for name, c := range map[string]struct {
		harm      func(s *memory)
		partition int32
		want      error
		text      string
	}{
		"byte changed": {func(s *memory) { s.files[one+"000013.sst"][100]++ }, 1, objstore.ErrCorrupt, "000013.sst"},
		"cut":          {func(s *memory) { s.files[one+"000013.sst"] = s.files[one+"000013.sst"][:99] }, 1, objstore.ErrCorrupt, "99 bytes of 1854"},
		"longer":       {func(s *memory) { s.files[one+"CURRENT"] = append(s.files[one+"CURRENT"], 'x') }, 1, objstore.ErrCorrupt, "more than its 16"},
		"file missing": {func(s *memory) { delete(s.files, one+"CURRENT") }, 1, objstore.ErrNotFound, "CURRENT"},
		"not uploaded": {func(s *memory) { delete(s.files, dir+"bp_16/0/current_checkpoint") }, 0, objstore.ErrNotFound, "partition 0"},
		"leads away":   {func(s *memory) { s.files[dir+"bp_16/0/current_checkpoint"] = []byte("../1/x") }, 0, objstore.ErrCorrupt, "no folder"},
		"no JSON":      {func(s *memory) { s.files[one+"backup_metadata"] = []byte("{") }, 1, objstore.ErrCorrupt, "backup_metadata"},
		"wrong type":   {func(s *memory) { s.files[one+"backup_metadata"] = []byte(`{"files":7}`) }, 1, objstore.ErrCorrupt, "files"},
		"no info":      {func(s *memory) { delete(s.files, dir+"backup_info") }, backup.Whole, objstore.ErrNotFound, "not complete"},
		"no table":     {func(s *memory) { delete(s.files, dir+"bp_16/meta/app_metadata") }, backup.Whole, objstore.ErrNotFound, "table bp (16)"},
	} {
		t.Run(name, func(t *testing.T) {
			s := recorded(t)
			c.harm(s)
			problems := must(backup.Verify(context.Background(), s, theirs, nil))(t)
			if len(problems) != 1 || problems[0].Partition != c.partition || !errors.Is(problems[0].Err, c.want) || !strings.Contains(problems[0].String(), c.text) {
				t.Errorf("reported: %v", problems)
			}
		})
	}
	s := recorded(t)
	s.fail[one+"000013.sst"] = objstore.ErrDenied
	if problems, err := backup.Verify(context.Background(), s, theirs, nil); !errors.Is(err, objstore.ErrDenied) || len(problems) > 0 {
		t.Errorf("a backup that cannot be read is called damaged: %v, %v", problems, err)
	}
}

func TestCompare(t *testing.T) {
	const own = "what the server has"
	for name, c := range map[string]struct {
		there string
		own   string
		want  error
	}{
		"the same":      {own, own, nil},
		"empty":         {"", "", nil},
		"a byte":        {"what the server had", own, objstore.ErrCorrupt},
		"cut there":     {own[:9], own, objstore.ErrCorrupt},
		"longer there":  {own + "!", own, objstore.ErrCorrupt},
		"cut here":      {own, own[:9], io.ErrUnexpectedEOF},
		"missing there": {"", own, objstore.ErrNotFound},
	} {
		t.Run(name, func(t *testing.T) {
			s := newMemory()
			p := &backup.Partition{Table: bp, Folder: "f"}
			f := backup.File{Name: "1.sst", Size: int64(len(c.own))}
			if name == "cut here" {
				f.Size = int64(len(own))
			}
			if c.want != objstore.ErrNotFound {
				s.files[p.Path(f)] = []byte(c.there)
			}
			err := p.Compare(t.Context(), s, f, iotest.OneByteReader(strings.NewReader(c.own)))
			if !errors.Is(err, c.want) || errors.Is(err, objstore.ErrCorrupt) != (c.want == objstore.ErrCorrupt) {
				t.Errorf("%v, want %v", err, c.want)
			}
		})
	}
}

// incremental writes a backup whose one partition has SST files with the given contents.
func incremental(t *testing.T, s *memory, id int64, contents ...string) backup.Place {
	t.Helper()
	ctx, at := context.Background(), backup.Place{Root: "r", ID: id}
	table := backup.Table{Place: at, Name: "t", ID: 7}
	p := &backup.Partition{Table: table, Folder: backup.FolderOf("a", 1), Checkpoint: backup.Checkpoint{Pool: true}}
	for i, c := range append(contents, "MANIFEST-000001\n") {
		name := string(rune('1'+i)) + ".sst"
		if i == len(contents) {
			name = "CURRENT"
		}
		f := backup.File{Name: name, Size: int64(len(c)), MD5: describe("", []byte(c)).MD5}
		p.Files = append(p.Files, f)
		must(s.Write(ctx, p.Path(f), strings.NewReader(c), f.Size))(t)
	}
	app := proto.AppInfo{AppName: "t", AppID: 7, PartitionCount: 1}
	if err := errors.Join(backup.WriteTable(ctx, s, table, &app), p.Finish(ctx, s),
		backup.WriteInfo(ctx, s, at, &backup.Info{Start: id, Apps: map[int32]string{7: "t"}})); err != nil {
		t.Fatal(err)
	}
	return at
}

func TestRemoveFreesWhatNobodyNeeds(t *testing.T) {
	ctx, s := context.Background(), newMemory()
	pooled := func() int {
		return len(slices.DeleteFunc(s.names(), func(n string) bool { return !strings.HasPrefix(n, "r/pool/7/0/") }))
	}
	intact := func(at backup.Place) {
		t.Helper()
		if problems := must(backup.Verify(ctx, s, at, nil))(t); len(problems) > 0 {
			t.Errorf("backup %d: %v", at.ID, problems)
		}
	}
	first := incremental(t, s, 1, "old", "shared")
	second := incremental(t, s, 2, "shared", "young")
	third := incremental(t, s, 3, "young", "youngest")
	p := must(backup.Older(ctx, s, backup.Table{Place: third, Name: "t", ID: 7}, 0))(t)
	if p == nil || p.Place != second || p.Files[0].MD5 != describe("", []byte("shared")).MD5 {
		t.Errorf("the newest older backup is %+v", p)
	}
	if p = must(backup.Older(ctx, s, backup.Table{Place: first, Name: "t", ID: 7}, 0))(t); p != nil {
		t.Errorf("before the first backup there was %+v", p)
	}
	if pooled() != 4 {
		t.Fatalf("the pool has %d files", pooled())
	}
	if err := backup.Remove(ctx, s, first); err != nil || pooled() != 3 {
		t.Errorf("the pool has %d files: %v", pooled(), err)
	}
	intact(second)
	// The file list of another backup is unreadable: no pool file is freed, but the backup is
	// removed.
	meta := "r/3/t_7/0/chkpt_a_1/backup_metadata"
	whole := s.files[meta]
	s.files[meta] = []byte("{")
	if err := backup.Remove(ctx, s, second); !errors.Is(err, objstore.ErrCorrupt) || pooled() != 3 {
		t.Errorf("the pool has %d files: %v", pooled(), err)
	}
	if _, err := backup.Find(ctx, s, second); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("it is still there: %v", err)
	}
	s.files[meta] = whole
	intact(third)
	s.fail[meta] = errors.New("connection lost")
	fourth := incremental(t, s, 4, "youngest")
	if err := backup.Remove(ctx, s, fourth); err == nil || pooled() != 3 {
		t.Errorf("the pool has %d files: %v", pooled(), err)
	}
	delete(s.fail, meta)
	if err := backup.Remove(ctx, s, fourth); err != nil || pooled() != 2 {
		t.Errorf("the pool has %d files: %v", pooled(), err)
	}
	intact(third)
	if err := errors.Join(backup.Remove(ctx, s, third), backup.Remove(ctx, s, third)); err != nil || len(s.files) > 0 {
		t.Errorf("left: %v, %v", s.names(), err)
	}
}
