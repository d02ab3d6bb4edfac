package testcluster

import (
	"debug/buildinfo"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"pegasus/conf/onebox"
	"pegasus/netcore/holdpoint"
	"pegasus/netcore/testenv"
)

// Hold keeps a background step from running on all servers of a cluster.
type Hold struct {
	cluster *Cluster
	point   holdpoint.Point
}

// Hold sets a hold. Without hold points, it skips the test on a release build, and otherwise ends
// it as testenv.Missing does.
func (c *Cluster) Hold(point holdpoint.Point) Hold {
	c.t.Helper()
	build, err := buildinfo.ReadFile(onebox.Program(c.t, "shard/pegasus-replica"))
	c.Must(err)
	hasTag := func(tag string) bool {
		return slices.ContainsFunc(build.Settings, func(s debug.BuildSetting) bool {
			return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), tag)
		})
	}
	switch {
	case hasTag(holdpoint.Tag):
	case hasTag("release"):
		c.t.Skip("a release has no hold points")
	default:
		testenv.Missing(c.t, "a server with hold points", "run `make test RUN="+topLevel(c.t)+"`")
	}
	for _, n := range c.Nodes {
		c.Must(os.RemoveAll(filepath.Join(n.Dir, point.ReachedFile())))
		c.Must(os.WriteFile(filepath.Join(n.Dir, point.HoldFile()), nil, 0o644))
	}
	return Hold{c, point}
}

// Await waits until a server has reached the point, and returns its name.
func (h Hold) Await() (server string) {
	h.cluster.t.Helper()
	testenv.Eventually(h.cluster.t, "a server to reach "+string(h.point), func() bool {
		return slices.ContainsFunc(h.cluster.Nodes, func(n *onebox.Node) bool {
			server = n.Name
			_, err := os.Stat(filepath.Join(n.Dir, h.point.ReachedFile()))
			return err == nil
		})
	})
	return server
}

// Release lets the step run.
func (h Hold) Release() {
	h.cluster.t.Helper()
	for _, n := range h.cluster.Nodes {
		h.cluster.Must(os.Remove(filepath.Join(n.Dir, h.point.HoldFile())))
	}
}
