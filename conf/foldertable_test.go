package conf_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var folderRow = regexp.MustCompile("(?m)^\\| \\[?`([^`]+)`")

func subfolders(t *testing.T, dir string) (folders []string) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(root(t), dir))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() && e.Name() != "testdata" {
			folders = append(folders, e.Name())
		}
	}
	return folders
}

// A README's first table lists its own folder, and a section "## `PATH`" lists that subfolder.
func TestReadmesListEveryFolder(t *testing.T) {
	tables := map[string][]string{}
	for _, dir := range []string{"netcore", "netcore/health", "shard"} {
		text, err := os.ReadFile(filepath.Join(root(t), dir, "README.md"))
		if err != nil {
			t.Fatal(err)
		}
		for i, section := range strings.Split(string(text), "\n## `") {
			listed := dir
			below, _, _ := strings.Cut(section, "`")
			if i > 0 {
				listed += "/" + below
			}
			tables[listed] = nil
			for _, match := range folderRow.FindAllStringSubmatch(section, -1) {
				tables[listed] = append(tables[listed], match[1])
			}
		}
	}
	for _, subject := range subfolders(t, "shard/internal") {
		if tables["shard/internal/"+subject] == nil {
			t.Errorf("shard/README.md has no table for internal/%s", subject)
		}
	}
	for dir, rows := range tables {
		if folders := subfolders(t, dir); !slices.Equal(rows, folders) {
			t.Errorf("the README lists\n%v\nbut the folders of %s are\n%v", rows, dir, folders)
		}
	}
}
