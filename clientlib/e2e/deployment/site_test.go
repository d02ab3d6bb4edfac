package deployment

import (
	"regexp"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
)

// cluster is a site with the checks of this package.
type cluster struct {
	*site.Site
	t *testing.T
}

var printedPort = regexp.MustCompile(`(?m)^ +([\d-]+) +from (\w+)`)

// install runs init for four hosts, opens only the ports that it prints, and starts the servers.
func install(t *testing.T, o site.Options) cluster {
	o.Hosts = 4
	s := site.New(t, o)
	ports := map[string][]string{}
	for _, line := range printedPort.FindAllStringSubmatch(s.Init("--redis-tables db0,db1"), -1) {
		ports[line[2]] = append(ports[line[2]], line[1])
	}
	for _, h := range s.Hosts {
		h.Machine.Firewall(ports["clients"], ports["servers"])
	}
	s.Launch()
	return cluster{s, t}
}
