package procedures

import (
	"encoding/json"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
)

// The workstation runs a real Prometheus. Grafana is replaced by the queries of its dashboard.
func TestPrometheusScrapesEveryServer(t *testing.T) {
	program := testenv.Program(t, "prometheus")
	testenv.Program(t, "curl")
	follow(t, "monitoring.md#metrics-and-alerts", site.Options{}, func(s *site.Site, p *procedure) {
		p.Step(1)
		dir := s.Path(p.Code("/etc/prometheus/"))
		config := s.Read(testenv.Root("conf", p.Code("prometheus.yml")))
		config = regexp.MustCompile(`127\.0\.0\.1:(34.0)(\d)`).ReplaceAllString(config, "db${2}:${1}1")
		s.Write(dir+"/prometheus.yml", config)
		p.Step(2)
		s.Run("cp", testenv.Root("conf", p.Code("alerts.yml")), dir)
		p.Step(3)
		var dashboard struct {
			Panels []struct{ Targets []struct{ Expr string } }
		}
		testenv.Must(t, json.Unmarshal([]byte(s.Read(testenv.Root("conf", p.Code("pegasus.json")))), &dashboard))
		p.Step(4)
		s.Write(s.Path("prometheus.password"), "correct horse battery\n")
		s.Run(p.Code("user add"))
		s.Run(p.Code("grant"))
		s.Run("cp prometheus.password mine/"+p.Code("ca.pem"), dir)
		lines := strings.ReplaceAll("\n"+p.Code("scheme:"), "\n", "\n    ")
		s.Write(dir+"/prometheus.yml", regexp.MustCompile(`job_name: .*`).ReplaceAllString(config, "${0}"+lines))

		prometheus := exec.Command(program, "--config.file="+dir+"/prometheus.yml", "--storage.tsdb.path="+t.TempDir(), "--web.listen-address=127.0.0.1:9090")
		testenv.Must(t, childprocess.Start(prometheus))
		t.Cleanup(func() { netlab.Kill(prometheus) })
		const api = "curl -fsS http://127.0.0.1:9090/api/v1/"
		s.Await(api+"query --data-urlencode 'query=sum(up)'", `,"6"\]`)
		s.Await(api+"rules", `"type":"alerting"`)
		variables := strings.NewReplacer("$__rate_interval", "1m", "$__interval", "1m", "$__range", "5m")
		for _, panel := range dashboard.Panels {
			for _, target := range panel.Targets {
				s.Write(s.Path("query"), variables.Replace(target.Expr))
				if _, err := s.Try(api + "query --data-urlencode query@query"); err != nil {
					t.Errorf("%s: %v", target.Expr, err)
				}
			}
		}
	})
}
