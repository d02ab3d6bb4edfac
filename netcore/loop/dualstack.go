package loop

import (
	"context"
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"pegasus/netcore/resolver"
)

var errIPv4Only = errors.New("the listener would lack IPv6")

// listenTCP is config.Listen, but an address for every interface always includes IPv6 if the kernel
// has it. Package net chooses IPv4 alone on a machine without 127.0.0.1, even for "[::]".
func listenTCP(config net.ListenConfig, addr string) (net.Listener, error) {
	addr, err := resolver.Process.ListenAddress(addr)
	if err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host != "" && !net.ParseIP(host).IsUnspecified() {
		return config.Listen(context.Background(), "tcp", addr)
	}
	dual := config
	dual.Control = func(network, address string, raw syscall.RawConn) error {
		if network == "tcp4" {
			return errIPv4Only
		}
		var failed error
		err := raw.Control(func(fd uintptr) { failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0) })
		if err = errors.Join(err, failed); err != nil || config.Control == nil {
			return err
		}
		return config.Control(network, address, raw)
	}
	ln, err := dual.Listen(context.Background(), "tcp", addr)
	if !errors.Is(err, errIPv4Only) {
		return ln, err
	}
	if ln, err := dual.Listen(context.Background(), "tcp6", net.JoinHostPort("::", port)); err == nil {
		return ln, nil
	}
	return config.Listen(context.Background(), "tcp", addr)
}
