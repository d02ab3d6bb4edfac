package rocks

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"pegasus/engine"
)

// RocksDB writes the options of a store to a new file in its directory at each open and after each
// change. It writes to a temporary name first, and never removes a temporary file that a crash or a
// full disk has left.
const (
	optionsPrefix = "OPTIONS-"
	tempSuffix    = ".dbtmp"
)

// maxLevels is the largest number of levels of a store. It opens with any number that is not below
// its own.
const maxLevels = 10

// optionsFiles returns the names of the complete options files of a store, newest first.
func optionsFiles(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	numbers := map[string]uint64{}
	var names []string
	for _, e := range entries {
		text, ok := strings.CutPrefix(e.Name(), optionsPrefix)
		if n, err := strconv.ParseUint(text, 10, 64); ok && err == nil {
			numbers[e.Name()] = n
			names = append(names, e.Name())
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(numbers[b], numbers[a]) })
	return names, nil
}

// levelsOf returns the number of levels that a store was last opened with. It returns maxLevels if
// that cannot be read, and ofNew for a store that was never opened.
func levelsOf(dir string, ofNew int) int {
	names, err := optionsFiles(dir)
	if _, opened := os.Stat(filepath.Join(dir, "IDENTITY")); err == nil && len(names) == 0 && opened != nil {
		return ofNew
	}
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			continue
		}
		_, family, _ := strings.Cut(string(text), `[CFOptions "`+DataFamily+`"]`)
		_, value, _ := strings.Cut(family, "num_levels=")
		value, _, _ = strings.Cut(value, "\n")
		if n, err := strconv.Atoi(strings.TrimSpace(value)); err == nil && n >= 1 {
			return n
		}
	}
	return maxLevels
}

// tooFewLevels is in RocksDB's refusal of a store that has files beyond its last level.
const tooFewLevels = "more levels than options.num_levels"

// levelsToTry returns the numbers of levels to open a store with, in order, given the result of
// levelsOf and the table's setting. Data sinks to the last level, so a store whose number nobody
// has chosen gets defaultLevels, unless its files are deeper already.
func levelsToTry(recorded, chosen int) []int {
	if chosen == 0 && (recorded == libraryLevels || recorded == maxLevels) {
		return []int{defaultLevels, recorded}
	}
	return []int{recorded}
}

// removeTempOptions removes incomplete options files. The store is open, so no other process is
// writing one.
func removeTempOptions(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name := e.Name(); strings.HasPrefix(name, optionsPrefix) && strings.HasSuffix(name, tempSuffix) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	return nil
}
