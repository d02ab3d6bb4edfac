package proto

import (
	"encoding/binary"
	"net/netip"
	"strconv"
	"strings"
)

// RPCAddress is an IPv4 address and port as Pegasus packs them: ip<<32 | port<<16 | 1. The zero value is no address.
// It is little endian in a native header and a big-endian i64 in message bodies.
type RPCAddress uint64

const rpcAddressIPv4 = 1

// NewRPCAddress packs an address. An address that is not IPv4 (also not IPv4 mapped into IPv6) has no packed form and
// gives 0.
func NewRPCAddress(a netip.AddrPort) RPCAddress {
	ip := a.Addr().Unmap()
	if !ip.Is4() {
		return 0
	}
	b := ip.As4()
	return RPCAddress(binary.BigEndian.Uint32(b[:]))<<32 | RPCAddress(a.Port())<<16 | rpcAddressIPv4
}

// FirstIPv4 packs the first IPv4 address of a host with a port. It returns 0 if there is none.
func FirstIPv4(ips []netip.Addr, port uint16) RPCAddress {
	for _, ip := range ips {
		if a := NewRPCAddress(netip.AddrPortFrom(ip, port)); a.IsValid() {
			return a
		}
	}
	return 0
}

// IsValid tells whether a names an address.
func (a RPCAddress) IsValid() bool { return a&3 == rpcAddressIPv4 }

// Port returns the port.
func (a RPCAddress) Port() uint16 { return uint16(a >> 16) }

// AddrPort unpacks a; it returns the zero AddrPort when a is not valid.
func (a RPCAddress) AddrPort() netip.AddrPort {
	if !a.IsValid() {
		return netip.AddrPort{}
	}
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], uint32(a>>32))
	return netip.AddrPortFrom(netip.AddrFrom4(b), a.Port())
}

// String prints "ip:port", or "invalid".
func (a RPCAddress) String() string {
	if !a.IsValid() {
		return "invalid"
	}
	return a.AddrPort().String()
}

// HostKind is the type byte of a HostPort.
type HostKind int8

// The kinds of a HostPort. HostIPv4 stands for every valid host, also a name or an IPv6 address.
// Apache's third kind, a group, never travels.
const (
	HostInvalid HostKind = 0
	HostIPv4    HostKind = 1
)

// HostPort is a host name (or literal address) and port. The zero value is no host; it is comparable.
type HostPort struct {
	Host string
	Port uint16
	Kind HostKind
}

// NewHostPort returns a valid HostPort.
func NewHostPort(host string, port uint16) HostPort {
	return HostPort{Host: host, Port: port, Kind: HostIPv4}
}

// ParseHostPort reads "host:port"; the port is what follows the last colon. ok is false when there is no host, or the
// port is not a number from 0 to 65535.
func ParseHostPort(s string) (h HostPort, ok bool) {
	i := strings.LastIndexByte(s, ':')
	if i <= 0 {
		return HostPort{}, false
	}
	port, err := strconv.ParseUint(s[i+1:], 10, 16)
	if err != nil {
		return HostPort{}, false
	}
	return NewHostPort(s[:i], uint16(port)), true
}

// ParseAddress is ParseHostPort, but removes the brackets of an IPv6 address. Servers name their
// hosts in that form.
func ParseAddress(s string) (HostPort, bool) {
	h, ok := ParseHostPort(s)
	if n := len(h.Host); n > 2 && h.Host[0] == '[' && h.Host[n-1] == ']' {
		h.Host = h.Host[1 : n-1]
	}
	return h, ok
}

// IsValid tells whether h names a host.
func (h HostPort) IsValid() bool { return h.Kind == HostIPv4 }

// IsIPv6 reports whether the host is written as an IPv6 address, without brackets.
func (h HostPort) IsIPv6() bool { return strings.Count(h.Host, ":") >= 2 && h.Host[0] != '[' }

// String prints "host:port" with an IPv6 address in brackets, or "invalid".
func (h HostPort) String() string {
	switch {
	case !h.IsValid():
		return "invalid"
	case h.IsIPv6():
		return "[" + h.Host + "]:" + strconv.Itoa(int(h.Port))
	}
	return h.Host + ":" + strconv.Itoa(int(h.Port))
}

// Advertised returns the address at which a server is dialed and verified, from the two forms in
// messages, or "" for no server. The packed form is only a fallback, for Apache Pegasus before 2.6.
func Advertised(a RPCAddress, h HostPort) string {
	switch {
	case h.IsValid():
		return h.String()
	case a.IsValid():
		return a.String()
	}
	return ""
}

// PrimaryAddress returns the advertised address of the primary, or "" if there is none.
func (p *PartitionConfiguration) PrimaryAddress() string { return Advertised(p.Primary, p.HPPrimary) }

// SecondaryAddresses returns the advertised addresses of the secondaries.
func (p *PartitionConfiguration) SecondaryAddresses() (list []string) {
	for a, h := range p.EachSecondary {
		if s := Advertised(a, h); s != "" {
			list = append(list, s)
		}
	}
	return list
}

// EachSecondary yields both forms of each secondary's address. Either form may be invalid.
func (p *PartitionConfiguration) EachSecondary(yield func(RPCAddress, HostPort) bool) {
	for i := range max(len(p.Secondaries), len(p.HPSecondaries)) {
		var a RPCAddress
		var h HostPort
		if i < len(p.Secondaries) {
			a = p.Secondaries[i]
		}
		if i < len(p.HPSecondaries) {
			h = p.HPSecondaries[i]
		}
		if !yield(a, h) {
			return
		}
	}
}
