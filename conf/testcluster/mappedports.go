package testcluster

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"pegasus/conf/onebox"
	"pegasus/netcore/testenv/heldport"
)

// MapRedisPorts gives each replica server a Sentinel listener, puts that and its Redis port behind
// TCP forwarders on unrelated ports, and returns their addresses. It restarts the servers so that
// they announce those addresses, which takes as long as a lease.
func (c *Cluster) MapRedisPorts() (redis, sentinels []string) {
	c.t.Helper()
	listeners, err := c.Redis()
	c.Must(err)
	names := c.Names(onebox.Replica)
	c.Must(c.Kill(names...))
	for i, name := range names {
		listener := heldport.Address(c.t)
		redis, sentinels = append(redis, c.forward(listeners[i])), append(sentinels, c.forward(listener))
		section := fmt.Sprintf("[redis]\nadvertise = %q\nsentinel_listen = %q\nsentinel_advertise = %q\n", redis[i], listener, sentinels[i])
		file := c.Named(name).Config()
		text, err := os.ReadFile(file)
		c.Must(err)
		c.Must(os.WriteFile(file, []byte(strings.Replace(string(text), "[redis]\n", section, 1)), 0o644))
	}
	c.Must(c.Start(names...))
	c.Settle()
	return redis, sentinels
}

// forward returns the address of a new forwarder. It listens until the test ends.
func (c *Cluster) forward(to string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	c.Must(err)
	c.t.Cleanup(func() { l.Close() })
	relay := func(dst, src net.Conn) {
		_, _ = io.Copy(dst, src) // an error ends the connection, which the client reports
		dst.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server, err := net.Dial("tcp", to)
			if err != nil {
				client.Close()
				continue
			}
			go relay(client, server)
			go relay(server, client)
		}
	}()
	return l.Addr().String()
}
