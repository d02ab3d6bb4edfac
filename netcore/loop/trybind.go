package loop

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"pegasus/netcore/resolver"
)

// errBound stops net.ListenConfig before it listens.
var errBound = errors.New("the address can be bound")

// tryBind fails where net.Listen would, but never listens. A listener, however short-lived, would
// accept the clients that wait for the server, and its close would reset them with requests sent.
func tryBind(addr string) error {
	addr, err := resolver.Process.ListenAddress(addr)
	if err != nil {
		return err
	}
	at, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return err
	}
	// Package net chooses the address family and the socket options, as for the real listener.
	config := net.ListenConfig{Control: func(network, _ string, raw syscall.RawConn) error {
		var failed error
		if err := raw.Control(func(fd uintptr) { failed = unix.Bind(int(fd), sockaddr(network, at)) }); err != nil {
			return err
		}
		if failed != nil {
			return os.NewSyscallError("bind", failed)
		}
		return errBound
	}}
	config.SetMultipathTCP(false)
	if _, err = config.Listen(context.Background(), "tcp", at.String()); errors.Is(err, errBound) {
		return nil
	}
	return err
}

// sockaddr converts an address for a socket of the network "tcp4" or "tcp6".
func sockaddr(network string, at *net.TCPAddr) unix.Sockaddr {
	if network == "tcp4" {
		v4 := &unix.SockaddrInet4{Port: at.Port}
		copy(v4.Addr[:], at.IP.To4())
		return v4
	}
	v6 := &unix.SockaddrInet6{Port: at.Port}
	if !at.IP.IsUnspecified() {
		copy(v6.Addr[:], at.IP.To16())
	}
	if at.Zone != "" {
		if device, err := net.InterfaceByName(at.Zone); err == nil {
			v6.ZoneId = uint32(device.Index)
		} else if index, err := strconv.ParseUint(at.Zone, 10, 32); err == nil {
			v6.ZoneId = uint32(index)
		}
	}
	return v6
}
