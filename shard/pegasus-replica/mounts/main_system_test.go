//go:build system

package main

import (
	"os/exec"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

func TestMountUnit(t *testing.T) {
	testenv.Program(t, "systemd-escape")
	for _, path := range []string{"/mnt", "/data/disk-1", "/.hidden/x.y", "/ä b/c:d_e", "/mnt/", "/a//b"} {
		out, err := exec.Command("systemd-escape", "--path", "--suffix=mount", path).Output()
		if got := mountUnit(path); err != nil || got != strings.TrimSpace(string(out)) {
			t.Errorf("%s: %s, want %s (%v)", path, got, out, err)
		}
	}
}
