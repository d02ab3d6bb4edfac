package onebox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/conf"
)

func TestSitesThatCannotBe(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]Site{
		"no hosts":           {},
		"there twice":        {Hosts: []string{"a", "b", "A"}},
		"without a port":     {Hosts: []string{"a:34601"}},
		"link-local":         {Hosts: []string{"fe80::1"}},
		"want 1, 3 or 5":     {Hosts: []string{"a", "b"}, Metas: 2},
		"need as many hosts": {Hosts: []string{"a", "b"}, Metas: 3},
		"cluster_name":       {Hosts: []string{"a"}, Name: "my cluster"},
	} {
		dir := t.TempDir()
		if err := s.Write(dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %s", s, err, want)
		}
		if files, _ := filepath.Glob(filepath.Join(dir, "*", "*")); len(files) > 0 {
			t.Errorf("%+v left %v", s, files)
		}
	}
}

// Hosts can be added, and manual edits are preserved.
func TestSiteGrows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := Site{Name: "mine", Data: "/data", Hosts: []string{"a", "b", "c"}}
	if err := s.Write(dir); err != nil {
		t.Fatal(err)
	}
	s.Hosts = append(s.Hosts, "d")
	if err := s.Write(dir); err != nil {
		t.Fatal(err)
	}
	c, err := conf.LoadReplica(filepath.Join(dir, "d", "replica.toml"))
	if err != nil {
		t.Fatal(err)
	}
	if c.ClusterName != "mine" || !slices.Equal(c.Metas, s.MetaAddresses()) || c.Node.Listen != "d:34801" || c.Node.DataDirs[0] != "/data/replica" {
		t.Errorf("got %s", c)
	}
	if _, err := os.Stat(filepath.Join(dir, "d", "meta.toml")); !os.IsNotExist(err) {
		t.Errorf("the fourth host has a meta server: %v", err)
	}
	edited := filepath.Join(dir, "a", "replica.toml")
	if err := os.WriteFile(edited, []byte("# mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := s.Write(dir); err == nil || !strings.Contains(err.Error(), edited) {
		t.Errorf("an edited file: %v", err)
	}
}
