//go:build system

package kubernetes

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/conf"
	"pegasus/netcore/testenv"
)

// part returns the submatch of a pattern in a text.
func part(t *testing.T, text, pattern string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("nothing matches %s in\n%s", pattern, text)
	}
	return found[1]
}

func TestManifestsAreThoseOfTheChart(t *testing.T) {
	testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm"))
	path := filepath.Join(t.TempDir(), "pegasus.yaml")
	if out, err := exec.Command("sh", "render.sh", path).CombinedOutput(); err != nil {
		t.Fatalf("render.sh: %v\n%s", err, out)
	}
	// Versions of Helm differ in blank lines and in the order of the objects.
	sorted := func(path string) string {
		objects := load(t, path)
		for i, o := range objects {
			objects[i] = regexp.MustCompile(`\n+`).ReplaceAllString(strings.TrimSpace(o), "\n")
		}
		slices.Sort(objects)
		return strings.Join(objects, "\n---\n")
	}
	if sorted(path) != sorted("pegasus.yaml") {
		t.Error("the chart was changed: run `sh conf/kubernetes/render.sh`")
	}
}

func TestTLSOfPods(t *testing.T) {
	helm := testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm"))
	out, err := exec.Command(helm, "template", "pegasus", "chart", "--set", "tls.mode=required,tls.secret=mine,login.mode=allowed").Output()
	if err != nil {
		t.Fatal(err)
	}
	objects := load(t, written(t, string(out)))
	t.Setenv("POD_NAMESPACE", "shop")
	t.Setenv("POD_NAME", "pegasus-meta-0")
	m, err := conf.LoadMeta(written(t, objects.file(t, "pegasus-meta", "meta.toml")))
	if err != nil {
		t.Fatal(err)
	}
	r, err := conf.LoadReplica(written(t, objects.file(t, "pegasus-replica", "replica.toml")))
	if err != nil {
		t.Fatal(err)
	}
	want := conf.Security{
		TLS: "required", Certificate: "/etc/pegasus-tls/tls.crt", Key: "/etc/pegasus-tls/tls.key", Authorities: "/etc/pegasus-tls/ca.crt",
		ServerName: "pegasus", Certificates: "optional",
	}
	if m.Security != want || r.Security != want {
		t.Errorf("%+v, %+v", m.Security, r.Security)
	}
	if l := m.Login; l.Mode != "allowed" || !slices.Equal(l.Administrators, []string{"admin"}) || r.Login.Mode != "allowed" {
		t.Errorf("%+v, %+v", m.Login, r.Login)
	}
	if out, err := exec.Command(helm, "template", "pegasus", "chart", "--set", "login.mode=allowed").CombinedOutput(); err == nil || !strings.Contains(string(out), "login.mode needs tls.mode") {
		t.Errorf("logins without TLS: %v\n%s", err, out)
	}
	for _, name := range []string{"pegasus-meta", "pegasus-replica"} {
		set := objects.object(t, "StatefulSet", name)
		if !strings.Contains(set, "secretName: mine") || strings.Count(set, "scheme: HTTPS") != 3 {
			t.Errorf("%s lacks the secret, or probes with TLS:\n%s", name, set)
		}
	}
}

func TestCPURequestSizesAServerWithoutALimit(t *testing.T) {
	helm := testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm"))
	for values, want := range map[string]struct{ limited, byRequest bool }{
		"replica.count=3":                     {false, true},
		"replica.resources.requests.cpu=500m": {false, true},
		"replica.resources.limits=null":       {false, true},
		"replica.resources.limits.cpu=4":      {true, false},
		"replica.resources.requests=null":     {false, false},
	} {
		out, err := exec.Command(helm, "template", "pegasus", "chart", "--set", values).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", values, err, out)
		}
		set := load(t, written(t, string(out))).object(t, "StatefulSet", "pegasus-replica")
		limited := regexp.MustCompile(`limits:\n +cpu:`).MatchString(set)
		byRequest := regexp.MustCompile(`name: GOMAXPROCS\n.*resource: requests.cpu`).MatchString(set)
		if limited != want.limited || byRequest != want.byRequest {
			t.Errorf("%s: CPU limit %v and sized by the request %v, want %+v", values, limited, byRequest, want)
		}
	}
}

func TestCopyPortJoinsTheUsersConfiguration(t *testing.T) {
	helm := testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm"))
	for config, port := range map[string]string{
		"": "24801",
		"# see [replication]\n[scrub]\nrate = \"1MiB\"": "24801",
		"[ replication ] # slow\nlease = \"2s\"":        "24801",
		"[replication]\ntransfer_listen = \":1234\"":    "1234",
	} {
		out, err := exec.Command(helm, "template", "pegasus", "chart", "--set-file", "replica.config="+written(t, config)).Output()
		if err != nil {
			t.Fatal(err)
		}
		headers := regexp.MustCompile(`(?m)^ *\[ *replication`).FindAll(out, -1)
		ports := regexp.MustCompile(`transfer_listen = ".*:(\d+)"`).FindAllSubmatch(out, -1)
		if len(headers) != 1 || len(ports) != 1 || string(ports[0][1]) != port {
			t.Errorf("%q: the sections %q and the settings %q", config, headers, ports)
		}
	}
}
