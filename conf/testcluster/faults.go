package testcluster

import "pegasus/conf/onebox"

// Every fault in this file plans the failovers of its servers for the rest of the test.

// PlanFailovers allows failovers that involve these servers, for a fault that the test injects by
// other means, such as a frozen disk.
func (c *Cluster) PlanFailovers(names ...string) { c.audit.plan(names) }

// Kill crashes servers at one moment.
func (c *Cluster) Kill(names ...string) error {
	c.PlanFailovers(names...)
	return c.servers.Kill(names...)
}

// Pause suspends servers until Resume.
func (c *Cluster) Pause(names ...string) error {
	c.PlanFailovers(names...)
	return c.servers.Pause(names...)
}

// Restart stops a server without draining it, starts it, and waits for the tables if all servers
// are running.
func (c *Cluster) Restart(name string) error {
	c.PlanFailovers(name)
	return c.Cluster.Restart(name)
}

// RestartProcess is Restart without the wait for the tables.
func (c *Cluster) RestartProcess(name string) error {
	c.PlanFailovers(name)
	return c.servers.RestartProcess(name)
}

// Stop stops all servers, one after the other.
func (c *Cluster) Stop() error {
	c.PlanFailovers(c.Names(onebox.Replica)...)
	return c.Cluster.Stop()
}

// Cut drops all packets between a server and others. It needs Options.Network.
func (c *Cluster) Cut(n *onebox.Node, others ...*onebox.Node) error {
	c.PlanFailovers(n.Name)
	if c.simulation != nil {
		for _, other := range others {
			c.simulation.Cut(n.Name, other.Name)
			c.simulation.Cut(other.Name, n.Name)
		}
		return nil
	}
	return c.network.Cut(n, others...)
}

// CutOneWay drops the packets from one server to another. It needs Options.Network.
func (c *Cluster) CutOneWay(from, to *onebox.Node) error {
	c.PlanFailovers(from.Name, to.Name)
	return c.network.CutOneWay(from, to)
}

// Mend undoes all cuts.
func (c *Cluster) Mend() error {
	if c.simulation != nil {
		c.simulation.Mend()
		return nil
	}
	return c.network.Mend()
}

// RestartDrained restarts a server as the last step of maintenance. This is no fault: a failover
// that follows fails the test.
func (c *Cluster) RestartDrained(name string) error { return c.servers.RestartProcess(name) }
