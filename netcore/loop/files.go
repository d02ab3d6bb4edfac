package loop

import (
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// FileLimitHelp explains how to raise the open file limit.
const FileLimitHelp = "Raise the open file limit with LimitNOFILE= in the systemd unit, --ulimit nofile= for a container, or ulimit -n"

// descriptors tracks the file descriptors of this process. Failing to open a file is worse than
// refusing a client, so some descriptors are withheld from connections.
var descriptors fileTable

type fileTable struct {
	limit atomic.Int64
	used  atomic.Int64 // the last count, adjusted for connections opened and closed since

	counting sync.Mutex
	next     time.Time // of the next count
}

const (
	countInterval = 100 * time.Millisecond
	// countShare limits the time spent counting to 1/countShare. Counting many descriptors is slow
	// before Linux 6.2.
	countShare = 100
)

// left returns how many descriptors this process may still open, and how many of them are reserved
// for stores and logs. It may block for a while.
func (f *fileTable) left() (left, kept int64) {
	if f.counting.TryLock() {
		if now := time.Now(); now.After(f.next) {
			limit, err := FileLimit()
			if err != nil {
				limit = math.MaxInt32 // accept reports the real limit
			}
			f.used.Store(int64(OpenFiles()))
			f.limit.Store(int64(limit))
			f.next = time.Now().Add(max(countInterval, countShare*time.Since(now)))
		}
		f.counting.Unlock()
	}
	limit := f.limit.Load()
	if limit == 0 { // another goroutine is making the first count
		f.counting.Lock()
		limit = f.limit.Load()
		f.counting.Unlock()
	}
	return limit - f.used.Load(), limit / 8
}

// take counts a connection that was accepted, and give one that was closed.
func (f *fileTable) take() { f.used.Add(1) }
func (f *fileTable) give() { f.used.Add(-1) }

// OpenFiles returns the number of descriptors that this process has open, or 0 if it is unknown.
func OpenFiles() int {
	const dir = "/proc/self/fd"
	if info, err := os.Stat(dir); err == nil && info.Size() > 0 { // since Linux 6.2
		return int(info.Size())
	}
	d, err := os.Open(dir)
	if err != nil {
		return 0
	}
	defer d.Close()
	n := -1 // d itself
	for {
		names, err := d.Readdirnames(1024)
		n += len(names)
		if err != nil {
			return max(n, 0)
		}
	}
}

// FileLimit is how many files this process may have open.
func FileLimit() (int, error) {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return 0, os.NewSyscallError("getrlimit", err)
	}
	return int(min(l.Cur, math.MaxInt32)), nil
}

// RaiseFileLimit raises the limit of open files of this process as far as it is allowed to, and
// returns the limit.
func RaiseFileLimit() (int, error) {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return 0, os.NewSyscallError("getrlimit", err)
	}
	if l.Cur < l.Max {
		l.Cur = l.Max
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
			return 0, os.NewSyscallError("setrlimit", err)
		}
	}
	return FileLimit()
}
