// Package simnet is a TCP network in memory, for a bubble of package testing/synctest. A Process
// implements loop.Network. Links can be slow or cut, and processes can be paused or killed.
//
// As with TCP, a cut link delays bytes and loses none, a reader's window stops its writer, and
// bytes for a closed socket cause a reset. Packet loss appears only as delay.
package simnet

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"pegasus/netcore/resolver"
)

// Options describe the network without faults.
type Options struct {
	// Latency is the mean time of one trip, and Turn that of an iteration of an event loop.
	Latency, Turn time.Duration
	// Window is the number of bytes that a connection holds in one direction.
	Window int
}

// Network connects hosts, which are named by their IP addresses or by AddName.
type Network struct {
	Options

	mu        sync.Mutex // guards everything in the package
	rand      *rand.Rand
	names     map[string]netip.Addr
	listeners map[netip.AddrPort][]*listener
	links     map[[2]netip.Addr]*link
	off       map[netip.Addr]bool // hosts that answer nothing
	silent    map[netip.Addr]int  // hosts that get no answer from the name servers
	lastPort  uint16
}

// link is one direction between two hosts.
type link struct {
	cuts    int
	delay   time.Duration
	stalled []*Conn // whose output waits for the end of the cuts
}

// New returns a network whose delays are drawn from a seed.
func New(seed uint64, o Options) *Network {
	return &Network{
		Options: o, rand: rand.New(rand.NewPCG(seed, 0)), names: map[string]netip.Addr{},
		listeners: map[netip.AddrPort][]*listener{}, links: map[[2]netip.Addr]*link{}, off: map[netip.Addr]bool{},
		silent: map[netip.Addr]int{},
	}
}

// AddName publishes a host name.
func (n *Network) AddName(name string, host netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[name] = host
}

// SilenceNames leaves the lookups of a host unanswered until the returned function is called.
func (n *Network) SilenceNames(host netip.Addr) (heal func()) {
	change := func(by int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.silent[host] += by
	}
	change(1)
	return func() { change(-1) }
}

func (n *Network) link(from, to netip.Addr) *link {
	l := n.links[[2]netip.Addr{from, to}]
	if l == nil {
		l = new(link)
		n.links[[2]netip.Addr{from, to}] = l
	}
	return l
}

// Cut stops the traffic from one host to another until the returned function is called.
func (n *Network) Cut(from, to netip.Addr) (heal func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.link(from, to)
	l.cuts++
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		l.cuts--
		stalled := l.stalled
		l.stalled = nil
		for _, c := range stalled {
			c.timer.Reset(n.trip(l))
		}
	}
}

// Slow delays the traffic from one host to another until the returned function is called.
func (n *Network) Slow(from, to netip.Addr, delay time.Duration) (heal func()) {
	change := func(by time.Duration) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.link(from, to).delay += by
	}
	change(delay)
	return func() { change(-delay) }
}

// around returns a time between a half and one and a half of mean.
func (n *Network) around(mean time.Duration) time.Duration {
	return mean/2 + time.Duration(n.rand.Int64N(int64(mean)+1))
}

func (n *Network) trip(l *link) time.Duration { return n.around(n.Latency) + l.delay }

func (n *Network) resolve(host string) (netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip, nil
	}
	if ip, known := n.names[host]; known {
		return ip, nil
	}
	return netip.Addr{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

func (n *Network) resolvePort(address string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	ip, err := n.resolve(host)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return netip.ParseAddrPort(net.JoinHostPort(ip.String(), port))
}

// Process is one run of a program on a host.
type Process struct {
	net       *Network
	host      netip.Addr
	resolver  *resolver.Resolver
	dead      bool
	pauses    int
	resumed   *sync.Cond
	conns     []*Conn // the open ones
	listeners []*listener
}

// Start returns a new process, and turns its host on.
func (n *Network) Start(host netip.Addr) *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.off, host)
	p := &Process{net: n, host: host, resumed: sync.NewCond(&n.mu)}
	p.resolver = resolver.New(p.lookup, p.dial)
	return p
}

// Pause blocks the loops and the socket calls of the process until the returned function is called.
func (p *Process) Pause() (resume func()) {
	change := func(by int) {
		p.net.mu.Lock()
		defer p.net.mu.Unlock()
		p.pauses += by
		p.resumed.Broadcast()
	}
	change(1)
	return func() { change(-1) }
}

func (p *Process) awaitResume() {
	for p.pauses > 0 && !p.dead {
		p.resumed.Wait()
	}
}

