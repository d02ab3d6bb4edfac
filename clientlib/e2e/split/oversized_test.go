package split

import (
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

func TestSetLayoutObjectsToRequestsOfAnEarlierPrimary(t *testing.T) {
	simulated.Run(t, testSetLayoutObjectsToRequestsOfAnEarlierPrimary)
}

func testSetLayoutObjectsToRequestsOfAnEarlierPrimary(t *testing.T) {
	w := fixture.Start(t, onebox.Options{
		Steady: true, Metas: 1, Replicas: 2, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 2}},
	})
	w.Script(t, "the layout single", "pegasus-shell set_layout temp single --yes")
	port := fixture.DialRedis(t, redisPort(t, w))
	port.Must("SET", "a", strings.Repeat("v", 1<<20))
	for _, other := range []string{"{a}same", "other"} {
		port.Must("MULTI")
		for range 100 {
			port.Must("STRLEN", "a")
		}
		port.Must("GET", other)
		port.Must("EXEC")
	}
	objects := func() {
		t.Helper()
		w.Fails(t, "pegasus-shell set_layout temp spread --yes", "size limits of spread: 1; the count covers the time since")
		w.Fails(t, "pegasus-shell set_layout temp spread --yes", `MULTI on "a" and "other"`)
	}
	objects()
	client, err := w.Cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	members := func() (primary string, secondaries []string) {
		config, err := client.QueryConfig(t.Context(), "temp")
		if err != nil {
			t.Fatal(err)
		}
		return clustercmd.PrimaryOf(&config.Partitions[0]), clustercmd.SecondariesOf(&config.Partitions[0])
	}
	old, _ := members()
	w.Script(t, "a new primary", "pegasus-shell drain "+old+" --yes --wait\npegasus-shell return_node "+old)
	testenv.Eventually(t, "the old primary is a secondary", func() bool {
		_, secondaries := members()
		return slices.Contains(secondaries, old)
	})
	objects()
	if out := w.Script(t, "the override", "pegasus-shell set_layout temp spread --yes --force"); !strings.Contains(out, "has the layout spread") {
		t.Error(out)
	}
}
