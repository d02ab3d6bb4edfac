package identity

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
)

// Address is a server's advertised address in the forms that messages carry.
type Address struct {
	IP       proto.RPCAddress // for Apache clients; 0 if the host has no IPv4 address
	HostPort proto.HostPort
}

// Resolver is the resolver of the server.
type Resolver = *resolver.Resolver

// Resolve looks up an advertised host:port. It blocks.
func Resolve(advertise string, names Resolver, logger *zap.Logger) (a Address, err error) {
	host, port, err := net.SplitHostPort(advertise)
	if err != nil {
		return a, fmt.Errorf("advertised address: %w", err)
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return a, fmt.Errorf("advertised address %q: %w", advertise, err)
	}
	ips, err := waitForName(host, func() ([]netip.Addr, error) {
		return names.Lookup(context.Background(), host)
	}, nameRetry, logger)
	if err != nil {
		return a, fmt.Errorf("advertised address %q: %w", advertise, err)
	}
	if a.IP = proto.NewRPCAddress(netip.AddrPortFrom(resolver.Own(ips), uint16(number))); !a.IP.IsValid() {
		logger.Info("the advertised host has no IPv4 address, so clients of Apache Pegasus cannot connect", zap.String("host", host))
	}
	a.HostPort = proto.NewHostPort(host, uint16(number))
	return a, nil
}

// The node's own DNS name may be published only after the process has started, for example by a
// Kubernetes headless service. So the lookup is retried before the start fails.
const (
	nameTries = 60
	nameRetry = time.Second
)

// waitForName returns the first result of lookUp that is not empty. It blocks.
func waitForName(host string, lookUp func() ([]netip.Addr, error), pause time.Duration, logger *zap.Logger) (ips []netip.Addr, err error) {
	for try := range nameTries {
		if ips, err = lookUp(); err == nil {
			break
		}
		if _, notAddress := netip.ParseAddr(host); notAddress == nil {
			break // a literal address will not be published later
		}
		if try == 0 {
			logger.Warn("the server's own name cannot be looked up yet; waiting", zap.String("name", host), zap.Error(err))
		}
		time.Sleep(pause)
	}
	return ips, err
}
