//go:build system

package prometheus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

func TestAlertRules(t *testing.T) {
	t.Parallel()
	promtool := testenv.Program(t, "promtool")
	for _, args := range [][]string{{"check", "rules", "alerts.yml"}, {"check", "config", "prometheus.yml"}, {"test", "rules", "alerts_test.yml"}} {
		if out, err := exec.Command(promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
}

// server is a running Prometheus.
type server struct {
	t   *testing.T
	url string
}

func startPrometheus(t *testing.T, metas, replicas []string) *server {
	t.Helper()
	path, dir := testenv.Program(t, "prometheus"), t.TempDir()
	list := func(addresses []string) string {
		quoted, _ := json.Marshal(addresses)
		return string(quoted)
	}
	config := fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs:
  - {job_name: pegasus-meta, static_configs: [{targets: %s}]}
  - {job_name: pegasus-replica, static_configs: [{targets: %s}]}
`, filepath.Join(wd(t), "alerts.yml"), list(metas), list(replicas))
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	address := heldport.Address(t)
	cmd := exec.Command(path, "--config.file="+filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path="+filepath.Join(dir, "data"),
		"--web.listen-address="+address, "--log.level=warn")
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return &server{t, "http://" + address}
}

func wd(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func get(address string) (string, error) {
	client := http.Client{Timeout: testenv.Timeout}
	r, err := client.Get(address)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode != 200 {
		err = fmt.Errorf("%s: %s: %s", address, r.Status, b)
	}
	return string(b), err
}

// results counts the series that a query gives now.
func (s *server) results(query string) (int, error) {
	body, err := get(s.url + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return 0, err
	}
	var out struct {
		Data struct{ Result []json.RawMessage }
	}
	err = json.Unmarshal([]byte(body), &out)
	return len(out.Data.Result), err
}

func (s *server) names() []string {
	s.t.Helper()
	body, err := get(s.url + "/api/v1/label/__name__/values")
	if err != nil {
		s.t.Fatal(err)
	}
	var out struct{ Data []string }
	if err := json.Unmarshal([]byte(body), &out); err != nil {
		s.t.Fatal(err)
	}
	return out.Data
}

// configure turns on the archive and the local reads of a table, for their metrics.
func configure(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	envs := map[string]string{"backup.archive": "local", proto.EnvLocalReads: "true"}
	if err := client.UpdateAppEnvs(t.Context(), onebox.DefaultTables[0].Name, envs); err != nil {
		t.Fatal(err)
	}
}

// duplicate has a table that nobody writes to duplicated, for the metric of the lag.
func duplicate(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	a, whole := admin.New(client), false
	if err := errors.Join(a.SetClusterID(t.Context(), 1), a.AddCluster(t.Context(), "other", admin.Cluster{ID: 2, Metas: c.Metas()})); err != nil {
		t.Fatal(err)
	}
	r := &proto.DuplicationAddRequest{AppName: onebox.DefaultTables[1].Name, RemoteClusterName: "other", IsDuplicatingCheckpoint: &whole}
	if _, err := a.AddDuplication(t.Context(), r); err != nil {
		t.Fatal(err)
	}
}

var variables = strings.NewReplacer("$__rate_interval", "5s", "$table", ".*", "$instance", ".*", "$cluster", ".*", "$namespace", ".*")

// TestScrape: a real Prometheus watches a real cluster. What the daemons say passes Prometheus' linter, every panel of the
// dashboard has something to show, every metric in an alert exists, and a healthy cluster raises no alert.
func TestScrape(t *testing.T) {
	t.Parallel()
	promtool := testenv.Program(t, "promtool")
	c := testcluster.Start(t, onebox.Options{})
	stop := load(t, c)
	defer stop()
	configure(t, c)
	duplicate(t, c)
	for _, n := range append(c.Metas(), c.Replicas()...) {
		paths := []string{"/metrics"}
		if slices.Contains(c.Replicas(), n) {
			paths = append(paths, "/metrics/partitions")
		}
		for _, path := range paths {
			text, err := get("http://" + n + path)
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command(promtool, "check", "metrics")
			cmd.Stdin = strings.NewReader(text)
			if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
				t.Errorf("promtool check metrics of %s: %v\n%s", n+path, err, out)
			}
		}
	}
	p := startPrometheus(t, c.Metas(), c.Replicas())
	testenv.Eventually(t, "all daemons are scraped", func() bool {
		up, err := p.results(`up == 1`)
		return err == nil && up == len(c.Metas())+len(c.Replicas())
	})
	// These show nothing as long as nothing is wrong; their metrics are looked for below.
	quiet := []string{"Errors", "Age of the snapshot"}
	for title, queries := range dashboard(t) {
		for _, q := range queries {
			q = variables.Replace(q)
			if _, err := p.results(q); err != nil {
				t.Errorf("%s: %v", title, err)
			}
			if slices.Contains(quiet, title) || strings.Contains(q, "> 0") {
				continue
			}
			testenv.Eventually(t, "panel "+title+" has data: "+q, func() bool {
				n, err := p.results(q)
				return err == nil && n > 0
			})
		}
	}
	testenv.Succeeds(t, "the metrics that alerts use", func() error {
		known := append(p.names(),
			"pegasus_requests_failed_total",             // there was no failure
			"pegasus_meta_backup_policy_missing_tables", // there is no policy
			"pegasus_problem_start_time_seconds",        // there is no problem
		)
		for _, m := range regexp.MustCompile(`\bpegasus_\w+`).FindAllString(strings.Join(expressions(t), "\n"), -1) {
			if !slices.Contains(known, m) {
				return fmt.Errorf("no metric %s", m)
			}
		}
		return nil
	})
	if n, err := p.results(`ALERTS{alertname!="PegasusDiskFilling",alertstate="firing"}`); err != nil || n > 0 {
		body, _ := get(p.url + "/api/v1/alerts")
		t.Errorf("%d alerts, %v: %s", n, err, body)
	}
}

// load sets and gets until stop is called.
func load(t *testing.T, c *testcluster.Cluster) (stop func()) {
	t.Helper()
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	table, err := client.OpenTable(ctx, "temp")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; ctx.Err() == nil; i++ {
			key := fmt.Appendf(nil, "key%d", i%100)
			if err := table.Set(ctx, key, []byte("s"), []byte("value")); err != nil {
				continue // the test notices when nothing is served
			}
			_, _ = table.Get(ctx, key, []byte("s"))
		}
	}()
	return func() {
		cancel()
		<-done
		client.Close()
	}
}
