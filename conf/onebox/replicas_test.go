//go:build system

package onebox

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// A production cluster whose other servers have not registered yet keeps the default of 3 replicas.
func TestNoFewerReplicasByDefault(t *testing.T) {
	t.Parallel()
	c := &Cluster{Dir: t.TempDir(), bin: Daemons(t), progress: io.Discard, spawn: newDyingSpawner(), ports: &reservation{}}
	t.Cleanup(func() { must(t, (&Dev{cluster: c}).Stop()) })
	p, err := (&DevOptions{Dir: c.Dir, FreePorts: true}).plan(c.ports)
	must(t, err)
	for kind, text := range map[Kind]string{Meta: p.metaFile(), Replica: p.replicaFile()} {
		must(t, writeNode(c.Dir, kind, 0, strings.Replace(text, `"onebox"`, `"shop"`, 1)))
	}
	c.Nodes, err = findNodes(c.Dir)
	must(t, err)
	for _, n := range c.Nodes {
		must(t, c.start(n))
	}
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas(), Timeout: Timeout})
	must(t, err)
	defer client.Close()
	testenv.Eventually(t, "the replica server registers", func() bool {
		nodes, _ := client.ListNodes(t.Context(), proto.NodeAlive)
		return len(nodes) == 1
	})
	testenv.Succeeds(t, "the refusal", func() error {
		_, err := client.CreateTable(t.Context(), clientlib.TableSpec{Name: "orders"})
		if err == nil {
			t.Fatal("the table was created")
		}
		if !strings.Contains(err.Error(), "3 replicas: only 1 replica servers are alive; start the others") {
			return fmt.Errorf("another error: %w", err)
		}
		return nil
	})
	testenv.Succeeds(t, "a table with an explicit replica count", func() error {
		_, err := client.CreateTable(t.Context(), clientlib.TableSpec{Name: "orders", Replicas: 1, IfMissing: true})
		return err
	})
}
