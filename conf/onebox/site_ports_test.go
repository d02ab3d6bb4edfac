package onebox

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"pegasus/conf"
)

// A new cluster gets a port per event loop. A host that is added to a cluster without them gets
// none.
func TestSiteShardPorts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := Site{Name: "mine", Data: "/data", Metas: 1}
	add := func(host string, want int) string {
		t.Helper()
		s.Hosts = append(s.Hosts, host)
		if err := s.Write(dir); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, host, "replica.toml")
		c, err := conf.LoadReplica(path)
		if err != nil {
			t.Fatal(err)
		}
		if c.Node.ShardPortBase != want {
			t.Errorf("%s: shard_port_base %d, want %d", host, c.Node.ShardPortBase, want)
		}
		return path
	}
	for _, path := range []string{add("a", 24810), add("b", 24810)} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, regexp.MustCompile(`shard_port_base.*\n`).ReplaceAll(text, nil), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	add("c", 0)
}

// The files of a site without a fixed copy port and a Sentinel port stay valid when it grows.
func TestSiteWithoutOptionalPortsGrows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := Site{Name: "mine", Data: "/data", Hosts: []string{"a"}, RedisPort: 6379, RedisTables: []string{"t"}, SentinelPort: 26379}
	firstPorts := func() (ports []int) {
		for _, p := range s.Ports(dir) {
			ports = append(ports, p.First)
		}
		return ports
	}
	must(t, s.Write(dir))
	if got := firstPorts(); !slices.Equal(got, []int{34601, 34611, 34801, 24801, 24810, 6379, 26379}) {
		t.Errorf("a new site has the ports %v", got)
	}
	path := filepath.Join(dir, "a", "replica.toml")
	text, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, regexp.MustCompile(`(\n\[replication\]\ntransfer|sentinel)_listen.*\n`).ReplaceAll(text, nil), 0o644))
	s.Hosts = append(s.Hosts, "b")
	must(t, s.Write(dir))
	if got := firstPorts(); !slices.Equal(got, []int{34601, 34611, 34801, 0, 24810, 6379}) {
		t.Errorf("an older site has the ports %v", got)
	}
}
