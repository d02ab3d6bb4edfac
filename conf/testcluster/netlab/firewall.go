package netlab

import "net/netip"

// Block drops the connections from a host to one port of another host, as a firewall does. It plans
// no failover.
func (l *Lab) Block(from *Host, address string) (end func()) {
	to := netip.MustParseAddrPort(address)
	return l.relay.Inject(Path{From: []netip.Addr{from.Address}, To: []netip.Addr{to.Addr()}, Port: to.Port(), OneWay: true}, Blackhole)
}
