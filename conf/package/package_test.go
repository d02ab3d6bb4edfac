package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"pegasus/conf"
)

func run(t *testing.T, name string, args ...string) (string, error) {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	return string(out), err
}

// script runs a script of this folder. It reads the files first because go test repeats a test only
// when files have changed that the test itself has read.
func script(t *testing.T, files []string, args ...string) (string, error) {
	t.Helper()
	for _, f := range files {
		if _, err := os.ReadFile(f); err != nil {
			t.Fatal(err)
		}
	}
	return run(t, "sh", append(files[:1:1], args...)...)
}

func edit(t *testing.T, path string, changes ...string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(changes); i += 2 {
		if strings.Count(string(text), changes[i]) != 1 {
			t.Fatalf("%s does not have %q once", path, changes[i])
		}
	}
	if err := os.WriteFile(path, []byte(strings.NewReplacer(changes...).Replace(string(text))), 0o644); err != nil {
		t.Fatal(err)
	}
}

// The installed configuration is the reference with other data directories. A replica server joins
// a cluster with three lines changed.
func TestConfiguration(t *testing.T) {
	dir := t.TempDir()
	if out, err := script(t, []string{"configuration.sh"}, dir); err != nil {
		t.Fatal(err, out)
	}
	meta, err := conf.LoadMeta(filepath.Join(dir, "meta.toml"))
	if err != nil {
		t.Fatal(err)
	}
	reference, err := conf.LoadMeta("../pegasus-meta.toml")
	if err != nil {
		t.Fatal(err)
	}
	reference.Node.DataDir = "/var/lib/pegasus/meta"
	if !reflect.DeepEqual(meta, reference) {
		t.Errorf("got\n%s\nwant\n%s", meta, reference)
	}

	path := filepath.Join(dir, "replica.toml")
	edit(t, path, `cluster_name = "pegasus"`, `cluster_name = "mine"`,
		`metas = ["127.0.0.1:34601"]`, `metas = ["10.0.0.1:34601", "10.0.0.2:34601"]`,
		`listen = "127.0.0.1:34801"`, `listen = "10.0.0.4:34801"`)
	got, err := conf.LoadReplica(path)
	if err != nil {
		t.Fatal(err)
	}
	want, err := conf.LoadReplica("../pegasus-replica.toml")
	if err != nil {
		t.Fatal(err)
	}
	want.ClusterName, want.Metas = "mine", []string{"10.0.0.1:34601", "10.0.0.2:34601"}
	want.Node.Listen, want.Node.Advertise = "10.0.0.4:34801", "10.0.0.4:34801"
	want.Node.DataDirs, want.Log.Dir = []string{"/var/lib/pegasus/replica"}, "/var/lib/pegasus/replica"
	want.Backup.Root, want.Node.ShardPortBase = "mine", 24810
	want.Replication.TransferListen = "10.0.0.4:24801"
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestScripts(t *testing.T) {
	scripts, err := filepath.Glob("scripts/*")
	if err != nil || len(scripts) != 4 {
		t.Fatal(scripts, err)
	}
	for _, s := range scripts {
		text, err := os.ReadFile(s)
		if err != nil {
			t.Fatal(err)
		}
		if out, err := run(t, "sh", "-n", "-c", string(text)); err != nil {
			t.Errorf("%s: %v %s", s, err, out)
		}
	}
}

// Only the package for x86-64 needs AVX2. A grep that finds nothing stands for a processor without.
func TestProcessorCheck(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("/bin/false", filepath.Join(dir, "grep")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for arch, refused := range map[string]bool{"amd64": true, "arm64": false} {
		t.Setenv("DPKG_MAINTSCRIPT_ARCH", arch)
		out, err := script(t, []string{"scripts/preinst"}, "install")
		if (err != nil) != refused || strings.Contains(out, "AVX2") != refused {
			t.Errorf("%s: %v, %q; want refused = %v", arch, err, out, refused)
		}
	}
}
