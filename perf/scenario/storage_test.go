package scenario

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"pegasus/conf/onebox"
)

// The scenario is strict, so its reads have found every record that they asked for.
func TestStorageScenario(t *testing.T) {
	t.Parallel()
	var stdout, stderr bytes.Buffer
	if err := run(t.Context(), []string{
		"--storage", "1,1024", "--size", "2", "--settle", "0", "--servers", "1", "--steady", "--bin", onebox.Daemons(t),
	}, &stdout, &stderr); err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	out, stores := stdout.String(), 1
	t.Log("\n" + out)
	if _, err := exec.LookPath("kvrocks"); err == nil {
		stores += len(kvrocksVariants)
	} else {
		wantRows(t, out, `not measured: .*kvrocks.*`, 1)
	}
	for _, size := range []string{"1KiB", "1MiB"} {
		wantRows(t, out, size+`, .* (load|overwrite)( +[0-9.]+){5}`, 2*stores)
		wantRows(t, out, size+`, .* read +- +-( +[0-9.]+){3}`, stores)
	}
}

func TestStorageWaitsUntilFilesStopChanging(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		r := storageRun{session: testSession(t, &options{settle: time.Minute}), dir: dir}
		began := time.Now()
		go func() {
			for _, name := range []string{"1.sst", "2.blob", "3.sst", "4.log"} {
				time.Sleep(50 * time.Second)
				r.check(os.WriteFile(filepath.Join(dir, name), make([]byte, 100), 0o600))
			}
		}()
		if size, took := r.settledFiles(), time.Since(began); size != 300 || took < 210*time.Second || took > 220*time.Second {
			t.Errorf("%d bytes after %v, want 300 a minute after the last store file", size, took)
		}
	})
}
