package health

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func (o *operator) metaPage(path string) (string, error) {
	r, err := (&http.Client{Timeout: testenv.Timeout}).Get("http://" + o.Cluster.Metas()[0] + path)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	return string(body), err
}

// awaitEverywhere waits until health, the console and the metrics all list a problem.
func (o *operator) awaitEverywhere(name string, texts ...string) {
	o.t.Helper()
	o.awaitProblem(append(texts, name, "[remedies]")...)
	testenv.Succeeds(o.t, "the console and the metrics to list "+name, func() error {
		page, err := o.metaPage("/api/v1/overview")
		var overview struct{ Problems []proto.Problem }
		if err != nil || json.Unmarshal([]byte(page), &overview) != nil ||
			!slices.ContainsFunc(overview.Problems, func(p proto.Problem) bool { return p.Name == name && p.Since > 0 && p.Remedy != "" }) {
			return fmt.Errorf("overview: %v: %s", err, page)
		}
		if page, err = o.metaPage("/metrics"); err != nil || !strings.Contains(page, `pegasus_problem_start_time_seconds{name="`+name+`"`) {
			return fmt.Errorf("metrics: %v: %s", err, page)
		}
		return nil
	})
}

// The meta leader's records show nothing wrong with a frozen server until its grace period ends.
func TestHealthFindsFrozenServer(t *testing.T) { simulated.Run(t, testHealthFindsFrozenServer) }

func testHealthFindsFrozenServer(t *testing.T) {
	o := &operator{t: t, World: fixture.Start(t, onebox.Options{
		Metas: 1, Replicas: 1, Tables: []onebox.Table{{Name: "t", Partitions: 1, Replicas: 1}},
		MetaExtra: "[cluster]\nprobe_interval = \"1s\"\ngrace = \"10m\"\n",
	})}
	o.await("health")
	frozen := o.Cluster.Members("t")[0][0]
	o.Cluster.Must(o.Cluster.Pause(frozen.Name))
	o.awaitEverywhere("reads_failing", "no answer from "+frozen.Address)
	o.Cluster.Must(o.Cluster.Resume(frozen.Name))
	o.await("health")
}

func TestHealthFindsFailingDuplication(t *testing.T) {
	simulated.Run(t, testHealthFindsFailingDuplication)
}

func testHealthFindsFailingDuplication(t *testing.T) {
	testcluster.ShortLeases(t)
	o, remote := newOperator(t, 1, onebox.Table{Name: "t", Partitions: 1, Replicas: 1}), newOperator(t, 1)
	o.await("add_cluster far 2 --own_id 1 " + remote.Cluster.Metas()[0])
	remote.await("add_cluster near 1 --own_id 2 " + o.Cluster.Metas()[0])
	o.await("add_dup t far --remote_replica_count 1 --wait")
	o.await("health")
	o.Cluster.Must(remote.Cluster.Kill("replica1"))
	remote.awaitEverywhere("server_dead", remote.Cluster.Named("replica1").Address)
	o.put("t", "k", 1)
	o.awaitEverywhere("duplication_failing", "to far")
	o.Cluster.Must(remote.Cluster.Start("replica1"))
	o.await("health")
}

// The shell sends no password over HTTP without TLS, so it cannot read the servers' pages.
func TestHealthyWithLoginsWithoutTLS(t *testing.T) {
	t.Parallel()
	o := &operator{t: t, World: fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, NoTables: true, Logins: true})}
	o.Env = slices.DeleteFunc(o.Env, func(v string) bool { return strings.HasPrefix(v, "PEGASUS_TLS_") })
	o.await("health")
}
