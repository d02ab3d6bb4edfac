package core

import "slices"

// ClockVoters returns the addresses of the servers whose clocks count for the cluster time: the
// meta servers, and the replica servers that are alive or expected back. Only a leader knows them.
func (c *Core) ClockVoters() []string {
	voters := slices.Clone(c.opt.Metas)
	for _, m := range c.members {
		if address := c.st.Node(m.id).Address; address.IsValid() && (m.alive || m.replicas > 0) {
			voters = append(voters, address.String())
		}
	}
	return voters
}

// HasNodes reports whether any replica server is registered. Only a leader knows.
func (c *Core) HasNodes() bool { return len(c.members) > 0 }
