//go:build system

package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// apiServer serves the part of the Kubernetes API that Helm needs to look up objects, which are
// given by path. It returns the path of a kubeconfig file.
func apiServer(t *testing.T, objects map[string]string) string {
	resources := func(groupVersion string, kinds ...string) string {
		for i, kind := range kinds {
			kinds[i] = fmt.Sprintf(`{"name": "%ss", "kind": %q, "namespaced": true, "verbs": ["get", "list"]}`, strings.ToLower(kind), kind)
		}
		return fmt.Sprintf(`{"kind": "APIResourceList", "groupVersion": %q, "resources": [%s]}`, groupVersion, strings.Join(kinds, ","))
	}
	replies := map[string]string{
		"/version": `{"major": "1", "minor": "33", "gitVersion": "v1.33.0"}`,
		"/api":     `{"kind": "APIVersions", "versions": ["v1"]}`,
		"/apis": `{"kind": "APIGroupList", "groups": [
			{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]},
			{"name": "policy", "versions": [{"groupVersion": "policy/v1", "version": "v1"}]}]}`,
		"/api/v1":         resources("v1", "Service", "ConfigMap", "Secret", "ServiceAccount", "PersistentVolumeClaim"),
		"/apis/apps/v1":   resources("apps/v1", "StatefulSet"),
		"/apis/policy/v1": resources("policy/v1", "PodDisruptionBudget"),
	}
	maps.Copy(replies, objects)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reply, ok := replies[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, reply)
	}))
	t.Cleanup(server.Close)
	return written(t, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test"}}]}`, server.URL))
}

// renderBeside renders the chart for a cluster that has the objects.
func renderBeside(t *testing.T, objects map[string]string, values string) ([]byte, error) {
	cmd := exec.Command(testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm")), "template", "pegasus", "chart", "--dry-run=server",
		"--disable-openapi-validation", "--take-ownership", "--namespace", "shop", "--kubeconfig", apiServer(t, objects), "--set", values)
	cmd.Env = []string{"HOME=" + t.TempDir()} // HELM_KUBEAPISERVER would override the file
	return cmd.CombinedOutput()
}

func TestChartKeepsTheNumberOfMetaServers(t *testing.T) {
	three := load(t, "pegasus.yaml").file(t, "pegasus-meta", "meta.toml")
	for _, c := range []struct {
		name, config   string
		volumes, count int
		refused        bool
	}{
		{"a new cluster", "", 0, 1, false},
		{"no change", three, 3, 3, false},
		{"a volume is being replaced", three, 2, 3, false},
		{"fewer", three, 3, 1, true},
		{"more", three, 3, 5, true},
		{"a reinstall", "", 3, 3, false},
		{"a reinstall with fewer", "", 3, 1, true},
	} {
		claims := []string{`{"metadata": {"name": "data-other-meta-0"}}`}
		for i := range c.volumes {
			claims = append(claims, fmt.Sprintf(`{"metadata": {"name": "data-pegasus-meta-%d"}}`, i))
		}
		objects := map[string]string{
			inNamespace + "persistentvolumeclaims": `{"apiVersion": "v1", "kind": "PersistentVolumeClaimList", "items": [` + strings.Join(claims, ",") + `]}`,
		}
		if c.config != "" {
			objects[inNamespace+"configmaps/pegasus-meta"] = fmt.Sprintf(`{"apiVersion": "v1", "kind": "ConfigMap", "data": {"meta.toml": %q}}`, c.config)
		}
		out, err := renderBeside(t, objects, fmt.Sprint("meta.count=", c.count))
		if refused := strings.Contains(string(out), fmt.Sprint("cannot change from 3 to ", c.count)); refused != c.refused || (err != nil) != c.refused {
			t.Errorf("%s: %v\n%.500s", c.name, err, out)
		}
	}
}

func TestChartKeepsInstalledStatefulSets(t *testing.T) {
	labels := func(release, component, more string) string {
		return fmt.Sprintf(`"matchLabels": {"app.kubernetes.io/instance": %q, "app.kubernetes.io/component": %q%s}`, release, component, more)
	}
	unzoned, zoned := labels("pegasus", "replica", ""), labels("pegasus", "replica", `, "pegasus/zone": "a"`)
	const noZones, zones = "replica.count=3", "zones={a,b,c}"
	for _, c := range []struct {
		name, installed, values string
		refused                 bool
	}{
		{"still no zones", unzoned, noZones, false},
		{"the zone stays", zoned, zones, false},
		{"zones are introduced", unzoned, zones, true},
		{"zones are given up", zoned, noZones, true},
		{"the zone is replaced", zoned, "zones={b,c,d}", true},
		{"another release", labels("other", "replica", ""), zones, false},
		{"meta servers", labels("pegasus", "meta", ""), zones, false},
		{"a selector without labels", "", zones, false},
	} {
		out, err := renderBeside(t, map[string]string{
			"/apis/apps/v1/namespaces/shop/statefulsets": `{"apiVersion": "apps/v1", "kind": "StatefulSetList", "items": [
				{"metadata": {"name": "installed"}, "spec": {"selector": {` + c.installed + `}}}]}`,
		}, c.values)
		if refused := strings.Contains(string(out), "would remove the StatefulSet installed"); refused != c.refused || (err != nil) != c.refused {
			t.Errorf("%s: %v\n%.500s", c.name, err, out)
		}
	}
}
