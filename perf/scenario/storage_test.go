package scenario

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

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
