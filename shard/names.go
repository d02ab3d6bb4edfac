package shard

import (
	"net/netip"

	"go.uber.org/zap"

	"pegasus/netcore/health/namehealth"
	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
)

// watchNames keeps the addresses of the other servers at hand, reports failing lookups, and renews
// the server's own address. It repeats itself on the first loop.
func (n *Node) watchNames() {
	sh, names := n.shards[0], n.opts.resolver()
	needed := []string{n.advertised.Host}
	for _, address := range n.metas.Current() {
		meta, _ := proto.ParseAddress(address)
		needed = append(needed, meta.Host)
	}
	for _, id := range sh.peers.Nodes() {
		if peer, _ := sh.peers.Node(id); peer.Alive {
			needed = append(needed, peer.Address.Host)
		}
	}
	n.lookups.Report(names.Track(needed...), &n.problems, n.logger)
	if found := names.Poll(n.advertised.Host); found != nil {
		n.renewAddress(proto.NewRPCAddress(netip.AddrPortFrom(resolver.Own(found), n.advertised.Port)))
	}
	sh.loop.AtMultiple(namehealth.Period, n.watchNames)
}

// renewAddress registers a new IP address with the meta leader, and puts it into replies. A server
// that listens only on the old address keeps it.
func (n *Node) renewAddress(address proto.RPCAddress) {
	first := n.shards[0]
	old := first.replies.Address
	if address == old || old.String() == n.Addr() {
		return
	}
	n.logger.Info("the server's name has a new address", zap.Stringer("old", old), zap.Stringer("new", address))
	first.replies.Address = address
	for _, sh := range n.shards[1:] {
		sh.call(func() { sh.replies.Address = address })
	}
	n.link.Renew()
}
