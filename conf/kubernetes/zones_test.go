//go:build system

package kubernetes

import (
	"cmp"
	"os"
	"os/exec"
	"strings"
	"testing"

	"pegasus/conf"
	"pegasus/netcore/testenv"
)

func TestZonesAndRedisOfPods(t *testing.T) {
	helm := testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm"))
	render := func(values string) (string, error) {
		out, err := exec.Command(helm, "template", "pegasus", "chart", "--set", values).CombinedOutput()
		return string(out), err
	}
	out, err := render("zones={a,b,c},replica.count=6,redis.enabled=true,redis.tables={jobs,cache}")
	if err != nil {
		t.Fatal(err, out)
	}
	objects := load(t, written(t, out))
	t.Setenv("POD_NAMESPACE", "shop")
	for _, zone := range []string{"a", "b", "c"} {
		name := "pegasus-replica-" + zone
		t.Setenv("POD_NAME", name+"-1")
		c, err := conf.LoadReplica(written(t, objects.file(t, name, "replica.toml")))
		if err != nil {
			t.Fatal(err)
		}
		if c.Node.Zone != zone || c.Redis.Listen != "0.0.0.0:6379" || len(c.Redis.Tables) != 2 ||
			c.Node.Advertise != name+"-1.pegasus-replica.shop.svc.cluster.local:34801" {
			t.Errorf("%s: %+v, %+v", name, c.Node, c.Redis)
		}
		set := objects.object(t, "StatefulSet", name)
		for _, want := range []string{
			"replicas: 2\n", "serviceName: pegasus-replica\n", "topology.kubernetes.io/zone: " + zone + "\n", "type: OnDelete",
			"configMap: {name: " + name + "}", "{name: redis, containerPort: 6379}",
		} {
			if !strings.Contains(set, want) {
				t.Errorf("%s lacks %q", name, want)
			}
		}
	}
	if service := objects.object(t, "Service", "pegasus-redis"); !strings.Contains(service, "targetPort: redis") || strings.Contains(service, "zone") {
		t.Errorf("the Redis service does not reach all replica servers:\n%s", service)
	}
	if !strings.Contains(objects.object(t, "StatefulSet", "pegasus-meta"), "topologyKey: topology.kubernetes.io/zone") {
		t.Error("the meta servers are not spread over the zones")
	}
	if out, err := render("zones={a,b}"); err == nil || !strings.Contains(out, "multiple of the number of zones") {
		t.Errorf("three servers in two zones: %v\n%s", err, out)
	}
}
