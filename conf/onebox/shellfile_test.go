package onebox

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyUneditedSectionsAtTheAddressAreStale(t *testing.T) {
	t.Parallel()
	at := func(dir, address string) *Cluster {
		return &Cluster{Dir: dir, Nodes: []*Node{{Kind: Meta, Address: address}}}
	}
	stale := at("/data/stale", "127.0.0.1:1")
	kept := "[[clusters]]\nname = \"mine\"\nmetas = [\"127.0.0.1:1\"]\n" + at("/data/other", "127.0.0.1:12").shellPart() +
		at("/data/edited", "127.0.0.1:1").shellPart() + "tls_server_name = \"db\"\n"
	path := filepath.Join(t.TempDir(), "shell.toml")
	if err := os.WriteFile(path, []byte(kept+stale.shellPart()+stale.shellAlias()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := RemoveStaleShellConfig(path, "127.0.0.1:1"); err != nil {
		t.Fatal(err)
	}
	if after, err := os.ReadFile(path); string(after) != kept {
		t.Errorf("left %q, %v; want %q", after, err, kept)
	}
}
