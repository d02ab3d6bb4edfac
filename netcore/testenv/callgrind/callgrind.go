// Package callgrind marks the regions of a test that Valgrind's tool callgrind counts. It expects
// the options --instr-atstart=no and --collect-atstart=no. Outside Valgrind it has no effect.
package callgrind

import (
	"runtime"
	"runtime/debug"
	"unsafe"
)

// The client requests of valgrind.h and callgrind.h.
const (
	runningOnValgrind    = 0x1001
	toolBase             = 'C'<<24 | 'T'<<16
	zeroStats            = toolBase + 1
	toggleCollect        = toolBase + 2
	dumpStatsAt          = toolBase + 3
	startInstrumentation = toolBase + 4
	stopInstrumentation  = toolBase + 5
)

// arguments is the block that Valgrind reads at a client request.
type arguments struct {
	code uintptr
	text *byte
	_    [4]uintptr
}

// Running reports whether the process runs under Valgrind.
func Running() bool { return request(&arguments{code: runningOnValgrind}) != 0 }

// Profile runs warmUp and fn. It writes the next numbered profile, of fn's calls of Count and with
// the label that fn returns.
func Profile(warmUp func(), fn func() (label string)) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	// A collection or a change of processor would empty a sync.Pool, and sampling is random.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 0
	warmUp()
	request(&arguments{code: startInstrumentation})
	defer request(&arguments{code: stopInstrumentation})
	request(&arguments{code: zeroStats})
	request(&arguments{code: dumpStatsAt, text: unsafe.StringData(fn() + "\x00")})
}

// Count adds the work of fn to the profile. Other threads are not counted.
func Count(fn func()) {
	request(&arguments{code: toggleCollect})
	fn()
	request(&arguments{code: toggleCollect})
}
