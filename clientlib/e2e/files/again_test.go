package files

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// Files left by an import, an export or a bulk load must not mislead or block the next one.

// besideFake is a folder with in.csv, of which one row is bad, and a table of four partitions.
func besideFake(t *testing.T) (dir string, run func(commands, says string)) {
	c := clienttest.New(t, 1, 1, 4)
	w := fakeWorld(t, c)
	w.Env = append(w.Env, "TABLE="+c.Table, "PATH="+os.Getenv("PATH"))
	run = w.InFolder(t, w.Tmp)
	run(`{ echo hash_key,value,ttl; echo bad,v,soon; seq -f 'user%g,v,' 40; } >in.csv`, "")
	return w.Tmp, run
}

func TestExportIntoWhatIsThere(t *testing.T) {
	t.Parallel()
	dir, run := besideFake(t)
	run("$shell import in.csv --rejects r.csv || [ $? = 5 ]", "40 records")

	run("$shell export out/ --rate 1 & until ! kill -0 $! || [ -e out/part-00000.csv.part ]; do sleep 0.02; done; kill -9 $!; wait $! || true", "")
	run("! $shell import out", "has not ended")
	run("! $shell export out/", "--overwrite")
	run("$shell export out/ --overwrite --format jsonl; ls out | xargs", "part-00000.jsonl part-00001.jsonl part-00002.jsonl part-00003.jsonl\n")
	run("mkdir out/empty; $shell import out", "40 records")
	run("! $shell export out/ --overwrite", "an import would read everything")
	if n := len(fixture.RecordsIn(t, filepath.Join(dir, "out"))); n != 40 {
		t.Errorf("%d records are left", n)
	}

	run("mkfifo pipe.csv; wc -l <pipe.csv & $shell export pipe.csv --overwrite; wait; [ -p pipe.csv ]", "41\n")
}

func TestImportBesideItsOwnFiles(t *testing.T) {
	t.Parallel()
	dir, run := besideFake(t)
	run("! $shell import in.csv --rejects ./in.csv", "would be overwritten")
	run("! $shell import in.csv --rejects nowhere/r.csv", "there is no folder nowhere")
	run("printf rej >r.csv; $shell import in.csv --rejects r.csv || [ $? = 5 ]", "1 rejected")

	// The import's own files are in the folder that it reads.
	const again = "$shell import data --rejects data/r.csv --resume data/place"
	run("mkdir data; mv in.csv data; "+again+` --rate 4 &
until ! kill -0 $! || grep -qs '"rejected":1' data/place; do sleep 0.02; done; kill -9 $!; wait $! || true`, "")
	rejects := filepath.Join(dir, "data", "r.csv")
	kept, err := os.ReadFile(rejects)
	if err = errors.Join(err, os.Remove(rejects)); err != nil {
		t.Fatal(err)
	}
	run("! "+again, "lacks rows")
	if err := os.WriteFile(rejects, kept, 0o600); err != nil {
		t.Fatal(err)
	}
	run(again+" || [ $? = 5 ]", "40 records")
}

// On a cluster with TLS, logins and encryption at rest, two loads run back to back, and a backup
// contains their records.
func TestLoadsOfASecuredCluster(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Secure: true, Encrypted: true, Tables: []onebox.Table{{Name: "t", Partitions: 1, Replicas: 1}}})
	w.Env = append(w.Env, "TABLE=t", "TMPDIR="+filepath.Join(w.Cluster.Dir, "tmp"))
	run := w.InFolder(t, w.Cluster.Dir)
	run(`mkdir -p tmp/pegasus-bulk-files-killed; touch tmp/pegasus-bulk-files-killed/.in-use
for name in one two; do
	{ echo hash_key,value; seq -f "$name%g,a value that is secret" 5000; } | $shell bulk_files - -p local -r $name --config replica1/replica.toml --load
done
! grep -rl "that is secret" replica1`, "")
	// The servers read a table with a layout before they load it.
	run(`pegasus-shell create keys -r 1 -e redis.layout=single
printf 'hash_key,value\nk,v\n' | pegasus-shell -t keys bulk_files - -p local -r keys --config replica1/replica.toml --load`, "done")
	run("pegasus-shell backup t local --wait; $shell export all.csv --backup backups/onebox/1*", "10000 records")
	run(`$shell export slow.csv --backup backups/onebox/1* --rate 1 &
until ! kill -0 $! || [ -n "$(find tmp -name '*.sst')" ]; do sleep 0.02; done; kill -9 $!`, "")
	testenv.Eventually(t, "the temporary files to go", func() bool {
		left, err := os.ReadDir(filepath.Join(w.Cluster.Dir, "tmp"))
		return err == nil && len(left) == 0
	})
}
