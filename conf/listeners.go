package conf

import (
	"net"
	"net/netip"
)

// listener is an address that a server binds, with the key that sets it.
type listener struct{ key, address string }

// checkListeners reports each address that overlaps an earlier one, and so could not be bound.
func checkListeners(report reporter, list ...listener) {
	for i, l := range list {
		for _, earlier := range list[:i] {
			if overlap(l.address, earlier.address) {
				report(l.key, "%q: want a port that %s does not use", l.address, earlier.key)
			}
		}
	}
}

func overlap(a, b string) bool {
	hostA, _, _ := net.SplitHostPort(a)
	hostB, _, _ := net.SplitHostPort(b)
	return a != "" && portOf(a) == portOf(b) && (hostA == hostB || anyHost(a) || anyHost(b))
}

// anyIPv4 means every interface. Listeners on it accept IPv6 as well.
const anyIPv4 = "0.0.0.0"

// withHost completes an address such as ":6379", and returns any other unchanged.
func withHost(address, host string) string {
	if h, port, err := net.SplitHostPort(address); err == nil && h == "" {
		return net.JoinHostPort(host, port)
	}
	return address
}

// onEveryInterface completes the listen addresses that have no host.
func onEveryInterface(addresses ...*string) {
	for _, a := range addresses {
		*a = withHost(*a, anyIPv4)
	}
}

// hasZone reports whether an address names an interface, as link-local IPv6 addresses do.
func hasZone(address string) bool {
	a, err := netip.ParseAddrPort(address)
	return err == nil && a.Addr().Zone() != ""
}
