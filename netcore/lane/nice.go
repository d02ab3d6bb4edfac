package lane

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// RunNicer runs a single long job at the priority of Nice(n), and waits for it.
func RunNicer(n int, job func() error) error {
	done := make(chan error, 1)
	goNicer(n, func() { done <- job() })
	return <-done
}

// goNicer runs f on a dedicated thread whose nice value is n above that of the process. The thread
// ends with f. It is never the main thread: its value counts as that of the process, in ps and for
// every thread that lowers its priority later.
func goNicer(n int, f func()) {
	placed := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() {
			goNicer(n, f) // while this goroutine occupies the main thread
			runtime.UnlockOSThread()
			close(placed)
			return
		}
		// The system call returns 20 - nice. No job depends on its priority, so errors are ignored.
		if room, err := unix.Getpriority(unix.PRIO_PROCESS, os.Getpid()); err == nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, 0, min(19, 20-room+n))
		}
		close(placed)
		f()
	}()
	<-placed
}
