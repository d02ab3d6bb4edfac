package diskio

import "golang.org/x/sys/unix"

// The older system calls, which newer architectures lack.
func init() {
	for number, name := range map[int32]string{
		unix.SYS_OPEN: "open", unix.SYS_CREAT: "open", unix.SYS_STAT: "stat", unix.SYS_LSTAT: "stat", unix.SYS_ACCESS: "stat",
		unix.SYS_RENAME: "rename", unix.SYS_UNLINK: "unlink", unix.SYS_RMDIR: "unlink", unix.SYS_MKDIR: "mkdir",
		unix.SYS_LINK: "link", unix.SYS_READLINK: "stat",
	} {
		fileCalls[number] = fileCall{name, byPath}
	}
}
