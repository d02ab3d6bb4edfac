package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
)

// faultyFS is Local with a sync of files that the test provides.
type faultyFS struct {
	Local
	sync func() error
}

type faultyFile struct {
	*os.File
	sync func() error
}

func (f faultyFile) Sync() error { return f.sync() }

func (s faultyFS) Create(name string) (faultyFile, error) {
	f, err := s.Local.Create(name)
	return faultyFile{f, s.sync}, err
}

func TestReplaceSyncsContentBeforeRenameAndDirectoryAfter(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot sync a directory")
	}
	t.Cleanup(func() { fsync = (*os.File).Sync })
	for _, c := range []struct {
		name      string
		file, dir error // results of the syncs
		err       error
		syncs     []string // the object of each sync, and the content under the final name then
		content   string
	}{
		{"success", nil, nil, nil, []string{"file old", "directory new"}, "new"},
		{"file fails", syscall.EIO, nil, syscall.EIO, []string{"file old"}, "old"},
		{"directory fails", nil, syscall.EIO, syscall.EIO, []string{"file old", "directory new"}, "new"},
		{"directory unsupported", nil, syscall.EINVAL, nil, []string{"file old", "directory new"}, "new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), "token")
			if err := os.WriteFile(name, []byte("old"), 0o600); err != nil {
				t.Fatal(err)
			}
			content := func() string {
				text, err := os.ReadFile(name)
				if err != nil {
					t.Fatal(err)
				}
				return string(text)
			}
			var syncs []string
			fsync = func(f *os.File) error {
				if f.Name() != filepath.Dir(name) {
					t.Errorf("%s is synced", f.Name())
				}
				syncs = append(syncs, "directory "+content())
				return c.dir
			}
			fsys := faultyFS{Local{Perm: 0o600}, func() error {
				syncs = append(syncs, "file "+content())
				return c.file
			}}
			err := Replace(fsys, name, name+".tmp", func(f faultyFile) error {
				_, err := f.WriteString("new")
				return err
			})
			if !errors.Is(err, c.err) {
				t.Errorf("error %v, want %v", err, c.err)
			}
			if !slices.Equal(syncs, c.syncs) || content() != c.content {
				t.Errorf("syncs %q and content %q, want %q and %q", syncs, content(), c.syncs, c.content)
			}
			if list, err := os.ReadDir(filepath.Dir(name)); err != nil || len(list) != 1 {
				t.Errorf("the directory has %v: %v", list, err)
			}
		})
	}
}

func TestWriteFileRemovesLeftoverAndSetsPermissions(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.WriteFile("token", nil, 0o644), os.WriteFile(".token.next", []byte("leftover"), 0o644),
		WriteFile("token", []byte("new"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile("token"); err != nil || string(text) != "new" {
		t.Errorf("content %q: %v", text, err)
	}
	if info, err := os.Stat("token"); err != nil || runtime.GOOS != "windows" && info.Mode() != 0o600 {
		t.Errorf("%v: %v", info, err)
	}
	if list, err := os.ReadDir("."); err != nil || len(list) != 1 {
		t.Errorf("the directory has %v: %v", list, err)
	}
}

func TestFailedRenameLeavesNoTemporaryFile(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("taken/child", 0o755); err != nil {
		t.Fatal(err)
	}
	if WriteFile("taken", nil, 0o600) == nil {
		t.Error("a directory was replaced")
	}
	if list, err := os.ReadDir("."); err != nil || len(list) != 1 {
		t.Errorf("the directory has %v: %v", list, err)
	}
}
