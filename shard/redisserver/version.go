package redisserver

import (
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// hasVersion reports whether the cluster has reached a gate.
func (s *Server) hasVersion(gate proto.ClusterVersion) bool {
	return s.ClusterVersion == nil || s.ClusterVersion() >= gate
}

// requireVersion returns the refusal of a feature whose gate the cluster has not reached.
func (s *Server) requireVersion(gate proto.ClusterVersion, feature string) error {
	if s.ClusterVersion == nil {
		return nil
	}
	return clusterversion.Require(s.ClusterVersion(), gate, feature)
}

// gateCommand is requireVersion for a command, with the refusal as a reply.
func (s *Server) gateCommand(gate proto.ClusterVersion, name string) verdict {
	if !s.hasVersion(gate) { // checked first, because the text allocates
		if err := s.requireVersion(gate, "'"+name+"'"); err != nil {
			return verdict("ERR " + err.Error())
		}
	}
	return proceed
}

// gatedBy returns a check that refuses a command until every primary has it. An older primary would
// fail only that command of a transaction, and commit the others.
func gatedBy(gate proto.ClusterVersion) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict { return c.server.gateCommand(gate, cmd.Name) }
}
