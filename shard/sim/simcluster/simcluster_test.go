package simcluster

import (
	"math/rand/v2"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/testenv"
)

func TestAcknowledgedWritesSurviveTheEndOfAllServers(t *testing.T) {
	for name, end := range map[string]func(*Server) error{
		"stop": (*Server).Stop, "kill": (*Server).Kill,
		"power loss": func(s *Server) error { return s.PowerOff(rand.New(rand.NewPCG(1, 2))) },
	} {
		t.Run(name, func(t *testing.T) {
			Test(t, Options{MetaCount: 3, Names: true, Logins: true}, func(t *testing.T, c *Cluster) {
				_, err := c.Client.CreateTable(t.Context(), clientlib.TableSpec{Name: "temp"})
				testenv.Must(t, err)
				_, err = c.Shell(t.Context(), "-t", "temp", "set", "k", "s", "kept")
				testenv.Must(t, err)
				servers := append(c.Replicas, c.Metas...)
				for _, s := range servers {
					testenv.Must(t, end(s))
				}
				time.Sleep(10 * time.Second)
				for _, s := range servers {
					testenv.Must(t, s.Start())
				}
				time.Sleep(time.Minute)
				got, err := c.Shell(t.Context(), "-t", "temp", "get", "k", "s")
				if err != nil || got != "\"kept\"\n" {
					t.Errorf("got %q, %v", got, err)
				}
			})
		})
	}
}
