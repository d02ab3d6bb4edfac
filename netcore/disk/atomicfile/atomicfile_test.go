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

func TestWriteFileSyncsContentBeforeRenameAndDirectoryAfter(t *testing.T) {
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
				if filepath.Clean(f.Name()) == filepath.Dir(name) {
					syncs = append(syncs, "directory "+content())
					return c.dir
				}
				syncs = append(syncs, "file "+content())
				return c.file
			}
			if err := WriteFile(name, []byte("new")); !errors.Is(err, c.err) {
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
