//go:build system

package kubernetes

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// apiServer serves the part of the Kubernetes API that Helm needs to look up one StatefulSet, and
// returns the path of a kubeconfig file for it.
func apiServer(t *testing.T, labels string) string {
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
		"/api/v1":         resources("v1", "Service", "ConfigMap", "Secret", "ServiceAccount"),
		"/apis/apps/v1":   resources("apps/v1", "StatefulSet"),
		"/apis/policy/v1": resources("policy/v1", "PodDisruptionBudget"),
		"/apis/apps/v1/namespaces/shop/statefulsets": `{"apiVersion": "apps/v1", "kind": "StatefulSetList", "items": [
			{"metadata": {"name": "installed"}, "spec": {"selector": {` + labels + `}}}]}`,
	}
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

func TestChartKeepsInstalledStatefulSets(t *testing.T) {
	helm := testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm"))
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
		cmd := exec.Command(helm, "template", "pegasus", "chart", "--dry-run=server", "--disable-openapi-validation",
			"--namespace", "shop", "--kubeconfig", apiServer(t, c.installed), "--set", c.values)
		cmd.Env = []string{"HOME=" + t.TempDir()} // HELM_KUBEAPISERVER would override the file
		out, err := cmd.CombinedOutput()
		if refused := strings.Contains(string(out), "would remove the StatefulSet installed"); refused != c.refused || (err != nil) != c.refused {
			t.Errorf("%s: %v\n%.500s", c.name, err, out)
		}
	}
}
