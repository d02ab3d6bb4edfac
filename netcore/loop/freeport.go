package loop

import (
	"net"
	"slices"
	"strconv"

	"go.uber.org/zap"
)

// The default ports of all servers lie in this range, which is part of Linux's ephemeral range.
const firstDefaultPort, lastDefaultPort = 34600, 34999

// maxRejectedPorts ends the search on a host that offers hardly any other port.
const maxRejectedPorts = 16

// ListenAvoiding is Listen, except that port 0 becomes neither a default port of a server nor the
// port of a reserved address. A server that opens such a port later could not start. After
// maxRejectedPorts attempts, any port is accepted.
func ListenAvoiding(addr string, reserved []string, log *zap.Logger) (net.Listener, error) {
	if portOf(addr) != 0 {
		return Listen(addr, log)
	}
	return firstUnreserved(reserved, func() (net.Listener, error) { return Listen(addr, log) })
}

func firstUnreserved(reserved []string, listen func() (net.Listener, error)) (net.Listener, error) {
	for range maxRejectedPorts {
		ln, err := listen()
		if err != nil || !isReserved(portOf(ln.Addr().String()), reserved) {
			return ln, err
		}
		_ = ln.Close() // the kernel chooses the next port at random
	}
	return listen()
}

func isReserved(port int, reserved []string) bool {
	return port >= firstDefaultPort && port <= lastDefaultPort || slices.ContainsFunc(reserved, func(a string) bool { return portOf(a) == port })
}

// portOf returns -1 for an address without a numeric port.
func portOf(addr string) int {
	_, text, _ := net.SplitHostPort(addr)
	port, err := strconv.Atoi(text)
	if err != nil {
		return -1
	}
	return port
}
