package transfer

import (
	"bytes"
	"testing"

	"pegasus/engine/encryption"
	"pegasus/netcore/disk"
)

// Both ends keep their files encrypted, each with its own key. An interrupted copy resumes file by
// file: no block of a partial file may be overwritten.
func TestBetweenEncryptedServers(t *testing.T) {
	t.Parallel()
	mem := disk.NewMem(2)
	from, to := encryption.Files(disk.NewMem(1), &encryption.Key{1}, true), encryption.Files(mem, &encryption.Key{2}, true)
	tr := randomTree(8, 4*BlockSize, 4*BlockSize, 100)
	_, addr := offered(t, tr, Options{FS: from})
	fetchPart(t, addr, "/dst", Options{FS: to, Window: 1}, 6*BlockSize)
	var last Progress
	_, err := Fetch(within(t), addr, testID, "/dst", Options{FS: to, Progress: func(p Progress) { last = p }})
	must(t, err)
	tr.check(t, to, "/dst")
	if last.Reused != 4*BlockSize && last.Reused != 4*BlockSize+100 {
		t.Errorf("%d bytes reused, want those of whole files", last.Reused)
	}
	for name, content := range tr {
		raw, err := disk.ReadFile(mem, "/dst/"+name)
		must(t, err)
		if bytes.Contains(raw, content[:32]) {
			t.Errorf("%s is plain", name)
		}
	}
}
