package faults

import (
	"fmt"
	"strings"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster/netlab"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/testenv"
)

// remedyFirewall keeps one server from the node ports of the others, and from one Redis port.
// Replication and beacons use other ports, and go on.
func remedyFirewall(o *operator) {
	lab := netlab.Start(o.t, onebox.Options{Metas: 1, Replicas: 3, Tables: []onebox.Table{{Name: table, Partitions: 4, Replicas: 3}}})
	o.use(lab.Cluster)
	first, second, stranded := lab.Hosts[0], lab.Hosts[1], lab.Hosts[2]
	answersPing := func(h *netlab.Host, want string) {
		o.t.Helper()
		testenv.Succeeds(o.t, h.Replica.Name+" to answer "+want, func() error {
			c := redistest.Dial(o.t, h.Redis)
			defer c.Close()
			if reply, err := c.Try("PING"); !strings.HasPrefix(reply, want) {
				return fmt.Errorf("PING answers %q, %v", reply, err)
			}
			return nil
		})
	}

	rules := []func(){lab.Block(stranded, first.Replica.Address), lab.Block(stranded, second.Replica.Address), lab.Block(stranded, first.Redis)}
	o.sees(problem.ForwardingFailing, stranded.Replica.Address, "cannot forward to "+first.Replica.Address, "firewall")
	o.sees(problem.ForwardingFailing, stranded.Replica.Address, "cannot forward to "+second.Replica.Address, "firewall")
	o.sees(problem.RedisPortUnreachable, stranded.Replica.Address, "the Redis port "+first.Redis, "firewall")
	answersPing(stranded, "-MASTERDOWN the server cannot forward")
	answersPing(first, "+PONG")
	answersPing(second, "+PONG")

	for _, remove := range rules {
		remove()
	}
	answersPing(stranded, "+PONG")
}
