package rocks_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// TestOptionsFiles opens a ten-level store whose last level is in use, with missing or damaged
// options files.
func TestOptionsFiles(t *testing.T) {
	healthy := filepath.Join(t.TempDir(), "store")
	s := mustOpen(t, healthy, rocks.Options{Levels: 10})
	if err := s.Apply(1, slotBatch(1)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Compact(engine.CompactOptions{Level: 9}), s.Close()); err != nil {
		t.Fatal(err)
	}
	names, err := filepath.Glob(filepath.Join(healthy, "OPTIONS-*"))
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	options, err := os.ReadFile(names[len(names)-1])
	if err != nil {
		t.Fatal(err)
	}
	fewer := strings.ReplaceAll(string(options), "num_levels=10", "num_levels=3")
	for name, c := range map[string]struct {
		file, text string
		alone      bool
	}{
		"crash while they were written": {file: "OPTIONS-999999.dbtmp", text: "# This is a RocksDB option file.\n"},
		"damaged":                       {file: "OPTIONS-999999", text: "\x00\x00\x00"},
		"of no number":                  {file: "OPTIONS-999999.copy", text: fewer},
		"older, with fewer digits":      {file: "OPTIONS-000001", text: fewer},
		"newer, with more digits":       {file: "OPTIONS-1000000", text: string(options)},
		"nothing but half of them":      {file: "OPTIONS-999999.dbtmp", text: "# This is a", alone: true},
		"nothing that could be read":    {file: "OPTIONS-999999", text: "", alone: true},
		"none, as after a full disk":    {file: "unrelated", alone: true},
	} {
		dir := filepath.Join(t.TempDir(), "store")
		copyDir(t, healthy, dir)
		if c.alone {
			for _, name := range names {
				if err := os.Remove(filepath.Join(dir, filepath.Base(name))); err != nil {
					t.Fatal(err)
				}
			}
		}
		if c.file == "OPTIONS-1000000" { // what comes before it by name is not the newest
			if err := os.WriteFile(filepath.Join(dir, "OPTIONS-999999"), []byte(fewer), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, c.file), []byte(c.text), 0o644); err != nil {
			t.Fatal(err)
		}
		s, err := rocks.Open(dir, rocks.Options{Shared: shared})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if s.Levels() != 10 {
			t.Errorf("%s: %d levels", name, s.Levels())
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if left, _ := filepath.Glob(filepath.Join(dir, "*.dbtmp")); len(left) > 0 {
			t.Errorf("%s: left are %q", name, left)
		}
	}
}
