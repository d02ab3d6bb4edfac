package tlsconn

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/netcore/tlsconn/securetest"
)

func TestTruncatedSecondBlockFailsLoadAndReload(t *testing.T) {
	dir, a := t.TempDir(), securetest.New(t, "a")
	f := Files{RevocationList: filepath.Join(dir, "crl.pem")}
	f.Certificate, f.Key, f.Authorities = a.Write(dir, "s")
	securetest.Put(t, f.RevocationList, a.Revoke())
	for _, path := range f.paths() {
		id, err := Load(f)
		if err != nil {
			t.Fatal(err)
		}
		intact, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		securetest.Put(t, path, slices.Concat(intact, intact[:len(intact)/2]))
		before := id.now.Load()
		_, loadErr := Load(f)
		_, _ = id.Reload() // the first failure is not reported
		_, reloadErr := id.Reload()
		for _, err := range []error{loadErr, reloadErr} {
			if err == nil || !strings.Contains(err.Error(), path+": block 2 ") {
				t.Errorf("%s: %v, want an error about block 2", path, err)
			}
		}
		if id.now.Load() != before {
			t.Errorf("%s: the truncated file is in use", path)
		}
		securetest.Put(t, path, slices.Concat([]byte("\ufeff"), intact))
		if changed, err := id.Reload(); !changed {
			t.Errorf("%s with a byte-order mark is not in use: %v", path, err)
		}
	}
}
