package faults

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/testenv"
)

func TestShellAndMetricsNameNetworkFaults(t *testing.T) {
	testcluster.ShortLeases(t)
	onIdleHosts(t, onebox.Options{Metas: 1}, func(lab *netlab.Lab) {
		meta := lab.Hosts[0].Meta
		metrics := func() (string, error) {
			response, err := http.Get("http://" + meta.Address + "/metrics")
			if err != nil {
				return "", err
			}
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			return string(text), err
		}
		nodes := func() (string, error) { return lab.Shell().Try(t, "pegasus-shell nodes") }
		// await waits until both outputs have a line with the problem and all of the hosts.
		await := func(kind *problem.Kind, hosts ...*netlab.Host) {
			for _, output := range []func() (string, error){nodes, metrics} {
				testenv.Succeeds(t, kind.Name+" is shown", func() error {
					text, err := output()
					for line := range strings.Lines(text) {
						lacks := func(h *netlab.Host) bool { return !strings.Contains(line, h.Replica.Address) }
						if strings.Contains(line, kind.Name) && !slices.ContainsFunc(hosts, lacks) {
							t.Log(strings.TrimSpace(line))
							return nil
						}
					}
					return fmt.Errorf("error %v, output:\n%s", err, text)
				})
			}
		}

		end := lab.Impair(netlab.Fault{Delay: 200 * time.Millisecond}, lab.Hosts[4])
		await(problem.ServerOnProbation, lab.Hosts[4])
		testenv.Eventually(t, "the probation in the leader's log", func() bool {
			text, _ := os.ReadFile(meta.Log())
			return strings.Contains(string(text), lab.Hosts[4].Replica.Address+" is put on probation")
		})
		end()
		end = lab.Separate(lab.Hosts[1], lab.Hosts[2])
		await(problem.LinkDegraded, lab.Hosts[1], lab.Hosts[2])
		end()
		lab.CutFromMeta(lab.Hosts[3], meta)
		await(problem.MetaLinkBroken, lab.Hosts[3])
	})
}
