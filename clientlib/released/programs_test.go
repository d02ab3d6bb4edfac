//go:build system

package released

import (
	"context"
	"fmt"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// splitGrown creates and splits table "grown", which the program of f1a3362 expects.
func splitGrown(t *testing.T, c *onebox.Cluster) {
	t.Helper()
	client := dial(t, c)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testenv.Timeout)
	defer cancel()
	if _, err := client.CreateTable(ctx, clientlib.TableSpec{Name: "grown", Partitions: 2, Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	if err := client.WaitHealthy(ctx, "grown", 3); err != nil {
		t.Fatal(err)
	}
	a := admin.New(client)
	if err := a.Split(ctx, "grown", 4); err != nil {
		t.Fatal(err)
	}
	testenv.Succeeds(t, "the end of the split", func() error {
		if _, parents, err := a.SplitStatus(ctx, "grown"); err == nil || len(parents) > 0 {
			return fmt.Errorf("table grown is still being split: %v", parents)
		}
		return nil
	})
}

// TestRedisProgram fills a new cluster with each program, and reads everything back.
func TestRedisProgram(t *testing.T) {
	t.Parallel()
	for _, r := range redisReleases {
		t.Run(r.commit, r.fillNewCluster)
	}
}

func (r redisRelease) fillNewCluster(t *testing.T) {
	t.Parallel()
	c := start(t, onebox.Options{
		Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}, Redis: true, Steady: true,
	})
	client := dial(t, c)
	defer client.Close()
	for _, spec := range r.tables[1:] { // onebox creates no table with a layout
		_, err := client.CreateTable(t.Context(), spec)
		must(t, err)
	}
	program := compile(t, r.commit)
	r.runOnRedisTables(t, c, program, "write")
	r.runOnRedisTables(t, c, program, "check")
}

// TestPrograms compiles what was written against the client of earlier releases and has it fill a
// new cluster.
func TestPrograms(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			c := start(t, onebox.Options{NoTables: true, Steady: true})
			if release == "f1a3362" {
				splitGrown(t, c)
			}
			run(t, c, compile(t, release), "write")
		})
	}
}
