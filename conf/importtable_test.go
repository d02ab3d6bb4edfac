package conf_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pegasus/conf/reference"
)

// TestImportTable lists the rules of arrows that cross a top-level folder. Packages with the same
// rule as their folder, or a stricter one, get no row.
func TestImportTable(t *testing.T) {
	table := "\n| package | may import from other top-level folders |\n|---|---|\n"
	for _, folder := range slices.Sorted(maps.Keys(arrows)) {
		top, _, _ := strings.Cut(folder, "/")
		var targets []string
		for _, target := range arrows[folder] {
			if !within(target, top) && (folder == top || !permitted(arrows[top], target)) {
				targets = append(targets, "`"+target+"`")
			}
		}
		switch {
		case folder == top && targets == nil:
			table += fmt.Sprintf("| **`%s`** | nothing |\n", folder)
		case folder == top:
			table += fmt.Sprintf("| **`%s`** | %s |\n", folder, strings.Join(targets, ", "))
		case targets != nil:
			table += fmt.Sprintf("| `%s` | also %s |\n", folder, strings.Join(targets, ", "))
		}
	}
	reference.CheckGenerated(t, "conf/docs/internals/imports.md", table)
}
