package disk

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestScratchRemovesOnlyWhatIsAbandoned(t *testing.T) {
	parent := t.TempDir()
	killed, foreign := filepath.Join(parent, "job-killed"), filepath.Join(parent, "job-of-somebody")
	if err := errors.Join(os.Mkdir(killed, 0o700), os.Mkdir(foreign, 0o700), os.WriteFile(filepath.Join(killed, scratchLock), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	there := func(want ...string) {
		t.Helper()
		slices.Sort(want)
		if got, err := filepath.Glob(filepath.Join(parent, "*")); err != nil || !slices.Equal(got, want) {
			t.Errorf("there are %q, %v; want %q", got, err, want)
		}
	}
	first, removeFirst, err := Scratch(parent, "job-")
	second, removeSecond, err2 := Scratch(parent, "job-")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	there(first, second, foreign)
	if err := errors.Join(removeFirst(), removeSecond()); err != nil {
		t.Fatal(err)
	}
	there(foreign)
}
