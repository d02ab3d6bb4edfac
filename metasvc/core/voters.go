package core

import (
	"slices"
	"time"
)

// voterAbsence is how long a silent server without replicas still counts. Otherwise a leader that
// is cut off would soon be a majority by itself, for example after the last table was dropped.
const voterAbsence = time.Hour

// ClockVoters returns the addresses of the servers whose clocks count for the cluster time: the
// meta servers, and the replica servers that are alive or expected back. Only a leader knows them.
func (c *Core) ClockVoters(now Now) []string {
	voters := slices.Clone(c.opt.Metas)
	c.visit(len(c.members))
	for _, m := range c.members {
		expected := m.replicas > 0 || now.Mono-m.heard < int64(voterAbsence)
		if address := c.st.Node(m.id).Address; address.IsValid() && (m.alive || expected) {
			voters = append(voters, address.String())
		}
	}
	return voters
}

// HasNodes reports whether any replica server is registered. Only a leader knows.
func (c *Core) HasNodes() bool { return len(c.members) > 0 }
