package files

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/testcluster"
)

// fakeWorld has the servers of package clienttest in place of real ones.
func fakeWorld(t *testing.T, c *clienttest.Cluster) *fixture.World {
	t.Helper()
	return &fixture.World{Tmp: t.TempDir(), Shell: fixture.ShellWith(t, "HOME="+t.TempDir(), "PEGASUS_METAS="+strings.Join(c.Metas(), ","))}
}

// recordsOf are the records of a table.
func recordsOf(t *testing.T, c *clienttest.Cluster) map[string]string {
	t.Helper()
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	table, err := client.OpenTable(ctx, c.Table)
	if err != nil {
		t.Fatal(err)
	}
	s, err := table.GetOrderedScanner(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for r, err := range s.All(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		all[string(r.HashKey)+"/"+string(r.SortKey)] = string(r.Value)
	}
	return all
}

// A killed import resumes with the same command: no record is lost, and no rejected row is lost or
// duplicated.
func TestKilledImportGoesOn(t *testing.T) {
	t.Parallel()
	c := clienttest.New(t, 1, 2, 4)
	w := fakeWorld(t, c)
	const rows = 30000
	rnd := rand.New(rand.NewPCG(1, 2))
	want := map[string]string{}
	rejected := 0
	var files []string
	for f := range 3 {
		var b bytes.Buffer
		b.WriteString("hash_key,sort_key,value,ttl\n")
		for i := range rows / 3 {
			if rnd.IntN(100) == 0 {
				fmt.Fprintf(&b, "bad%d-%d,s,v,soon\n", f, i)
				rejected++
				continue
			}
			key, v := rnd.IntN(rows), fmt.Sprintf("%d-%d", f, i)
			fmt.Fprintf(&b, "user%d,s%d,%s,\n", key/3, key%3, v)
			want[fmt.Sprintf("user%d/s%d", key/3, key%3)] = v // the last one counts
		}
		files = append(files, filepath.Join(w.Tmp, fmt.Sprintf("%d.csv", f)))
		if err := os.WriteFile(files[f], b.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	place, rejects := filepath.Join(w.Tmp, "place"), filepath.Join(w.Tmp, "rejects.csv")
	args := append([]string{"-t", c.Table, "import", "-j", "--rejects", rejects, "--resume", place, "--rate", "15000"}, files...)
	for kills := 0; ; kills++ {
		killed, out, err := killAfter(t, w, c, 1000*kills+rnd.IntN(3000), args...)
		if killed {
			continue
		}
		if kills == 0 {
			t.Errorf("ended after %d kills", kills)
		}
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != 5 {
			t.Fatalf("%v\n%s", err, out)
		}
		var said struct{ Written, Rejected int }
		if err := json.Unmarshal(out, &said); err != nil || said.Written != rows-rejected || said.Rejected != rejected {
			t.Errorf("want %d written and %d rejected: %v\n%s", rows-rejected, rejected, err, out)
		}
		break
	}
	got := recordsOf(t, c)
	if len(got) != len(want) {
		t.Errorf("%d records, want %d", len(got), len(want))
	}
	for k, v := range want {
		if got[k] != v {
			t.Fatalf("%s is %q, want %q", k, got[k], v)
		}
	}
	text, err := os.ReadFile(rejects)
	if err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(string(text), "\n"); lines != rejected+1 {
		t.Errorf("%d rejected rows, want %d", lines-1, rejected)
	}
	if _, err := os.Stat(place); err == nil {
		t.Error("the file of --resume is left")
	}
}

// A killed export resumes too, and finally has each record once.
func TestKilledExportGoesOn(t *testing.T) {
	t.Parallel()
	c := clienttest.New(t, 1, 2, 16)
	w := fakeWorld(t, c)
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	table, err := client.OpenTable(t.Context(), c.Table)
	if err != nil {
		t.Fatal(err)
	}
	const rows = 10000
	load := table.NewBulkWriter(nil)
	for i := range rows {
		if err := load.Set(t.Context(), fmt.Appendf(nil, "user%d", i), nil, []byte("v"), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := load.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	rnd := rand.New(rand.NewPCG(3, 4))
	for _, name := range []string{"out.csv.gz", "out/"} {
		kills := 0
		for ; ; kills++ {
			killed, out, err := killAfter(t, w, c, 2*kills+rnd.IntN(6), "-t", c.Table, "export", w.Tmp+"/"+name, "--format", "csv.gz",
				"--resume", filepath.Join(w.Tmp, "export.place"), "--rate", "5000", "--parallel", "2")
			if killed {
				continue
			} else if err != nil {
				t.Fatalf("%s after %d kills: %v\n%s", name, kills, err, out)
			}
			break
		}
		if all := fixture.RecordsIn(t, filepath.Join(w.Tmp, name)); len(all) != rows || kills == 0 {
			t.Errorf("%s: %d records after %d kills", name, len(all), kills)
		}
	}
}
