//go:build system

package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/conf/onebox"
)

// Without a configuration file, the shell uses a plain cluster on the default ports.
func TestSecuredClusterIsInShellConfigOnlyWhileItRuns(t *testing.T) {
	bin, dir := onebox.Daemons(t), t.TempDir()
	path := filepath.Join(dir, "shell.toml")
	t.Setenv("PEGASUS_SHELL_CONFIG", path)
	run := func(box, line string, wantFile bool) {
		t.Helper()
		args := append([]string{"--bin", bin, "--dir", filepath.Join(dir, box)}, strings.Fields(line)...)
		if err := realMain(t.Context(), args, io.Discard); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if text, err := os.ReadFile(path); errors.Is(err, fs.ErrNotExist) == wantFile {
			t.Errorf("after %q the shell's configuration is %q, %v", line, text, err)
		}
	}
	const start = "--free-ports --metas 1 --replicas 1 start"
	t.Cleanup(func() { run("plain", "stop", false) })
	t.Cleanup(func() { run("secured", "stop", false) })
	run("secured", "--secure "+start, true)
	run("secured", "stop", false)
	run("secured", "restart meta1", true)
	run("secured", "stop", false)

	run("plain", start, false)
	plain, err := onebox.Open(filepath.Join(dir, "plain"), bin)
	if err != nil {
		t.Fatal(err)
	}
	crashed := &onebox.Cluster{Dir: filepath.Join(dir, "crashed"), Nodes: plain.Nodes}
	if _, _, err := crashed.AddToShellConfig(path); err != nil {
		t.Fatal(err)
	}
	run("plain", "start", false)
}
