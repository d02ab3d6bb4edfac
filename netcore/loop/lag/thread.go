package lag

import (
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// usage is the kernel's account of a thread, in nanoseconds.
type usage struct{ cpu, runQueue int64 }

// thread reads the usage of the calling thread.
type thread struct {
	id        atomic.Int32
	schedstat int // descriptor; -1 if the kernel does not count
	line      SchedstatLine
}

func (t *thread) open() {
	t.id.Store(int32(unix.Gettid()))
	if fd, err := unix.Open("/proc/thread-self/schedstat", unix.O_RDONLY|unix.O_CLOEXEC, 0); err == nil {
		t.schedstat = fd
	}
}

func (t *thread) close() {
	if t.schedstat >= 0 {
		unix.Close(t.schedstat)
		t.schedstat = -1
	}
}

func (t *thread) usage() usage {
	if t.id.Load() == 0 { // a simulated loop has no thread
		return usage{}
	}
	// The processor time in schedstat is up to a jiffy old.
	var cpu unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &cpu)
	return usage{cpu: cpu.Nano(), runQueue: t.runQueue()}
}

func (t *thread) runQueue() int64 {
	if t.schedstat < 0 {
		return 0
	}
	delayed, _, _ := t.line.Fetch(t.schedstat)
	return delayed
}

// SchedstatLine is a buffer for a schedstat file.
type SchedstatLine [96]byte

// Fetch reads from a thread's open schedstat file how many nanoseconds the thread was ready
// to run without a processor, and how often it has run.
func (line *SchedstatLine) Fetch(fd int) (delayed, runs int64, ok bool) {
	n, err := unix.Pread(fd, line[:], 0)
	if err != nil {
		return 0, 0, false
	}
	var numbers [3]int64
	i := 0
	for _, b := range line[:n] {
		switch {
		case b >= '0' && b <= '9' && i < len(numbers):
			numbers[i] = numbers[i]*10 + int64(b-'0')
		default:
			i++
		}
	}
	return numbers[1], numbers[2], i >= len(numbers)
}
