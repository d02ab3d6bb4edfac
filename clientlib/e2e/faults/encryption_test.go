package faults

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// known is in every record that the test of encryption writes, and in no other file.
const known = "a text that must not be found on a disk"

// encrypted configures a replica server for encryption at rest from its next start, with the key in
// a file.
func (w *world) encrypted(n *onebox.Node, key string) {
	w.t.Helper()
	text, err := os.ReadFile(n.Config())
	w.Must(err)
	text = regexp.MustCompile(`(?s)\n\[encryption\]\n.*`).ReplaceAll(text, nil)
	w.Must(os.WriteFile(n.Config(), fmt.Appendf(text, "\n[encryption]\nat_rest = \"on\"\nmaster_key = %q\n", key), 0o644))
}

// shown lists a server's files, other than its text log, that contain the known plaintext.
func (w *world) shown(n *onebox.Node) (names []string) {
	w.t.Helper()
	w.Must(filepath.WalkDir(n.Dir, func(path string, e fs.DirEntry, err error) error {
		if os.IsNotExist(err) {
			return nil
		}
		if err != nil || e.IsDir() || path == n.Log() {
			return err
		}
		b, err := os.ReadFile(path)
		if os.IsNotExist(err) {
			return nil
		}
		if bytes.Contains(b, []byte(known)) {
			names = append(names, strings.TrimPrefix(path, n.Dir))
		}
		return err
	}))
	return names
}

func (w *world) replicas() (list []*onebox.Node) {
	for _, n := range w.Nodes {
		if n.Kind == onebox.Replica {
			list = append(list, n)
		}
	}
	return list
}

// TestEncryptLivingCluster enables encryption one server at a time under load. No operation fails,
// and in the end no file contains plaintext. Then a server is given a wrong key.
func TestEncryptLivingCluster(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	fromPlain(t)
	w := open(t, onebox.Options{})
	tb, err := w.client.OpenTable(testcluster.Context(t), table)
	w.Must(err)
	const records = 500
	write := func(from int) {
		for i := from; i < from+records; i++ {
			w.Must(tb.Set(testcluster.Context(t), fmt.Appendf(nil, "key %d", i), sortKey, fmt.Appendf(nil, "%s, %d", known, i)))
		}
	}
	write(0)
	for _, n := range w.replicas() {
		if len(w.shown(n)) == 0 {
			t.Fatalf("%s shows nothing before, so what follows proves nothing", n.Name)
		}
	}

	key := filepath.Join(t.TempDir(), "master.key")
	w.Must(os.WriteFile(key, []byte("\xef\xbb\xbf"+strings.Repeat("0f", 32)+"\r\n"), 0o600))
	p := w.patient()
	for _, n := range w.replicas() {
		w.encrypted(n, key)
		w.restart(n.Name)
	}
	write(records)
	for _, n := range w.replicas() {
		w.Must(testenv.Poll(4*testcluster.Timeout, func() error {
			if names := w.shown(n); len(names) > 0 {
				return fmt.Errorf("%s still shows the text in %q", n.Name, names)
			}
			return nil
		}))
	}
	p.end()
	times, failed := p.take()
	w.report("clients while the cluster is encrypted", times, failed)
	w.demand(failed, 0)
	read := func() {
		for i := range 2 * records {
			got, err := tb.Get(testcluster.Context(t), fmt.Appendf(nil, "key %d", i), sortKey)
			if want := fmt.Sprintf("%s, %d", known, i); err != nil || string(got) != want {
				t.Fatalf("record %d is %q, %v", i, got, err)
			}
		}
	}
	read()

	// With a wrong key a server does not start, says why, and leaves everything as it is.
	n := w.replicas()[0]
	w.finish(w.admin().Drain(testcluster.Context(t), n.Address))
	w.Must(w.Kill(n.Name))
	before := sizes(t, filepath.Join(n.Dir, "data"))
	w.Must(os.WriteFile(key, []byte(strings.Repeat("0e", 32)), 0o600))
	if err := w.Start(n.Name); err == nil {
		t.Error("a server started with the wrong key")
	}
	log, err := os.ReadFile(n.Log())
	w.Must(err)
	if !bytes.Contains(log, []byte("is locked with the master key")) {
		t.Errorf("the log does not name the cause:\n%s", log[max(0, len(log)-1000):])
	}
	if after := sizes(t, filepath.Join(n.Dir, "data")); after != before {
		t.Errorf("the start changed the data:\n%s\nbefore:\n%s", after, before)
	}
	w.Must(os.WriteFile(key, []byte(strings.Repeat("0f", 32)), 0o600))
	w.Must(w.Start(n.Name))
	w.Settle()
	read()
}

// sizes lists the files below a directory with their sizes and times.
func sizes(t *testing.T, dir string) string {
	t.Helper()
	var list strings.Builder
	if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			fmt.Fprintln(&list, path, info.Size(), info.ModTime())
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return list.String()
}
