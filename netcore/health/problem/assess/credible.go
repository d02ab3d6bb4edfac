package assess

import (
	"slices"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// A server's last status report can outlive the state that it describes. A primary with a hung disk
// may send no newer one, or may not know that it was replaced. The rules in this file keep such a
// report from deciding the state of a partition. Statements about the server itself stay listed,
// since they may be the cause of its silence.

// current reports whether the last status report of the server describes the present.
func (s *Server) current() bool { return s.Alive && s.Fault == "" && !s.Outdated }

// BlocksWrites reports whether the partitions of which the server is a member must reject writes.
func (s *Server) BlocksWrites() bool {
	return s.current() && slices.ContainsFunc(s.Disks, func(d proto.DiskStatus) bool { return d.Status == DiskFull })
}

// overloaded reports whether load explains failing requests. Requests also queue up behind a stall.
func (s *Server) overloaded() bool {
	lists := func(a, b *problem.Kind) bool {
		return slices.ContainsFunc(s.Problems, func(p proto.Problem) bool { return p.Name == a.Name || p.Name == b.Name })
	}
	return s.current() && lists(problem.Overloaded, problem.MemoryExhausted) && !lists(problem.DiskStalled, problem.WritesStalled)
}

// credible returns the problems of the server, except those of partitions that it cannot speak for.
func (s *Server) credible() (list []proto.Problem) {
	for _, p := range s.Problems {
		if p.Subject == problem.Omitted {
			// The omitted entries name no partition, so they share the fate of the listed ones.
			if len(list) > 0 && list[len(list)-1].Name == p.Name {
				list = append(list, p)
			}
		} else if s.speaksFor(&p) {
			list = append(list, p)
		}
	}
	return list
}

func (s *Server) speaksFor(p *proto.Problem) bool {
	needed := problem.AnyServer
	if p.Ballot != 0 { // this also covers the kinds of later releases
		needed = problem.Primary
	} else if k := problem.Named(p.Name); k != nil {
		needed = k.Reporter
	}
	if needed == problem.AnyServer {
		return true
	}
	has := s.Roles[p.Subject]
	return s.current() && has.Role >= needed && (p.Ballot == 0 || p.Ballot == has.Ballot)
}
