package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/clustertime"
)

// stampFile holds the cluster time, in Unix microseconds, from which a directory's retention
// counts. Names and modification times cannot serve: they come from the local clock, which may have
// been wrong, and replicas are also set aside before a starting server knows the cluster time.
const stampFile = "retained_since"

// ages decides when retained directories may be deleted. It remembers the stamps that a full disk
// could not store, by path.
type ages map[string]int64

// expired reports whether a directory has been kept for long enough. Its retention starts at the
// first call with a confirmed time, and again if the cluster time has gone back before that.
func (a ages) expired(dir string, keep time.Duration, now clustertime.Time) bool {
	if !now.Confirmed {
		return false
	}
	stamp, ok := a[dir]
	if !ok {
		stamp, ok = readStamp(dir)
	}
	if !ok || stamp > now.Micros {
		stamp = now.Micros
		delete(a, dir)
		// Not synced: a lost stamp only prolongs the retention.
		if os.WriteFile(filepath.Join(dir, stampFile), []byte(strconv.FormatInt(stamp, 10)+"\n"), 0o644) != nil {
			a[dir] = stamp
		}
	}
	return now.Micros-stamp >= keep.Microseconds() && now.MayDelete(stamp, clustertime.DefaultSettle)
}

// readStamp reports false for a missing or incomplete stamp.
func readStamp(dir string) (int64, bool) {
	text, err := os.ReadFile(filepath.Join(dir, stampFile))
	digits, complete := strings.CutSuffix(string(text), "\n")
	if err != nil || !complete {
		return 0, false
	}
	stamp, err := strconv.ParseInt(digits, 10, 64)
	return stamp, err == nil
}

// removeStamp removes the stamp of an earlier retention from a directory that an operator has put
// back.
func removeStamp(dir string) error {
	if err := os.Remove(filepath.Join(dir, stampFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
