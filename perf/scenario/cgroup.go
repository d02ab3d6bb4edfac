package scenario

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"pegasus/conf"
	"pegasus/conf/onebox"
)

// confined returns a folder of programs whose replica servers each start in a control group with a
// memory limit. The groups are below that of this process, so that its limits still apply.
func (s *session) confined(limit conf.Size) (bin string, err error) {
	own, limitFile, err := ownMemoryGroup()
	if err != nil {
		return "", err
	}
	prefix := filepath.Join(own, fmt.Sprintf("pegasus-bench-%d-", os.Getpid()))
	for i := range s.servers {
		group := fmt.Sprintf("%s%v%d", prefix, onebox.Replica, i+1)
		if err := os.Mkdir(group, 0o755); err != nil {
			return "", err
		}
		s.onStop(func() error { return removeGroup(group) })
		if err := os.WriteFile(filepath.Join(group, limitFile), fmt.Append(nil, int64(limit)), 0); err != nil {
			return "", err
		}
	}
	// A server reads its limit when it starts, so it cannot be moved later. Its working directory
	// has its name.
	wrapper := fmt.Sprintf("#!/bin/sh\necho $$ >%s\"${PWD##*/}/cgroup.procs\" && exec %s \"$@\"\n",
		shellQuoted(prefix), shellQuoted(filepath.Join(s.bin, "pegasus-replica")))
	bin = s.tempDir()
	return bin, errors.Join(
		os.WriteFile(filepath.Join(bin, "pegasus-replica"), []byte(wrapper), 0o755),
		os.Symlink(filepath.Join(s.bin, "pegasus-meta"), filepath.Join(bin, "pegasus-meta")),
	)
}

func shellQuoted(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// ownMemoryGroup returns the folder of this process's control group, and the name of the file with
// the memory limit in that version of control groups.
func ownMemoryGroup() (dir, limitFile string, err error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(text)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch controller, path, _ := strings.Cut(rest, ":"); controller {
		case "memory":
			return filepath.Join("/sys/fs/cgroup/memory", path), "memory.limit_in_bytes", nil
		case "":
			dir = filepath.Join("/sys/fs/cgroup", path)
		}
	}
	if err == nil && dir == "" {
		err = errors.New("this process has no control group for memory")
	}
	return dir, "memory.max", err
}

// removeGroup removes a control group whose processes have ended. The kernel may still be busy with
// them.
func removeGroup(dir string) error {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if err := os.Remove(dir); !errors.Is(err, syscall.EBUSY) || time.Since(began) > onebox.Timeout {
			return err
		}
	}
}
