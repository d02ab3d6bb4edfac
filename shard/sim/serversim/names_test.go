package serversim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/testenv"
	"pegasus/shard/sim/simcluster"
)

func TestFailoversCompleteWithoutNameServers(t *testing.T) {
	o := simcluster.Options{Names: true, MetaCount: 3, ReplicaCount: 4}
	for lost := range o.MetaCount { // one of them is the leader
		simcluster.Test(t, o, func(t *testing.T, c *simcluster.Cluster) {
			_, err := c.Client.CreateTable(t.Context(), clientlib.TableSpec{Name: "temp", Partitions: 4})
			testenv.Must(t, err)
			testenv.Must(t, c.Client.WaitHealthy(t.Context(), "temp", 3))
			table, err := c.Client.OpenTable(t.Context(), "temp")
			testenv.Must(t, err)
			awaitFailingLookups := func(want int) {
				testenv.Must(t, simcluster.Await(2*time.Minute, func(ctx context.Context) error {
					out, _ := c.Shell(ctx, "health", "--json") // it fails while there is a problem
					if got := strings.Count(out, `"`+problem.LookupFailing.Name+`"`); got != want {
						time.Sleep(3 * time.Second) // each health reads the metrics of all servers, which is slow
						return fmt.Errorf("%d entries, want %d:\n%s", got, want, out)
					}
					return nil
				}))
			}

			heals := []func(){c.Network.SilenceNames(simcluster.ClientIP)}
			for _, s := range slices.Concat(c.Metas, c.Replicas) {
				heals = append(heals, c.Network.SilenceNames(s.IP))
			}
			awaitFailingLookups(o.MetaCount + o.ReplicaCount)
			testenv.Must(t, c.Metas[lost].Kill())
			testenv.Must(t, c.Replicas[lost].Kill())
			testenv.Must(t, simcluster.Await(time.Minute, func(ctx context.Context) error {
				for i := range 32 {
					if err := table.Set(ctx, fmt.Append(nil, i), nil, []byte("value")); err != nil {
						return err
					}
				}
				return nil
			}))
			for _, heal := range heals {
				heal()
			}
			awaitFailingLookups(0)
		})
	}
}
