package childprocess

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"pegasus/netcore/testenv"
)

// The runtime never ends the main thread, so the test's goroutine must not run there.
func init() { runtime.LockOSThread() }

func TestChildOutlivesTheThreadOfItsCaller(t *testing.T) {
	var output strings.Builder
	cmd := exec.Command("cat")
	cmd.Stdout = &output
	input, err := cmd.StdinPipe()
	testenv.Must(t, err)
	thread := make(chan int)
	go func() {
		runtime.LockOSThread()
		err = Start(cmd)
		thread <- syscall.Gettid()
	}()
	path := fmt.Sprint("/proc/self/task/", <-thread)
	testenv.Must(t, err)
	testenv.Eventually(t, "the thread ends", func() bool {
		_, err := os.Stat(path)
		return err != nil
	})
	_, err = fmt.Fprint(input, "alive")
	testenv.Must(t, err)
	testenv.Must(t, input.Close())
	if err := cmd.Wait(); err != nil || output.String() != "alive" {
		t.Errorf("the child wrote %q and ended with %v", &output, err)
	}
}
