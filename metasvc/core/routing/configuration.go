package routing

import (
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// shortly tells where the first partitions of a table are served.
func (c *Controller) shortly(a *state.App, count int32, withZones bool) *proto.ShortPartitions {
	short := &proto.ShortPartitions{Places: make([]byte, 0, 8*int(count))}
	number := make(map[proto.NodeID]int)
	server := func(id proto.NodeID) int {
		n, known := number[id]
		if !known {
			if x := c.State().Node(id); x != nil && x.Address.IsValid() {
				n = short.AddServer(describe(x, withZones))
			}
			number[id] = n
		}
		return n
	}
	c.Visit(int(count) / 8) // next to nothing is made of each
	members := make([]int, 0, 8)
	for i := range a.Partitions[:count] {
		p := &a.Partitions[i]
		members = append(members[:0], server(p.Primary))
		for _, id := range p.Secondaries {
			if n := server(id); n != 0 {
				members = append(members, n)
			}
		}
		short.AddPartition(p.Ballot, members)
	}
	return short
}

// Configuration shows a partition with both families of addresses. A node without an address is
// shown as none.
func (c *Controller) Configuration(a *state.App, i int32) proto.PartitionConfiguration {
	p := &a.Partitions[i]
	g := proto.GPID{App: a.Info.AppID, Part: i}
	pc := proto.PartitionConfiguration{
		PID:             g,
		Ballot:          p.Ballot,
		MaxReplicaCount: a.Info.MaxReplicaCount,
		PartitionFlags:  p.Flags & state.FlagDropped,
	}
	if p.Unborn() {
		pc.MaxReplicaCount = 0
		pc.Secondaries, pc.LastDrops = []proto.RPCAddress{}, []proto.RPCAddress{}
		return pc
	}
	if m := c.Member(p.Primary); m != nil {
		pc.LastCommittedDecree = m.Report(g).Committed
	}
	pc.Primary, pc.HPPrimary = c.Address(p.Primary)
	pc.Secondaries, pc.HPSecondaries = c.addresses(p.Secondaries)
	pc.LastDrops, pc.HPLastDrops = c.addresses(p.LastDrops[max(0, len(p.LastDrops)-shownLastDrops):])
	return pc
}

// shownLastDrops is how many former members Apache Pegasus remembers, and clients see.
const shownLastDrops = 3

// Address returns both forms of the address of a server, or zeros.
func (c *Controller) Address(id proto.NodeID) (proto.RPCAddress, proto.HostPort) {
	if n := c.State().Node(id); n != nil {
		return n.IP, n.Address
	}
	return 0, proto.HostPort{}
}

func (c *Controller) addresses(ids []proto.NodeID) ([]proto.RPCAddress, []proto.HostPort) {
	ips, hosts := []proto.RPCAddress{}, []proto.HostPort{} // clients want the optional lists present, also when empty
	for _, id := range ids {
		if ip, host := c.Address(id); host.IsValid() {
			ips, hosts = append(ips, ip), append(hosts, host)
		}
	}
	return ips, hosts
}
