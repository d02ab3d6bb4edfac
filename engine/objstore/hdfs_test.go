//go:build system

package objstore

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
)

// startHDFS starts Hadoop's own small cluster on loopback and returns its name node.
func startHDFS(t *testing.T) string {
	t.Helper()
	testenv.Integration(t)
	for _, program := range []string{"java", "mvn"} {
		testenv.Program(t, program)
	}
	jars, err := filepath.Abs("../../.cache/hdfs-3.5.0")
	if err != nil {
		t.Fatal(err)
	}
	fetch := exec.CommandContext(t.Context(), "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory="+jars)
	fetch.Dir = "testdata/hdfs"
	if out, err := fetch.CombinedOutput(); err != nil {
		testenv.Missing(t, "HDFS", fmt.Sprintf("Maven failed: %v\n%.500s", err, out))
	}
	cmd := exec.Command("java", "-cp", filepath.Join(jars, "*"), "Server.java", t.TempDir())
	cmd.Dir = "testdata/hdfs"
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var said bytes.Buffer
	cmd.Stderr = &said
	if err := childprocess.Start(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = stdin.Close() // ends it
		if err := cmd.Wait(); err != nil {
			t.Errorf("HDFS: %v\n%s", err, said.String())
		}
	})
	timeout := time.AfterFunc(5*time.Minute, func() { _ = cmd.Process.Kill() })
	defer timeout.Stop()
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if port, ok := strings.CutPrefix(lines.Text(), "port "); ok {
			return "127.0.0.1:" + port
		}
	}
	t.Fatalf("HDFS does not start:\n%s", said.String())
	return ""
}

func TestHDFS(t *testing.T) {
	t.Parallel()
	node := startHDFS(t)
	s := openWith(t, Settings{Type: TypeHDFS, Root: "/backups", HDFS: HDFS{NameNodes: []string{"127.0.0.1:1", node}}, patience: retryPolicy{attempts: 4, pause: hasty.pause, idleTimeout: defaultRetryPolicy.idleTimeout}})
	conform(t, s, 3<<20, false)
	t.Run("connections cut", func(t *testing.T) { cutHDFS(t, node) })
	t.Run("not there", func(t *testing.T) {
		s := openWith(t, Settings{Type: TypeHDFS, HDFS: HDFS{NameNodes: []string{"127.0.0.1:1"}}, patience: hasty})
		if _, err := s.List(t.Context(), ""); err == nil || errors.Is(err, ErrNotFound) {
			t.Errorf("without a server: %v", err)
		}
	})
	if _, err := os.Stat("testdata/hdfs/target"); err == nil {
		t.Error("Maven has left something beside the tests")
	}
}

// cutHDFS cuts the connection to the name node between two calls; the next one gets a new one.
func cutHDFS(t *testing.T, node string) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	passing := make(chan [2]net.Conn, 16)
	go func() {
		for {
			from, err := ln.Accept()
			if err != nil {
				return
			}
			to, err := net.Dial("tcp", node)
			if err != nil {
				_ = from.Close()
				continue
			}
			passing <- [2]net.Conn{from, to}
			go func() { _, _ = io.Copy(to, from) }()
			go func() { _, _ = io.Copy(from, to) }()
		}
	}()
	s := openWith(t, Settings{Type: TypeHDFS, Root: "/cut", HDFS: HDFS{NameNodes: []string{ln.Addr().String()}}})
	for i := range 2 {
		content := []byte{byte(i)}
		put(t, s, "f", content)
		if got, _, err := get(t.Context(), s, "f"); err != nil || !bytes.Equal(got, content) {
			t.Errorf("round %d: %x, %v", i, got, err)
		}
		for _, c := range <-passing {
			_ = c.Close()
		}
	}
}
