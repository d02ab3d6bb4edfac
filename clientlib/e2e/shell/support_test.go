package shell

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// readBundle returns the files of a support bundle, with profiles decompressed.
func readBundle(t *testing.T, name string) map[string]string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	unzip := func(zipped []byte) []byte {
		r, err := gzip.NewReader(bytes.NewReader(zipped))
		must(err)
		plain, err := io.ReadAll(r)
		must(err)
		return plain
	}
	zipped, err := os.ReadFile(name)
	must(err)
	files := map[string]string{}
	for archive := tar.NewReader(bytes.NewReader(unzip(zipped))); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		must(err)
		content, err := io.ReadAll(archive)
		must(err)
		if strings.HasSuffix(h.Name, ".pprof") {
			content = unzip(content)
		}
		files[strings.TrimPrefix(h.Name, "pegasus-support/")] = string(content)
	}
}

// bundle runs support_bundle until it has all the wanted files, and returns its files and output.
func bundle(t *testing.T, w *fixture.World, wanted []string, args ...string) (files map[string]string, out string) {
	t.Helper()
	testenv.Succeeds(t, "a bundle with all files", func() error {
		name, code := filepath.Join(t.TempDir(), "bundle.tar.gz"), 0
		if out, code = w.Exec(t, append(args, name), ""); code != 0 {
			t.Fatalf("[exit %d] %s", code, out)
		}
		files = readBundle(t, name)
		for _, name := range wanted {
			if files[name] == "" {
				return errors.New(name + " is missing: " + out)
			}
		}
		return nil
	})
	return files, out
}

func serverFiles(kind, address string, names ...string) (list []string) {
	for _, name := range names {
		list = append(list, kind+"/"+strings.ReplaceAll(address, ":", "_")+"/"+name)
	}
	return list
}

func TestSupportBundle(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{
		Secure: true, Encrypted: true, Metas: 1, Replicas: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}},
		ReplicaExtra: "[requests]\nslow_threshold = \"1us\"",
	})
	meta, replica := w.Cluster.Metas()[0], w.Cluster.Replicas()[0]
	secrets := []string{"private-hash", "private-sort", "private-value", "password of ann"}
	password := filepath.Join(w.Tmp, "password")
	if err := os.WriteFile(password, []byte(secrets[3]), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"user add ann --new-password-file " + password, "grant ann read,write,list temp",
		"-t temp set private-hash private-sort private-value", "-t temp get private-hash private-sort",
	} {
		if out, code := w.Exec(t, strings.Fields(line), ""); code != 0 {
			t.Fatalf("%s: [exit %d] %s", line, code, out)
		}
	}
	// Every line of the cluster's keys, secrets and passwords is a secret too.
	entries, err := filepath.Glob(filepath.Join(filepath.Dir(w.Cluster.Access().PasswordFile), "*"))
	if err != nil || len(entries) < 3 {
		t.Fatalf("the cluster's secrets: %v, %v", entries, err)
	}
	for _, name := range entries {
		text, _ := os.ReadFile(name) // directories have none
		for _, word := range strings.Fields(string(text)) {
			if len(word) >= 16 {
				secrets = append(secrets, word)
			}
		}
	}

	common := []string{"version.json", "config.toml", "log.jsonl", "metrics.txt", "goroutines.txt", "heap.pprof", "cpu.pprof"}
	wanted := []string{"manifest.json", "cluster/problems.json", "cluster/tables.json", "cluster/partitions/temp.json", "cluster/duplications.json"}
	wanted = append(wanted, serverFiles("meta", meta, common...)...)
	wanted = append(wanted, serverFiles("replica", replica, append(common, "replicas.json", "disks.json")...)...)
	files, out := bundle(t, w, wanted, "support_bundle", "--cpu_profile", "100ms")
	t.Log(out)
	if log := files[serverFiles("replica", replica, "log.jsonl")[0]]; !strings.Contains(log, "slow request") {
		t.Errorf("the log lacks the slow requests:\n%s", log)
	}
	for name, content := range files {
		content = strings.ToLower(content)
		for _, secret := range secrets {
			for _, form := range []string{secret, hex.EncodeToString([]byte(secret)), base64.RawStdEncoding.EncodeToString([]byte(secret))} {
				if strings.Contains(content, strings.ToLower(form)) {
					t.Errorf("%s contains %q", name, form)
				}
			}
		}
	}

	denied := filepath.Join(w.Tmp, "denied.tar.gz")
	out, code := w.Exec(t, []string{"--user", "ann", "--password-file", password, "support_bundle", denied}, "")
	if _, err := os.Stat(denied); code != 1 || !strings.Contains(out, "right to control the cluster") || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without the permission: [exit %d] %s; the archive: %v", code, out, err)
	}
	for _, server := range []string{meta, replica} {
		out, _ := w.Exec(t, []string{"--user", "ann", "--password-file", password, "remote_command", "-l", server, "diagnostics", "log"}, "")
		if strings.Contains(out, "message") {
			t.Errorf("%s shows its log to a user without the permission: %s", server, out)
		}
	}
	if out, code := w.Exec(t, []string{"support_bundle", password}, ""); code == 0 || !strings.Contains(out, "exists") {
		t.Errorf("an existing file must not be overwritten: [exit %d] %s", code, out)
	}
}

// The cluster requires logins without TLS, where HTTP pages are closed to the shell.
func TestSupportBundleWithServersDown(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := fixture.Start(t, onebox.Options{Logins: true, Metas: 1, Replicas: 2, NoTables: true})
	w.Env = append(w.Env, "PEGASUS_TLS_AUTHORITIES=")
	up, down := w.Cluster.Replicas()[0], w.Cluster.Replicas()[1]
	log := serverFiles("replica", up, "log.jsonl")
	if err := w.Cluster.Kill("replica2"); err != nil {
		t.Fatal(err)
	}
	files, out := bundle(t, w, append(log, "cluster/problems.json"), "--timeout", "3s", "support_bundle", "--cpu_profile", "0s")
	if missing := serverFiles("replica", down, "version.json")[0]; !strings.Contains(files["manifest.json"], missing) || !strings.Contains(out, missing) {
		t.Errorf("the dead server is not named:\n%s\n%s", out, files["manifest.json"])
	}

	if err := w.Cluster.Kill("meta1"); err != nil {
		t.Fatal(err)
	}
	bundle(t, w, log, "--timeout", "2s", "support_bundle", "--cpu_profile", "0s", "--servers", up, "-o")
}
