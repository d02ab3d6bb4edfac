//go:build system

package kubernetes

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// network connects pods through this process, which is their router and DNS server. It has no
// route to the outside.
type network struct {
	names *nameServer
	links atomic.Int32
}

const (
	router     = "10.212.0.1"
	resolvConf = "search " + domain + " svc.cluster.local cluster.local\nnameserver " + router + "\noptions ndots:5\n"
)

func newNetwork(t *testing.T) *network { return &network{names: startNameServer(t, router+":53")} }

// link is the network namespace of one run of a pod.
type link struct{ device, address string }

// When the pod is gone, the second route keeps its address silent.
const connectScript = `set -e
ip netns add "$1"
ip link add "$1" type veth peer name eth0 netns "$1"
ip address add "$3/32" dev "$1"
ip link set "$1" up
ip route add "$2" dev "$1"
ip route add blackhole "$2" metric 100
ip -n "$1" link set lo up
ip -n "$1" address add "$2/32" dev eth0
ip -n "$1" link set eth0 up
ip -n "$1" route add "$3" dev eth0
ip -n "$1" route add default via "$3"
`

// connect creates a link with the next address, from 10.212.1.1 on.
func (n *network) connect() (link, error) {
	i := n.links.Add(1)
	l := link{fmt.Sprint("pod", i), fmt.Sprint("10.212.1.", i)}
	_, err := output("sh", "-c", connectScript, "sh", l.device, l.address, router)
	return l, err
}

func (l link) netns() string { return "/run/netns/" + l.device }

func (l link) disconnect() error {
	_, err := output("ip", "netns", "delete", l.device)
	return err
}

// hosts returns /etc/hosts for the pod with this fully qualified name.
func (l link) hosts(host string) string {
	short, _, _ := strings.Cut(host, ".")
	return fmt.Sprintf("127.0.0.1 localhost\n%s %s %s\n", l.address, host, short)
}
