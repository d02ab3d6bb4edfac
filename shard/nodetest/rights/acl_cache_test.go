package shard

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"pegasus/engine/encryption"
	"pegasus/netcore/access"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/request/auth"
)

// readBook reads the ACL cache of a test node, encrypted or not.
func readBook(path string) (*access.Snapshot, error) {
	dir := filepath.Dir(path)
	vault, err := encryption.Unlock([]string{dir}, "", baseOptions(dir, 1, 0).Masters, false)
	if err != nil {
		return nil, err
	}
	var key *encryption.Key
	if vault != nil {
		key = &vault.Key
	}
	b, _, err := auth.LoadACLCache(path, key)
	return b, err
}

// The book is encrypted at the first start with encryption, before any meta server answers.
func TestBookIsEncryptedAtRest(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, guarded(t, access.Required), func(o *Options) { o.Encrypt = false })
	path := filepath.Join(c.dir, auth.ACLCacheFile)
	store := func(b *access.Snapshot) {
		c.tell(b)
		testenv.Eventually(t, "the book to be written", func() bool {
			stored, err := readBook(path)
			return err == nil && stored.Revision == b.Revision
		})
	}
	book := bookOf(t, 5)
	exposed := func() bool {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Contains(content, book.Tokens) || bytes.Contains(content, book.Users[0].Key.Stored)
	}
	store(book)
	if !exposed() {
		t.Fatal("the test does not find the secrets in a plain book")
	}
	c.meta.with(func() { c.meta.silent = true })
	c.opts.Encrypt = true
	for range 2 { // the second start reads the encrypted file
		guarded(t, access.Required)(&c.opts)
		c.restart(1)
		if _, err := c.enter("reader", "reader"); err != nil || exposed() {
			t.Fatalf("login: %v; secrets readable: %v", err, exposed())
		}
	}
	c.meta.with(func() { c.meta.silent = false })
	c.restart(1)
	changed := *book
	changed.Revision++
	store(&changed)
	if exposed() {
		t.Error("a changed book is readable")
	}
}
