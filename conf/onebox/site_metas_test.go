package onebox

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// An edit of one file does not change the meta group that Write finds, and the error names that
// file and no other.
func TestSiteNamesTheEditedFile(t *testing.T) {
	t.Parallel()
	group := []string{"a", "b", "c"}
	for name, edit := range map[string]func(string) string{
		"emptied":      func(string) string { return "# mine" },
		"invalid":      func(text string) string { return text + "[" },
		"other metas":  func(text string) string { return strings.ReplaceAll(text, `"b:`, `"x:`) },
		"line endings": func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") },
	} {
		for _, file := range []string{"a/replica.toml", "c/replica.toml", "a/meta.toml"} {
			t.Run(name+"/"+file, func(t *testing.T) {
				t.Parallel()
				dir := t.TempDir()
				s := Site{Name: "mine", Data: "/data", Hosts: group, Metas: len(group)}
				must(t, s.Write(dir))
				path := filepath.Join(dir, file)
				text, err := os.ReadFile(path)
				must(t, err)
				must(t, os.WriteFile(path, []byte(edit(string(text))), 0o644))

				s.Hosts = append(slices.Clone(group), "d")
				found, err := s.MetaGroup(dir)
				if err != nil || !slices.Equal(found.Hosts, group) || found.Changed() {
					t.Errorf("the meta group is %+v, %v; want %v", found, err, group)
				}
				if err := s.Write(dir); err == nil || !strings.Contains(err.Error(), path) {
					t.Errorf("got %v, want an error that names %s", err, path)
				}
				if _, err := os.Stat(filepath.Join(dir, "d")); !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("a refused Write has created the new host's directory: %v", err)
				}
			})
		}
	}
}
