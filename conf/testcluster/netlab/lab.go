// Package netlab runs a test cluster on hosts in network namespaces, and breaks the network between
// them. The test process is both the router and the clients' host. No namespace has a route out.
//
// A test calls Isolate, and then Start. Each fault returns the function that ends it, and plans the
// failovers of its servers. Packets are dropped silently: no sender gets a reset or an ICMP
// message.
package netlab

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

// EnvLogs names a directory that receives the servers' logs, in a subdirectory for each test.
const EnvLogs = "PEGASUS_NETLAB_LOGS"

// Lab is a cluster on test hosts.
type Lab struct {
	*testcluster.Cluster
	Hosts []*Host
	relay *Relay
	t     testing.TB
}

// Host has a replica server. The first hosts also have a meta server.
type Host struct {
	Address netip.Addr
	Zone    string
	Replica *onebox.Node
	Meta    *onebox.Node // or nil
	Redis   string       // the address for Redis clients
}

// Start starts a cluster with Redis ports. By default it has five hosts in the zones a, b, c, a, b,
// and three meta servers.
func Start(t testing.TB, o onebox.Options) *Lab {
	t.Helper()
	NeedRelay(t)
	network, err := onebox.NewNetwork()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(network.Close)
	network.ShareHosts()
	o.Network, o.Redis = network, true
	if o.Replicas == 0 {
		o.Replicas = 5
	}
	if len(o.Zones) == 0 {
		o.Zones = []string{"a", "b", "c"}
	}
	l := &Lab{Cluster: testcluster.Start(t, o), t: t}
	t.Cleanup(l.saveLogs)
	redis, err := l.Redis()
	l.Must(err)
	for i, name := range l.Names(onebox.Replica) {
		n := l.Named(name)
		l.Hosts = append(l.Hosts, &Host{Address: AddressOf(n), Zone: o.Zones[i%len(o.Zones)], Replica: n, Redis: redis[i]})
	}
	for _, name := range l.Names(onebox.Meta) {
		n := l.Named(name)
		l.HostOf(n).Meta = n
	}
	l.relay = NewRelay(t)
	return l
}

func (l *Lab) saveLogs() {
	if os.Getenv(EnvLogs) == "" {
		return
	}
	dir := filepath.Join(os.Getenv(EnvLogs), strings.ReplaceAll(l.t.Name(), "/", "-"))
	l.Must(os.MkdirAll(dir, 0o755))
	for _, n := range l.Nodes {
		text, err := os.ReadFile(n.Log())
		l.Must(err)
		l.Must(os.WriteFile(filepath.Join(dir, n.Name+".log"), text, 0o644))
	}
}

// AddressOf returns the IP address of a server.
func AddressOf(n *onebox.Node) netip.Addr { return netip.MustParseAddrPort(n.Address).Addr() }

// HostOf returns the host of a server.
func (l *Lab) HostOf(n *onebox.Node) *Host {
	l.t.Helper()
	i := slices.IndexFunc(l.Hosts, func(h *Host) bool { return h.Address == AddressOf(n) })
	if i < 0 {
		l.t.Fatalf("%s is on none of the hosts", n.Name)
	}
	return l.Hosts[i]
}

// Zone returns the hosts of a zone.
func (l *Lab) Zone(name string) []*Host {
	return slices.DeleteFunc(slices.Clone(l.Hosts), func(h *Host) bool { return h.Zone != name })
}

// Except returns all other hosts.
func (l *Lab) Except(hosts ...*Host) []*Host {
	return slices.DeleteFunc(slices.Clone(l.Hosts), func(h *Host) bool { return slices.Contains(hosts, h) })
}

// Impair applies a fault to all traffic of the hosts, that of clients included.
func (l *Lab) Impair(f Fault, hosts ...*Host) (end func()) {
	l.plan(hosts...)
	return l.relay.Inject(Path{From: addresses(hosts)}, f)
}

// ImpairPort applies a fault to the connections to one port of a host. It plans no failover.
func (l *Lab) ImpairPort(f Fault, h *Host, port uint16) (end func()) {
	return l.relay.Inject(Path{From: []netip.Addr{h.Address}, Port: port}, f)
}

// Unplug makes hosts vanish. Their servers keep running.
func (l *Lab) Unplug(hosts ...*Host) (end func()) { return l.Impair(Blackhole, hosts...) }

// Separate cuts the links between a host and other hosts. Clients still reach all of them.
func (l *Lab) Separate(h *Host, from ...*Host) (end func()) {
	l.plan(h)
	return l.relay.Inject(Path{From: []netip.Addr{h.Address}, To: addresses(from)}, Blackhole)
}

// CutFromMeta cuts a host from one meta server, but not from the replica server on that host.
func (l *Lab) CutFromMeta(h *Host, meta *onebox.Node) (end func()) {
	server := netip.MustParseAddrPort(meta.Address)
	return l.relay.Inject(Path{From: []netip.Addr{h.Address}, To: []netip.Addr{server.Addr()}, Port: server.Port()}, Blackhole)
}

// Stutter pauses the replica server of a host at the start of each period.
func (l *Lab) Stutter(h *Host, pause, period time.Duration) (end func()) {
	quit := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(period); ; {
			resume := time.After(pause)
			err := l.Pause(h.Replica.Name)
			if err == nil {
				<-resume
				err = l.Resume(h.Replica.Name)
			}
			if err != nil {
				l.t.Error(err)
				return
			}
			select {
			case <-quit:
				return
			case <-tick:
			}
		}
	})
	end = sync.OnceFunc(func() {
		close(quit)
		running.Wait()
	})
	l.t.Cleanup(end)
	return end
}

// Flap unplugs a host for the time down, and returns when it has been back for the time up.
func (l *Lab) Flap(h *Host, down, up time.Duration) {
	plugIn := l.Unplug(h)
	time.Sleep(down)
	plugIn()
	time.Sleep(up)
}

func (l *Lab) plan(hosts ...*Host) {
	for _, h := range hosts {
		l.PlanFailovers(h.Replica.Name)
	}
}

func addresses(hosts []*Host) (list []netip.Addr) {
	for _, h := range hosts {
		list = append(list, h.Address)
	}
	return list
}
