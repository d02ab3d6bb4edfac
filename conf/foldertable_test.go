package conf_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

func TestNetcoreReadmesListEveryFolder(t *testing.T) {
	row := regexp.MustCompile("(?m)^\\| \\[?`([^`]+)`")
	for _, dir := range []string{"netcore", "netcore/health"} {
		text, err := os.ReadFile(filepath.Join(root(t), dir, "README.md"))
		if err != nil {
			t.Fatal(err)
		}
		entries, err := os.ReadDir(filepath.Join(root(t), dir))
		if err != nil {
			t.Fatal(err)
		}
		var rows, folders []string
		for _, match := range row.FindAllSubmatch(text, -1) {
			rows = append(rows, string(match[1]))
		}
		for _, e := range entries {
			if e.IsDir() {
				folders = append(folders, e.Name())
			}
		}
		if !slices.Equal(rows, folders) {
			t.Errorf("%s/README.md lists\n%v\nbut the folders are\n%v", dir, rows, folders)
		}
	}
}
