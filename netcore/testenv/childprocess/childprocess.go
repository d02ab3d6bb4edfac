// Package childprocess starts the servers of tests and benchmarks, which must not outlive them.
package childprocess

import (
	"os/exec"
	"runtime"
	"sync"
	"syscall"
)

// parentThread runs functions on a thread that lasts as long as the process. Linux sends Pdeathsig
// when the parent's thread ends, and any other thread ends with a goroutine that has locked it.
var parentThread = sync.OnceValue(func() chan<- func() {
	jobs := make(chan func())
	go func() {
		runtime.LockOSThread()
		for job := range jobs {
			job()
		}
	}()
	return jobs
})

// Start is cmd.Start for a child that is killed when this process ends, and not before.
func Start(cmd *exec.Cmd) error {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	started := make(chan error)
	parentThread() <- func() { started <- cmd.Start() }
	return <-started
}
