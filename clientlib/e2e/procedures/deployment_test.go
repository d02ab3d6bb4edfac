package procedures

import (
	"os"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

func TestDeploymentEndsWithAHealthyCluster(t *testing.T) {
	testenv.Program(t, "curl")
	follow(t, "deployment.md#deployment", site.Options{}, func(s *site.Site, p *procedure) {
		p.Step(1)
		p.Skip("make package", "make container-package", "bin/package/", "tar ", "useradd", "sudo cp", "daemon-reload") // see make package-test
		for _, h := range s.Hosts {
			testenv.Must(t, os.Symlink(onebox.Daemons(t), h.Path("pegasus_1.2.3_amd64.deb")))
			h.Run(p.Code("apt install"))
		}
		p.Step(2)
		p.Skip("init", "meta.toml", "replica.toml", "mine/")
		s.Run(p.Code("init -h"))
		printed := s.Run(p.Elsewhere("pegasus-onebox init"), "--secure --redis")
		s.Run(p.Code("scp"))
		copyToHosts(s, site.Cluster, "ca.pem", "server.pem", "server.key", "cluster.secret")
		p.Step(3)
		for _, h := range s.Hosts {
			h.Run(p.Code("pegasus-meta --check-host"))
			h.Run(p.Code("pegasus-replica --check-host"))
		}
		p.Step(4)
		p.Skip("journalctl", "10.0.0.3:34601", "--secure", "init", "-c 10.0.0.1:34601")
		for _, h := range s.Hosts {
			h.Run(p.Code("systemctl enable"))
		}
		for line := range strings.Lines(printed) {
			if strings.Contains(line, "user add") {
				s.Await(line)
			}
		}
		secured := []string{"-c 10.0.0.1:34601", p.Code("--config mine/")}
		s.Await(p.Code("nodes -d", secured...), `alive_node_count +: 3`)
		s.Run(p.Code("create temp", secured...))
		s.Await(p.Code("health", secured...))
		s.Shell("create db0 -e redis.layout=single")
		s.Load.Start()
		p.Step(5)
		const browser = "curl -fsSL -H 'Accept: application/xhtml+xml' --cacert mine/ca.pem "
		s.Await(browser+p.Code("http://", "http:", p.Code("https")+":"), "(?i)<html")
	})
}
