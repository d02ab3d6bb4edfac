package rights

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"pegasus/engine/encryption"
	"pegasus/netcore/access"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/internal/request/auth"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// readBook reads the ACL cache of a test node, encrypted or not.
func readBook(path string) (*access.Snapshot, error) {
	dir := filepath.Dir(path)
	vault, err := encryption.Unlock([]string{dir}, "", nodetest.BaseOptions(dir, 1, 0).Masters, false)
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
	c := nodetest.NewCluster(t, 1, nodetest.Guarded(t, access.Required), func(o *shard.Options) { o.Encrypt = false })
	path := filepath.Join(c.Dir, auth.ACLCacheFile)
	store := func(b *access.Snapshot) {
		c.InstallACL(b)
		testenv.Eventually(t, "the book to be written", func() bool {
			stored, err := readBook(path)
			return err == nil && stored.Revision == b.Revision
		})
	}
	book := fixture.ACLSnapshot(t, 5)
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
	c.Meta.With(func() { c.Meta.Silent = true })
	c.Opts.Encrypt = true
	for range 2 { // the second start reads the encrypted file
		nodetest.Guarded(t, access.Required)(&c.Opts)
		c.Restart(1)
		if _, err := c.DialAs("reader", "reader"); err != nil || exposed() {
			t.Fatalf("login: %v; secrets readable: %v", err, exposed())
		}
	}
	c.Meta.With(func() { c.Meta.Silent = false })
	c.Restart(1)
	changed := *book
	changed.Revision++
	store(&changed)
	if exposed() {
		t.Error("a changed book is readable")
	}
}
