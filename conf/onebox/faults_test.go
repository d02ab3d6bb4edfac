package onebox

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func refused(t *testing.T, what string, err error) {
	t.Helper()
	if err == nil {
		t.Errorf("%s was accepted", what)
	}
}

func TestKillAndStartTogether(t *testing.T) {
	t.Parallel()
	c := laidOut(t)
	names := []string{"meta1", "meta2", "meta3"}
	refused(t, "a kill of nodes that do not run", c.Kill(names...))
	must(t, c.Start(names...))
	refused(t, "a start of nodes that run", c.Start(names...))
	refused(t, "a name that nobody has", c.Kill("meta1", "meta9"))
	must(t, c.Kill(names...))
	for _, n := range c.Nodes {
		if n.PID() != 0 {
			t.Errorf("%s lives", n.Name)
		}
	}
}

// state is the letter of the process in the kernel's list, "T" when it is paused.
func state(t *testing.T, n *Node) string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.PID()))
	must(t, err)
	_, rest, _ := strings.Cut(string(text), ") ")
	return rest[:1]
}

func TestPause(t *testing.T) {
	t.Parallel()
	c := laidOut(t)
	n := c.Nodes[0]
	refused(t, "a pause of a node that does not run", c.Pause(n.Name))
	must(t, c.Start(n.Name))
	must(t, c.Pause(n.Name))
	if s := state(t, n); s != "T" {
		t.Errorf("the process is in state %s", s)
	}
	must(t, c.Resume(n.Name))
	must(t, c.waitServing(deadline(t, Timeout), []*Node{n}))

	// A paused node can be stopped in the orderly way, and killed.
	must(t, c.Pause(n.Name))
	must(t, c.stop(deadline(t, Timeout), n))
	must(t, c.Start(n.Name))
	must(t, c.Pause(n.Name))
	must(t, c.Kill(n.Name))
}

func TestWipeData(t *testing.T) {
	t.Parallel()
	c := laidOut(t)
	for _, name := range []string{"meta1", "replica2"} {
		n, err := c.Node(name)
		must(t, err)
		kept := filepath.Join(n.Dir, "data", "shard0", "record")
		must(t, os.MkdirAll(filepath.Dir(kept), 0o755))
		must(t, os.WriteFile(kept, nil, 0o644))
		must(t, c.WipeData(name))
		if _, err := os.Stat(filepath.Join(n.Dir, "data")); !os.IsNotExist(err) {
			t.Errorf("the data of %s is there: %v", name, err)
		}
		if _, err := os.Stat(n.Config()); err != nil {
			t.Error(err)
		}
	}
	elsewhere := t.TempDir()
	n := c.Nodes[0]
	text := mustRead(t, n.Config())
	must(t, os.WriteFile(n.Config(), []byte(strings.Replace(text, `"data"`, fmt.Sprintf("%q", elsewhere), 1)), 0o644))
	refused(t, "to wipe a folder outside of the cluster", c.WipeData(n.Name))
	if _, err := os.Stat(elsewhere); err != nil {
		t.Error(err)
	}
	must(t, os.WriteFile(n.Config(), []byte(text), 0o644))
	must(t, c.Start(n.Name))
	refused(t, "to wipe a node that runs", c.WipeData(n.Name))
}

func TestExtraConfiguration(t *testing.T) {
	t.Parallel()
	o := Options{Dir: t.TempDir(), Bin: "bin", MetaExtra: "[cluster]\nlive_percentage = 7", ReplicaExtra: "[requests]\niteration_time = \"7s\""}
	must(t, o.ensureDefaults())
	_, err := layOut(&o)
	must(t, err)
	nodes, err := findNodes(o.Dir)
	must(t, err)
	for _, n := range nodes {
		if text := mustRead(t, n.Config()); !strings.Contains(text, "= 7") && !strings.Contains(text, `= "7s"`) {
			t.Errorf("%s lacks what was added:\n%s", n.Name, text)
		}
	}
}
