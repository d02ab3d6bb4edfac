package loopstall

import (
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// process reads the counters of this process.
type process struct {
	throttled func() time.Duration
	gc        [2]metrics.Sample
	last      counters
	// unreadUntil spares a process that was never throttled most readings of its control group.
	unreadUntil time.Time
}

func newProcess(throttled func() time.Duration) *process {
	return &process{throttled: throttled, gc: [2]metrics.Sample{
		{Name: "/cpu/classes/gc/pause:cpu-seconds"}, {Name: "/cpu/classes/gc/mark/assist:cpu-seconds"},
	}}
}

func (p *process) read(now time.Time, stalled bool) counters {
	if p.throttled != nil && (stalled || p.last.throttled > 0 || now.After(p.unreadUntil)) {
		p.last.throttled, p.unreadUntil = p.throttled(), now.Add(time.Second)
	}
	metrics.Read(p.gc[:])
	seconds := func(s *metrics.Sample) time.Duration { return time.Duration(s.Value.Float64() * 1e9) }
	// The runtime counts a pause once for each of its processors.
	p.last.gcPauses = seconds(&p.gc[0]) / time.Duration(runtime.GOMAXPROCS(0))
	p.last.gcAssists = seconds(&p.gc[1])
	return p.last
}

// threadState returns the reason why a thread of this process is blocked.
func threadState(tid int, inTurn bool) Cause {
	text, err := os.ReadFile("/proc/self/task/" + strconv.Itoa(tid) + "/syscall")
	if err != nil {
		return Unknown
	}
	return classify(string(text), inTurn)
}

// classify reads a thread's syscall file, see proc_pid_syscall(5).
func classify(text string, inTurn bool) Cause {
	word, _, _ := strings.Cut(text, " ")
	number, err := strconv.Atoi(word)
	if err != nil {
		// It is running. Any time that the kernel has not counted for it went to the hypervisor.
		return Paused
	}
	switch number {
	case unix.SYS_FUTEX, unix.SYS_NANOSLEEP, unix.SYS_CLOCK_NANOSLEEP,
		unix.SYS_MMAP, unix.SYS_MUNMAP, unix.SYS_MADVISE, unix.SYS_MPROTECT, unix.SYS_BRK:
		return Lock
	}
	if !inTurn && number >= 0 {
		return Paused // its timer has not fired
	}
	return Disk // no socket of a loop blocks; -1 is a page fault
}
