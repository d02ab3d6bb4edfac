package timerslack

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

const deathSignalChild = "death signal"

// printDeathSignalAfterRestart invites the scheduler to move main to another thread, as it does on
// a busy machine, before the restart.
func printDeathSignalAfterRestart() {
	if os.Getenv("RESTARTED") == "" {
		os.Setenv("RESTARTED", "yes")
		for range 100 {
			occupied := make(chan struct{})
			go func() {
				runtime.LockOSThread() // keeps this thread, which main may have just left
				close(occupied)
				select {}
			}()
			<-occupied
		}
	}
	runtime.LockOSThread()
	Restart(Control)
	var signal int32
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0)
	fmt.Print(syscall.Signal(signal), " ", int(errno))
	os.Exit(0)
}

func TestRestartKeepsTheParentDeathSignal(t *testing.T) {
	runtime.LockOSThread() // the signal is sent when the thread that forked ends
	defer runtime.UnlockOSThread()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childEnv+"="+deathSignalChild)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "killed 0" {
		t.Fatalf("the signal and errno after the restart are %q: %v", out, err)
	}
}
