package hostcheck

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// listen opens a port of 127.0.0.1 and returns its address.
func listen(t *testing.T) (string, net.Listener) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().String(), l
}

func TestGoodHost(t *testing.T) {
	free, l := listen(t)
	l.Close()
	meta, _ := listen(t)
	dir := t.TempDir()
	var out strings.Builder
	problems := Run(t.Context(), &out, Server{
		Ports: []Port{{"node.listen", free}}, Advertise: Port{"node.advertise", free},
		Metas: []string{free, meta}, Dirs: []Dir{{Key: "node.data_dir", Path: filepath.Join(dir, "a", "b")}},
		Files: 64, Memory: 1 << 20,
	})
	if problems != 0 {
		t.Errorf("%d problems:\n%s", problems, &out)
	}
	for _, line := range []string{
		"ok       metas      1 of 1 answer", "node.listen " + free + " is free", "ok       address    others connect to " + free,
	} {
		if !strings.Contains(out.String(), line) {
			t.Errorf("%q is missing in\n%s", line, &out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the check left %v, %v", left, err)
	}
}

func TestBadHost(t *testing.T) {
	used, _ := listen(t)
	silent, l := listen(t)
	l.Close()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	problems := Run(t.Context(), &out, Server{
		Ports: []Port{
			{"node.listen", used}, {"node.raft_listen", "203.0.113.9:34611"}, {"debug.listen", "not..a..name:1"},
		},
		Advertise: Port{"node.advertise", used}, Metas: []string{used, silent},
		Dirs:  []Dir{{Key: "node.data_dir", Path: filepath.Join(file, "data")}},
		Files: 64,
	})
	if problems != 4 {
		t.Errorf("%d problems, want 4", problems)
	}
	for _, line := range []string{
		"problem  port       node.listen " + used + " is in use",
		"problem  address    node.raft_listen 203.0.113.9:34611: 203.0.113.9 is not an address of this machine",
		"problem  address    debug.listen not..a..name:1: not..a..name has no address here",
		"warning  metas      1 of 1 do not answer",
		"problem  folder     node.data_dir " + file + "/data: ",
	} {
		if !strings.Contains(out.String(), line) {
			t.Errorf("%q is missing in\n%s", line, &out)
		}
	}
}

// Each verdict is the first word of its line, or empty if the check prints nothing.
func TestJudgements(t *testing.T) {
	const gib = 1 << 30
	folder := func(on disk) func(*report) {
		return func(r *report) { r.judgeFolder(Dir{Reserve: gib, Logs: 4 * gib}, on) }
	}
	for name, c := range map[string]struct {
		judge func(*report)
		want  verdict
	}{
		"clock in step":               {func(r *report) { r.judgeClock(unix.TIME_OK, &unix.Timex{}) }, fine},
		"clock on its own":            {func(r *report) { r.judgeClock(unix.TIME_ERROR, &unix.Timex{}) }, warning},
		"clock not disciplined":       {func(r *report) { r.judgeClock(unix.TIME_OK, &unix.Timex{Status: unix.STA_UNSYNC}) }, warning},
		"files for all":               {func(r *report) { r.judgeFiles(1<<20, 22857) }, fine},
		"files for some":              {func(r *report) { r.judgeFiles(20000, 22857) }, warning},
		"files for none":              {func(r *report) { r.judgeFiles(1024, 22857) }, problem},
		"memory":                      {func(r *report) { r.judgeMemory(8*gib, 4*gib) }, fine},
		"little memory":               {func(r *report) { r.judgeMemory(8*gib, 7*gib) }, warning},
		"too little memory":           {func(r *report) { r.judgeMemory(8*gib, 8*gib) }, problem},
		"disk":                        {folder(disk{size: 100 * gib, free: 50 * gib}), fine},
		"small disk":                  {folder(disk{size: 5 * gib, free: gib * 9 / 10}), warning}, // a tenth is enough to accept writes
		"disk without space for logs": {folder(disk{size: 100 * gib, free: 3 * gib}), warning},
		"full disk":                   {folder(disk{size: 100 * gib, free: gib / 2}), problem},
		"disk in memory":              {folder(disk{size: 100 * gib, free: 50 * gib, kind: unix.TMPFS_MAGIC}), warning},
		"slow disk":                   {folder(disk{size: 100 * gib, free: 50 * gib, sync: 30 * time.Millisecond}), warning},
	} {
		var out strings.Builder
		c.judge(&report{out: &out})
		if got := verdict(strings.Fields(out.String())[0]); got != c.want || strings.Count(out.String(), "\n") != 1 {
			t.Errorf("%s: got %s, want one line with %s", name, &out, c.want)
		}
	}
}

// On Debian the name of a machine may stand for 127.0.1.1 in its own /etc/hosts.
func TestNameThatOthersCannotUse(t *testing.T) {
	if got := hosts("node1:34801"); !strings.Contains(got, "/etc/hosts") {
		t.Error(got)
	}
	if got := hosts("127.0.0.1:34801"); got != "" {
		t.Error(got)
	}
	if got := list(nil); got != "none but 127.0.0.1" {
		t.Error(got)
	}
}

func TestLoopbackNameIsUsableOnEveryInterface(t *testing.T) {
	for listen, want := range map[string]string{"0.0.0.0:0": "warning  address", "127.0.0.1:0": "problem  address"} {
		var out strings.Builder
		(&report{out: &out}).addresses(t.Context(), Server{Ports: []Port{{"node.listen", listen}}, Advertise: Port{"node.advertise", "localhost:1"}}, true)
		if !strings.Contains(out.String(), want) {
			t.Errorf("listening on %s:\n%s", listen, &out)
		}
	}
}
