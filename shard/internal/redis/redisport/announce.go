package redisport

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/sentinel"
)

// Endpoint is a listener, with the address that clients are given for it.
type Endpoint struct {
	Listen    string // host:port; "": there is no such listener
	Advertise string // host:port; "": derived from Listen
}

// lookupTimeout bounds the lookup of the server's own name, which has just been resolved once.
const lookupTimeout = 5 * time.Second

// offer returns the addresses that the server announces.
func (c *Config) offer() proto.RedisOffer {
	resolve := func(host string) []netip.Addr {
		ctx, cancel := context.WithTimeout(c.Life, lookupTimeout)
		defer cancel()
		ips, _ := c.Resolver.Lookup(ctx, host) // none after an error
		return ips
	}
	offer := proto.RedisOffer{Port: splitAddress(c.Redis.Listen).Port}
	offer.Address = c.Redis.announced(c.NodeListen, sentinel.DefaultHost(c.Advertised.Host), resolve)
	if c.Sentinel.Listen != "" {
		offer.Sentinel = c.Sentinel.announced(c.Redis.Listen, offer.Address.Host, resolve)
	}
	return offer
}

// announced returns the address for clients. By default the endpoint shares the announced host of
// another listener, base, unless it is bound to an address that is known to be a different one. A
// host name is thus preferred to its IP address, because certificates carry names.
func (e Endpoint) announced(base, baseHost string, resolve func(string) []netip.Addr) proto.RedisAddress {
	if e.Advertise != "" {
		return splitAddress(e.Advertise)
	}
	own := splitAddress(e.Listen)
	ip, err := netip.ParseAddr(sentinel.DefaultHost(own.Host))
	shared := own.Host == "" || own.Host == splitAddress(base).Host || ip.IsUnspecified()
	if !shared && err == nil {
		// Clients of other machines can reach a loopback listener only through a proxy.
		same := func(a netip.Addr) bool { return a.Unmap() == ip.Unmap() || ip.IsLoopback() && !a.IsLoopback() }
		ips := resolve(baseHost)
		shared = len(ips) == 0 || slices.ContainsFunc(ips, same)
	}
	own.Host = sentinel.DefaultHost(own.Host)
	if shared {
		own.Host = baseHost
	}
	return own
}

// splitAddress splits an address that the configuration has checked.
func splitAddress(address string) proto.RedisAddress {
	host, digits, _ := net.SplitHostPort(address)
	n, _ := strconv.ParseUint(digits, 10, 16)
	return proto.RedisAddress{Host: host, Port: int32(n)}
}

func joinAddress(a proto.RedisAddress) string {
	return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port)))
}
