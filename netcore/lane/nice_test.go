package lane

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// So many workers use up all idle threads, the main thread among them.
func TestNiceSparesMainThread(t *testing.T) {
	New("batch", 64, 1, Nice(1)).Close()
	main, err := unix.Getpriority(unix.PRIO_PROCESS, os.Getpid())
	if err != nil || main != startPriority {
		t.Errorf("the nice value of the process went from %d to %d (%v)", 20-startPriority, 20-main, err)
	}
}

func TestRunNicer(t *testing.T) {
	var got int
	err := RunNicer(2, func() error {
		got, _ = unix.Getpriority(unix.PRIO_PROCESS, unix.Gettid())
		return os.ErrClosed
	})
	if want := max(startPriority-2, 1); got != want || !errors.Is(err, os.ErrClosed) {
		t.Errorf("nice value %d, want %d; error %v", 20-got, 20-want, err)
	}
}

var startPriority, _ = unix.Getpriority(unix.PRIO_PROCESS, os.Getpid())
