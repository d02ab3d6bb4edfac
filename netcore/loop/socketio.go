//go:build !race

package loop

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// These calls never block, so the Go scheduler is not told of them. It would hand the processor of
// a slow one to another thread, which only finds no work.

func readSocket(fd int, p []byte) (int, error) { return transfer(unix.SYS_READ, fd, p) }

func writeSocket(fd int, p []byte) (int, error) { return transfer(unix.SYS_WRITE, fd, p) }

func transfer(call uintptr, fd int, p []byte) (int, error) {
	n, _, errno := unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
