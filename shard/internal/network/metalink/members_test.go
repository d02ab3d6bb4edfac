package metalink

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.uber.org/zap"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func TestMembersAreRememberedAcrossRestarts(t *testing.T) {
	dirs, cluster := []string{t.TempDir(), t.TempDir()}, proto.ClusterUUID{1}
	start := func(cluster proto.ClusterUUID, configured ...string) *Members {
		m := &Members{Configured: configured, Dirs: func() []string { return dirs }, Logger: zap.NewNop()}
		m.Restore(cluster)
		return m
	}
	expect := func(situation string, got []string, want ...string) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", situation, got, want)
		}
	}
	m := start(cluster, "a:1")
	m.learn(cluster, "b:1", []string{"b:1", "c:1"})
	m.Write()
	expect("running", m.Current(), "b:1", "c:1")
	expect("running, with the configured ones", m.All(), "b:1", "c:1", "a:1")
	expect("the old configuration", start(cluster, "a:1").Current(), "b:1", "c:1")
	expect("an updated configuration", start(cluster, "c:1").Current(), "b:1", "c:1")
	expect("the configuration of another group", start(cluster, "x:1").Current(), "x:1")
	expect("another cluster", start(proto.ClusterUUID{2}, "a:1").Current(), "a:1")
	testenv.Must(t, os.WriteFile(filepath.Join(dirs[0], MembersFile), []byte(`{"metas":[`), 0o644))
	expect("one damaged file", start(cluster, "a:1").Current(), "b:1", "c:1")
}

func TestConfiguredAddressOfTheLeaderIsKept(t *testing.T) {
	m := &Members{Configured: []string{"nat:1"}}
	m.learn(proto.ClusterUUID{1}, "nat:1", []string{"inside:1"})
	if got := m.Current(); !slices.Contains(got, "nat:1") {
		t.Errorf("got %v", got)
	}
}
