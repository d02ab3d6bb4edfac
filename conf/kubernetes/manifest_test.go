package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/conf"
)

// manifests holds the objects of pegasus.yaml as text; every value that the tests need is on a
// single line.
type manifests []string

func load(t *testing.T, path string) manifests {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(string(text), "\n---\n")
}

// object returns the object of that kind and name.
func (m manifests) object(t *testing.T, kind, name string) string {
	t.Helper()
	for _, o := range m {
		if strings.Contains(o, "\nkind: "+kind+"\nmetadata:\n  name: "+name+"\n") {
			return o
		}
	}
	t.Fatalf("pegasus.yaml has no %s %s", kind, name)
	return ""
}

// file returns a file of a ConfigMap.
func (m manifests) file(t *testing.T, object, name string) string {
	t.Helper()
	_, text, ok := strings.Cut(m.object(t, "ConfigMap", object), "\n  "+name+": |\n")
	if !ok {
		t.Fatalf("the ConfigMap %s has no %s", object, name)
	}
	return strings.TrimPrefix(strings.ReplaceAll("\n"+text, "\n    ", "\n"), "\n")
}

// Every pod finds itself in the files that all of them share.
func TestConfigurationOfPods(t *testing.T) {
	objects := load(t, "pegasus.yaml")
	t.Setenv("POD_NAMESPACE", "shop")
	for _, name := range []string{"pegasus-meta-0", "pegasus-meta-1", "pegasus-meta-2"} {
		t.Setenv("POD_NAME", name)
		c, err := conf.LoadMeta(written(t, objects.file(t, "pegasus-meta", "meta.toml")))
		if err != nil {
			t.Fatal(err)
		}
		host := name + ".pegasus-meta.shop.svc.cluster.local"
		if want := (conf.Peer{Address: host + ":34601", Raft: host + ":34611"}); len(c.Peers) != 3 || c.Self() != want {
			t.Errorf("%s is %v among %v", name, c.Self(), c.Peers)
		}
	}
	t.Setenv("POD_NAME", "pegasus-replica-2")
	c, err := conf.LoadReplica(written(t, objects.file(t, "pegasus-replica", "replica.toml")))
	if err != nil {
		t.Fatal(err)
	}
	if want := "pegasus-replica-2.pegasus-replica.shop.svc.cluster.local:34801"; c.Node.Advertise != want || len(c.Metas) != 3 {
		t.Errorf("advertised %s, metas %v", c.Node.Advertise, c.Metas)
	}
}

func written(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.toml")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}
