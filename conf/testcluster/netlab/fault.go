package netlab

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"
)

// Path selects TCP packets by their hosts.
type Path struct {
	// From and To are the two sides. An empty To means all other hosts, the clients included.
	From, To []netip.Addr
	// OneWay leaves out the packets from To to From.
	OneWay bool
	// Port, unless 0, selects only the connections to this port.
	Port uint16
}

// Fault describes the treatment of the packets on a path. Each field applies to each direction.
type Fault struct {
	Delay     time.Duration
	Loss      float64 // the probability that a packet is dropped
	MaxSize   int     // larger IP packets are dropped without an ICMP message; 0 means no limit
	Bandwidth int     // bytes per second; 0 means no limit
	// ForgetFlows drops the packets of connections that were opened before the fault, as a stateful
	// firewall does after losing its table.
	ForgetFlows bool
}

// Blackhole drops all packets.
var Blackhole = Fault{Loss: 1}

// maxBacklog is the longest time that a packet waits for a link with limited bandwidth.
const maxBacklog = 100 * time.Millisecond

// header has the fields of a packet that faults depend on.
type header struct {
	flow
	size int
	syn  bool
}

type flow struct{ from, to netip.AddrPort }

// parseHeader returns false for anything but TCP over IPv4.
func parseHeader(packet []byte) (header, bool) {
	const minIP, minTCP, protocolTCP, flagSYN = 20, 20, 6, 0x02
	if len(packet) < minIP || packet[0]>>4 != 4 || packet[9] != protocolTCP {
		return header{}, false
	}
	tcp := packet[min(len(packet), 4*int(packet[0]&0xf)):]
	if len(tcp) < minTCP {
		return header{}, false
	}
	endpoint := func(address, port []byte) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(address)), binary.BigEndian.Uint16(port))
	}
	return header{flow{endpoint(packet[12:], tcp), endpoint(packet[16:], tcp[2:])}, len(packet), tcp[13]&flagSYN != 0}, true
}

// direction returns 0 for a flow from From to To, 1 for the reverse, and false for any other flow.
func (p Path) direction(f flow) (int, bool) {
	if p.Port != 0 && f.from.Port() != p.Port && f.to.Port() != p.Port {
		return 0, false
	}
	if p.leads(f.from.Addr(), f.to.Addr()) {
		return 0, true
	}
	return 1, !p.OneWay && p.leads(f.to.Addr(), f.from.Addr())
}

func (p Path) leads(from, to netip.Addr) bool {
	return slices.Contains(p.From, from) && (len(p.To) == 0 || slices.Contains(p.To, to))
}

// selectors returns the arguments of `ip rule` that cover the path.
func (p Path) selectors() (list []string) {
	targets := []string{"all"}
	if len(p.To) > 0 {
		targets = nil
		for _, to := range p.To {
			targets = append(targets, to.String())
		}
	}
	for _, from := range p.From {
		for _, to := range targets {
			list = append(list, "from "+from.String()+" to "+to)
			if !p.OneWay {
				list = append(list, "from "+to+" to "+from.String())
			}
		}
	}
	return list
}

// shaper applies a fault to the packets of a path.
type shaper struct {
	Fault
	opened map[flow]bool // flows whose SYN has passed
	idle   [2]time.Time  // by direction: the end of the last transmission
}

// schedule returns the time at which a packet arrives, or false if it is dropped.
func (s *shaper) schedule(h header, direction int, now time.Time) (time.Time, bool) {
	if s.ForgetFlows && h.syn {
		if s.opened == nil {
			s.opened = map[flow]bool{}
		}
		s.opened[h.flow] = true
	}
	idle := &s.idle[direction]
	if idle.Before(now) {
		*idle = now
	}
	switch {
	case s.ForgetFlows && !s.opened[h.flow] && !s.opened[flow{h.to, h.from}],
		s.MaxSize > 0 && h.size > s.MaxSize,
		rand.Float64() < s.Loss,
		idle.Sub(now) > maxBacklog:
		return time.Time{}, false
	case s.Bandwidth > 0:
		*idle = idle.Add(time.Duration(h.size) * time.Second / time.Duration(s.Bandwidth))
	}
	return idle.Add(s.Delay), true
}
