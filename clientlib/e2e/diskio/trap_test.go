package diskio

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// A seccomp filter suspends every file operation of a replica server, whatever library makes it,
// until the test lets it continue. This needs Linux 5.5, but no privileges and no other program.

// operand says how a system call names its file.
type operand int

const (
	byDescriptor operand = iota
	byPath
	byDirectoryAndPath
)

type fileCall struct {
	kind string
	operand
}

var fileCalls = func() map[int32]fileCall {
	calls := map[int32]fileCall{}
	add := func(kind string, o operand, numbers ...int32) {
		for _, number := range numbers {
			calls[number] = fileCall{kind, o}
		}
	}
	add("read", byDescriptor, unix.SYS_READ, unix.SYS_READV, unix.SYS_PREAD64, unix.SYS_PREADV, unix.SYS_PREADV2, unix.SYS_READAHEAD)
	add("write", byDescriptor, unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_PWRITE64, unix.SYS_PWRITEV, unix.SYS_PWRITEV2, unix.SYS_COPY_FILE_RANGE)
	add("sync", byDescriptor, unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_SYNC_FILE_RANGE, unix.SYS_SYNCFS)
	add("resize", byDescriptor, unix.SYS_FALLOCATE, unix.SYS_FTRUNCATE)
	add("list", byDescriptor, unix.SYS_GETDENTS64)
	add("close", byDescriptor, unix.SYS_CLOSE)
	add("stat", byDescriptor, unix.SYS_FSTAT, unix.SYS_FSTATFS)
	add("stat", byPath, unix.SYS_STATFS)
	add("stat", byDirectoryAndPath, unix.SYS_NEWFSTATAT, unix.SYS_STATX, unix.SYS_FACCESSAT, unix.SYS_FACCESSAT2, unix.SYS_READLINKAT)
	add("open", byDirectoryAndPath, unix.SYS_OPENAT, unix.SYS_OPENAT2)
	add("rename", byDirectoryAndPath, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2)
	add("unlink", byDirectoryAndPath, unix.SYS_UNLINKAT)
	add("mkdir", byDirectoryAndPath, unix.SYS_MKDIRAT)
	add("link", byDirectoryAndPath, unix.SYS_LINKAT)
	return calls
}()

// The layouts of struct seccomp_notif and struct seccomp_notif_resp.
type (
	notification struct {
		id            uint64
		thread, flags uint32
		number        int32
		arch          uint32
		address       uint64
		args          [6]uint64
	}
	response struct {
		id    uint64
		value int64
		errno int32
		flags uint32
	}
)

const (
	server    = "pegasus-replica"
	envServer = "PEGASUS_TRAPPED_SERVER"
	envSocket = "PEGASUS_TRAP_SOCKET"
)

// The server must keep the main thread's settings, such as its parent-death signal.
func init() { runtime.LockOSThread() }

// TestMain is also the launcher of the servers, when it is called by their name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == server {
		fmt.Fprintln(os.Stderr, "cannot start the server under a seccomp filter:", launch())
		os.Exit(1)
	}
	m.Run()
}

// launch installs the filter, sends its listener to the test, and becomes the server.
func launch() error {
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(unix.Connect(socket, &unix.SockaddrUnix{Name: os.Getenv(envSocket)}), unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)); err != nil {
		return err
	}
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the call's number
	for number := range fileCalls {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(number), Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return errno
	}
	if err := unix.Sendmsg(socket, []byte{0}, unix.UnixRights(int(listener)), nil, 0); err != nil {
		return err
	}
	return unix.Exec(os.Getenv(envServer), append([]string{os.Getenv(envServer)}, os.Args[1:]...), os.Environ())
}

// operation is a suspended system call on a file.
type operation struct {
	kind, path string
	number     int32
	thread     uint32
	proceed    func()
}

// trap makes the replica servers of o pass their file operations to handle, which must not block.
func trap(t *testing.T, o *onebox.Options, handle func(operation)) {
	daemons := onebox.Daemons(t)
	self, err := os.Executable()
	testenv.Must(t, err)
	o.Bin = t.TempDir()
	testenv.Must(t, os.Symlink(self, filepath.Join(o.Bin, server)))
	testenv.Must(t, os.Symlink(filepath.Join(daemons, "pegasus-meta"), filepath.Join(o.Bin, "pegasus-meta")))
	address := &net.UnixAddr{Name: filepath.Join(o.Bin, "trap")}
	sockets, err := net.ListenUnix("unix", address)
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, sockets.Close()) })
	o.Env = append(o.Env, envServer+"="+filepath.Join(daemons, server), envSocket+"="+address.Name)
	go func() {
		for {
			conn, err := sockets.AcceptUnix()
			if err != nil {
				return
			}
			if listener, err := receiveDescriptor(conn); err != nil {
				t.Errorf("a server has sent no seccomp listener: %v", err)
			} else {
				go supervise(listener, handle)
			}
		}
	}()
}

func receiveDescriptor(conn *net.UnixConn) (int, error) {
	defer conn.Close()
	control := make([]byte, unix.CmsgSpace(4))
	if _, _, _, _, err := conn.ReadMsgUnix(make([]byte, 1), control); err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return 0, err
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return descriptors[0], nil
}

// supervise serves the listener of one server until that has ended.
func supervise(listener int, handle func(operation)) {
	defer unix.Close(listener)
	for {
		events := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(events, -1); err != nil {
			continue // a signal
		} else if events[0].Revents&unix.POLLIN == 0 {
			return
		}
		// Both requests fail if a signal has interrupted the call, which is then repeated.
		var n notification
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno != 0 {
			continue
		}
		proceed := func() {
			r := response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r)))
		}
		if path := n.path(); path != "" {
			handle(operation{fileCalls[n.number].kind, path, n.number, n.thread, proceed})
		} else {
			proceed()
		}
	}
}

// path returns the file of a call, or "" for a socket, a pipe or a read that cannot wait.
func (n *notification) path() string {
	if n.number == unix.SYS_PREADV2 && n.args[5]&unix.RWF_NOWAIT != 0 {
		return ""
	}
	descriptor, name := int32(n.args[0]), ""
	switch fileCalls[n.number].operand {
	case byPath:
		descriptor, name = unix.AT_FDCWD, n.text(0)
	case byDirectoryAndPath:
		name = n.text(1)
	}
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	link := fmt.Sprintf("/proc/%d/fd/%d", n.thread, descriptor)
	if descriptor == unix.AT_FDCWD {
		link = fmt.Sprintf("/proc/%d/cwd", n.thread)
	}
	target, err := os.Readlink(link)
	if err != nil || !filepath.IsAbs(target) {
		return ""
	}
	return filepath.Join(strings.TrimSuffix(target, " (deleted)"), name)
}

// text reads a string argument from the memory of the server.
func (n *notification) text(arg int) string {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", n.thread))
	if err != nil {
		return ""
	}
	defer memory.Close()
	b := make([]byte, 1024)
	_, _ = memory.ReadAt(b, int64(n.args[arg])) // the read may end at an unmapped page
	b, _, _ = bytes.Cut(b, []byte{0})
	return string(b)
}