// Kill closes the sockets of the process. With powerOff, its peers are not notified, and its host
// is silent until the next Start. The goroutines of the process go on, but reach nobody.
func (p *Process) Kill(powerOff bool) {
	defer p.resolver.Close()
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.dead, p.net.off[p.host] = true, powerOff
	p.resumed.Broadcast()
	for _, c := range slices.Clone(p.conns) {
		if powerOff {
			c.vanish()
		} else {
			c.close()
		}
	}
	for _, l := range p.listeners {
		l.close()
	}
}

// Compute implements loop.Network.
func (p *Process) Compute() {
	p.net.mu.Lock()
	turn := p.net.around(p.net.Turn)
	p.net.mu.Unlock()
	time.Sleep(turn)
	p.net.mu.Lock()
	p.awaitResume()
	p.net.mu.Unlock()
}

// Resolver implements loop.Network. It is the shipped resolver, on the simulated name servers.
func (p *Process) Resolver() *resolver.Resolver { return p.resolver }

// LookupHost is for the options of a client.
func (p *Process) LookupHost(ctx context.Context, host string) ([]string, error) {
	return p.resolver.LookupHost(ctx, host)
}

// queryRetry is how often a lookup asks silent name servers.
const queryRetry = time.Second

func (p *Process) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	for {
		p.net.mu.Lock()
		ip, err := p.net.resolve(host)
		silent := p.net.silent[p.host] > 0
		p.net.mu.Unlock()
		if !silent {
			return []netip.Addr{ip}, err
		}
		select {
		case <-ctx.Done():
			return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
		case <-time.After(queryRetry):
		}
	}
}

// synRetry is how often a dial tries a silent host.
const synRetry = time.Second

// Dial implements loop.Network. The connection is a *Conn.
func (p *Process) Dial(ctx context.Context, address string) (net.Conn, error) {
	return p.resolver.Dial(ctx, address)
}

func (p *Process) dial(ctx context.Context, address string) (net.Conn, error) {
	p.net.mu.Lock()
	to, err := p.net.resolvePort(address)
	pause := p.net.trip(p.net.link(p.host, to.Addr())) + p.net.trip(p.net.link(to.Addr(), p.host))
	p.net.mu.Unlock()
	for ; err == nil; pause = synRetry {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(pause):
			var c *Conn
			c, err = p.connect(to)
			if c != nil {
				return c, nil
			}
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
}

// connect returns neither a connection nor an error if the host is silent.
func (p *Process) connect(to netip.AddrPort) (*Conn, error) {
	n := p.net
	n.mu.Lock()
	defer n.mu.Unlock()
	p.awaitResume()
	listeners := n.listeners[to]
	switch {
	case p.dead:
		return nil, os.NewSyscallError("connect", syscall.ENETUNREACH)
	case n.off[to.Addr()], n.link(p.host, to.Addr()).cuts > 0, n.link(to.Addr(), p.host).cuts > 0:
		return nil, nil
	case len(listeners) == 0:
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	l := listeners[n.rand.IntN(len(listeners))]
	n.lastPort = 1024 + (n.lastPort+1)%60_000
	from := netip.AddrPortFrom(p.host, n.lastPort)
	dialled, accepted := p.newConn(from, to), l.process.newConn(to, from)
	dialled.peer, accepted.peer = accepted, dialled
	l.queue = append(l.queue, accepted)
	l.changed.Signal()
	return dialled, nil
}

// Listen implements loop.Network.
func (p *Process) Listen(address string) (net.Listener, error) {
	n := p.net
	n.mu.Lock()
	defer n.mu.Unlock()
	at, err := n.resolvePort(address)
	if err != nil {
		return nil, err
	}
	if at.Addr() != p.host || p.dead {
		return nil, fmt.Errorf("listen on %s: %w", address, syscall.EADDRNOTAVAIL)
	}
	l := &listener{process: p, address: at, changed: sync.NewCond(&n.mu)}
	n.listeners[at], p.listeners = append(n.listeners[at], l), append(p.listeners, l)
	return l, nil
}

type listener struct {
	process *Process
	address netip.AddrPort
	queue   []*Conn
	closed  bool
	changed *sync.Cond
}

func (l *listener) Accept() (net.Conn, error) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for len(l.queue) == 0 && !l.closed {
		l.changed.Wait()
	}
	if l.closed {
		return nil, net.ErrClosed
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	l.close()
	return nil
}

func (l *listener) close() {
	all := l.process.net.listeners
	all[l.address] = slices.DeleteFunc(all[l.address], func(other *listener) bool { return other == l })
	for _, c := range l.queue {
		c.close()
	}
	l.closed, l.queue = true, nil
	l.changed.Broadcast()
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.address) }
