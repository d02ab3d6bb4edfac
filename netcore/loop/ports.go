package loop

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// CheckPortsFree tells whether nobody listens on addrs (host:port). Because loops share ports, a second process of
// the same user could open them without an error and take half of the connections: call this once before the first
// loop starts. It may wait, see Listen.
func CheckPortsFree(addrs []string, log *zap.Logger) error {
	for _, a := range addrs {
		if err := awaitPort(a, log, func() error { return tryBind(a) }); err != nil {
			return fmt.Errorf("loop: %s is not free: %w", a, err)
		}
	}
	return nil
}

const (
	// outgoingPatience is longer than Linux keeps the port of a closed connection (TCP_TIMEWAIT_LEN, a minute).
	outgoingPatience = 65 * time.Second
	outgoingLook     = 100 * time.Millisecond
)

// Listen is net.Listen for a TCP port that a server must have. Where nobody listens on the port and it is taken all the same, an outgoing
// connection has it, for these get their numbers from the range that the ports of Pegasus lie in. Listen tells log and waits until the
// port is free, for outgoingPatience at most.
func Listen(addr string, log *zap.Logger) (ln net.Listener, err error) {
	err = awaitPort(addr, log, func() error {
		ln, err = listenTCP(net.ListenConfig{}, addr)
		return err
	})
	return ln, err
}

// awaitPort repeats take for as long as an outgoing connection has the port.
func awaitPort(addr string, log *zap.Logger, take func() error) error {
	deadline := time.Now().Add(outgoingPatience)
	for told := false; ; time.Sleep(outgoingLook) {
		err := take()
		if !errors.Is(err, unix.EADDRINUSE) || time.Now().After(deadline) || hasListener(addr) {
			return err
		}
		if !told {
			told = true
			log.Warn("the port is in use by an outgoing connection, or was until a minute ago; waiting for it. "+
				"To prevent this, add the port to net.ipv4.ip_local_reserved_ports", zap.String("address", addr))
		}
	}
}

// hasListener tells whether some socket listens on the port of addr, of whatever host. Where that cannot be found out, one does.
func hasListener(addr string) bool {
	port := portOf(addr)
	if port < 0 {
		return true
	}
	// Lines of proc_net_tcp(5): number, local address:port in hexadecimal, remote one, state.
	const listening = "0A"
	suffix := fmt.Sprintf(":%04X", port)
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, err := os.ReadFile(table)
		if err != nil && !os.IsNotExist(err) {
			return true
		}
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); len(f) > 3 && f[3] == listening && strings.HasSuffix(f[1], suffix) {
				return true
			}
		}
	}
	return false
}
