package rocks

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReadaheadLimitIsThatOfTheDisk(t *testing.T) {
	sys := t.TempDir()
	disk, devices := filepath.Join(sys, "sda"), filepath.Join(sys, "block")
	err := errors.Join(
		os.MkdirAll(disk+"/queue", 0o755), os.Mkdir(disk+"/sda1", 0o755), os.Mkdir(devices, 0o755),
		os.WriteFile(disk+"/queue/max_sectors_kb", []byte("1280\n"), 0o644),
		os.Symlink("../sda", devices+"/8:0"), os.Symlink("../sda/sda1", devices+"/8:1"))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ device, want uint64 }{
		"a disk":          {unix.Mkdev(8, 0), 1280 << 10},
		"a partition":     {unix.Mkdev(8, 1), 1280 << 10},
		"no block device": {unix.Mkdev(0, 42), math.MaxUint64},
	} {
		if got := readaheadLimit(devices, c.device); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
