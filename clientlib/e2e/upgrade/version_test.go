package upgrade

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func wantClusterVersion(t *testing.T, w *fixture.World, v proto.ClusterVersion) {
	t.Helper()
	w.AwaitSuccess(t, fmt.Sprintf(`pegasus-shell cluster_info | grep -E '^cluster_version\W+%d$'`, v))
	for path, text := range map[string]string{"/metrics": `pegasus_meta_cluster_version\S* %d\n`, "/api/v1/overview": `"cluster_version": ?%d\b`} {
		want := regexp.MustCompile(fmt.Sprintf(text, v))
		testenv.Eventually(t, "the cluster version in "+path, func() bool {
			return slices.ContainsFunc(w.Cluster.Metas(), func(meta string) bool { return want.MatchString(fixture.PageAt(meta, path)) })
		})
	}
}

// digests returns a checksum of each file below a directory.
func digests(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	sums := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		sums[path] = sha256.Sum256(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

// wantRefusal runs the program in bin on the data of a stopped server, which must stay unchanged.
func wantRefusal(t *testing.T, bin string, n *onebox.Node, message string) {
	t.Helper()
	data := filepath.Join(n.Dir, "data")
	before := digests(t, data)
	out, err := exec.CommandContext(testcluster.Context(t), filepath.Join(bin, "pegasus-"+n.Kind.String()), "--config", n.Config()).CombinedOutput()
	if err == nil || !strings.Contains(string(out), message) {
		t.Errorf("%s: %v, want %q in\n%s", n.Name, err, message, out)
	}
	if !maps.Equal(before, digests(t, data)) {
		t.Errorf("%s has changed the directory that it refuses", n.Name)
	}
}

var storedStamp = regexp.MustCompile(`"version": ?\d+,\s*"release": ?"[^"]*"`)

// awaitStamp waits until a server has stored the cluster version, and returns that file.
func awaitStamp(t *testing.T, n *onebox.Node) (path string, content []byte) {
	t.Helper()
	path = filepath.Join(n.Dir, "data", map[onebox.Kind]string{onebox.Meta: "cluster_version.json", onebox.Replica: "node.json"}[n.Kind])
	testenv.Eventually(t, "the cluster version in "+path, func() bool {
		content, _ = os.ReadFile(path)
		return storedStamp.Match(content)
	})
	return path, content
}

func TestDirectoriesOfANewerReleaseAreRefused(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}})
	wantClusterVersion(t, w, clusterversion.Latest)
	for _, n := range w.Cluster.Nodes {
		path, content := awaitStamp(t, n)
		w.Cluster.Must(w.Cluster.Kill(n.Name))
		w.Cluster.Must(os.WriteFile(path, storedStamp.ReplaceAll(content, []byte(`"version":99,"release":"9.0.0"`)), 0o644))
		wantRefusal(t, onebox.Daemons(t), n, "needs release 9.0.0")
	}
}

// A stream has a format that release 1.2.0 misreads. Without an earlier release, or with a later
// one than that, it arrives at once.
func TestUpgradeOfAReceiver(t *testing.T) {
	t.Parallel()
	old, version := oldRelease(t)
	if version < clusterversion.AccessControlAndRedis {
		t.Skip("the release has no Redis keys")
	}
	installed := programs(t.TempDir())
	installed.install(t, old)
	o := onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}, Redis: true}
	here := fixture.Start(t, o)
	o.Bin, o.Redis = string(installed), false
	there := fixture.Start(t, o)
	there.Succeeds(t, "pegasus-shell add_cluster here 1 "+here.Cluster.Metas()[0]+" --own_id 2")
	here.Succeeds(t, "pegasus-shell add_cluster there 2 "+there.Cluster.Metas()[0]+" --own_id 1\npegasus-shell add_dup temp there --wait -r 1")
	ports, err := here.Cluster.Redis()
	here.Cluster.Must(err)
	if reply := redistest.Dial(t, ports[0]).Do("XADD events 1-1 n 1"); reply != "$3\r\n1-1\r\n" {
		t.Fatal(reply)
	}
	if version < clusterversion.ExtendedRedisKeys {
		here.AwaitSuccess(t, "pegasus-shell query_dup temp -d", "waiting for an upgrade of the other cluster", "release 1.3.0")
		if got := fixture.Contents(t, there, "temp"); len(got) > 0 {
			t.Errorf("the old cluster has received %q", got)
		}
		installed.install(t, onebox.Daemons(t))
		for _, n := range there.Cluster.Nodes {
			there.Cluster.Must(there.Cluster.Restart(n.Name))
		}
	}
	fixture.AwaitEqual(t, "the stream to arrive", func() (a, b map[string]string) {
		return fixture.Contents(t, there, "temp"), fixture.Contents(t, here, "temp")
	})
}

func TestUpgradeOfADevelopmentServer(t *testing.T) {
	t.Parallel()
	old, version := oldRelease(t)
	if version < clusterversion.Baseline || version == clusterversion.Latest {
		t.Skip("needs an earlier release with a development server: make upgrade-test RELEASE=1.3.0")
	}
	dir := t.TempDir()
	for _, bin := range []string{old, onebox.Daemons(t)} {
		dev, err := onebox.StartDev(testcluster.Context(t), onebox.DevOptions{Dir: dir, Bin: bin, FreePorts: true})
		if err != nil {
			t.Fatal(err)
		}
		var status admin.VersionStatus
		client, err := clientlib.Dial(clientlib.Options{Metas: []string{dev.Meta}})
		if err == nil {
			status, err = admin.New(client).ClusterVersion(testcluster.Context(t))
			client.Close()
		}
		if err = errors.Join(err, dev.Stop()); err != nil || (status.Version == clusterversion.Latest) != (bin != old) {
			t.Fatalf("with the programs in %s: %+v, %v", bin, status, err)
		}
	}
}
