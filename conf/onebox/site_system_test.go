//go:build system

package onebox

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Three hosts on one machine, as loopback addresses. Only the data directories are changed, since
// they would coincide.
func TestSiteServes(t *testing.T) {
	t.Parallel()
	dir, net := t.TempDir(), fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
	s := Site{Name: "mine", Data: "/data", Hosts: []string{net + "1", net + "2", net + "3"}}
	if err := s.Write(dir); err != nil {
		t.Fatal(err)
	}
	box := filepath.Join(dir, "box")
	for i, host := range s.Hosts {
		for _, k := range []Kind{Meta, Replica} {
			text, err := os.ReadFile(filepath.Join(dir, host, k.String()+".toml"))
			if err != nil {
				t.Fatal(err)
			}
			local := strings.Replace(string(text), `"/data/`+k.String()+`"`, `"data"`, 1)
			if err := writeNode(box, k, i, local); err != nil {
				t.Fatal(err)
			}
		}
	}
	c := Start(t, Options{Dir: box, Tables: []Table{{"temp", 4, 3}}})
	if got := c.Metas(); !slices.Equal(got, s.MetaAddresses()) {
		t.Errorf("metas %v, want %v", got, s.MetaAddresses())
	}
	client, err := c.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	table, err := client.OpenTable(t.Context(), "temp")
	if err != nil {
		t.Fatal(err)
	}
	if err := table.Set(t.Context(), []byte("a"), []byte("b"), []byte("c")); err != nil {
		t.Fatal(err)
	}
	if value, err := table.Get(t.Context(), []byte("a"), []byte("b")); err != nil || string(value) != "c" {
		t.Errorf("got %q, %v", value, err)
	}
}
