package onebox

import (
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"pegasus/netcore/textfile"
)

// ReadHosts reads a list of hosts: separated by spaces, commas or lines, with comments after #.
// Lines may also be those of /etc/hosts, an address and the names that it has: each is one machine.
func ReadHosts(r io.Reader) ([]string, error) {
	text, err := io.ReadAll(textfile.Reader(r))
	if err != nil {
		return nil, err
	}
	var hosts []string
	var named []machine
	number := 0
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text))) {
		number++
		line, _, _ = strings.Cut(line, "#")
		words := strings.FieldsFunc(line, func(c rune) bool { return strings.ContainsRune(" \t\r\n,;\u00a0", c) })
		addresses := 0
		for _, w := range words {
			if _, err := netip.ParseAddr(w); err == nil {
				addresses++
			}
		}
		switch {
		case addresses == 0, addresses == len(words), strings.ContainsAny(line, ",;"):
			hosts = append(hosts, withoutLongNames(words)...)
			continue
		case addresses == 1:
			if a, err := netip.ParseAddr(words[0]); err == nil {
				named = append(named, machine{number, a.Unmap().WithZone(""), words[1:]})
				continue
			}
		}
		return nil, fmt.Errorf("line %d: %s: is this one machine or several? Write one on each line, by its address or one name", number, strings.Join(words, " "))
	}
	more, err := machines(named)
	return append(hosts, more...), err
}

// withoutLongNames drops a machine's qualified name if its short name is listed too, such as
// node1.example next to node1.
func withoutLongNames(words []string) (list []string) {
	for _, w := range words {
		if short, _, long := strings.Cut(w, "."); !long || !slices.Contains(words, short) {
			list = append(list, w)
		}
	}
	return list
}

// machine is a line of /etc/hosts.
type machine struct {
	line    int
	address netip.Addr
	names   []string
}

// sameAs reports whether two lines have a name in common.
func (m machine) sameAs(o machine) bool {
	return slices.ContainsFunc(m.names, func(n string) bool {
		return slices.ContainsFunc(o.names, func(w string) bool { return strings.EqualFold(n, w) })
	})
}

// machines returns the addresses of the machines in lines of /etc/hosts. Names would not work: a
// machine often maps its own name to an address that others cannot reach.
func machines(lines []machine) (hosts []string, err error) {
	var all, reached []machine
	for _, m := range lines {
		m.names = slices.DeleteFunc(slices.Clone(m.names), isLocalName)
		if len(m.names) > 0 && (m.address.IsGlobalUnicast() || m.address.IsLoopback()) {
			all = append(all, m)
		}
	}
	isLocal := func(m machine) bool { return m.address.IsLoopback() }
	// A trial cluster has several servers on one machine.
	trial := !slices.ContainsFunc(all, func(m machine) bool { return !isLocal(m) }) &&
		slices.ContainsFunc(all, func(m machine) bool { return m.address != all[0].address })
	// IPv4 is preferred, because clients of Apache Pegasus need it.
	usable := func(m machine) bool { return trial || !isLocal(m) }
	serves := func(m machine) bool {
		return usable(m) && (m.address.Is4() || !slices.ContainsFunc(all, func(o machine) bool { return o.address.Is4() && usable(o) && o.sameAs(m) }))
	}
	for _, m := range all {
		if serves(m) {
			reached = append(reached, m)
		}
	}
	for _, m := range all {
		i := slices.IndexFunc(reached, m.sameAs)
		switch {
		case i < 0:
			return nil, fmt.Errorf("line %d: only %s itself reaches %v: give its address in the network", m.line, m.names[0], m.address)
		case !serves(m), slices.Contains(hosts, m.address.String()): // another line has it
		case reached[i].address != m.address:
			return nil, fmt.Errorf("line %d: %s has the address %v here and %v in line %d: keep only the one by which the machines reach each other",
				m.line, m.names[0], m.address, reached[i].address, reached[i].line)
		default:
			hosts = append(hosts, m.address.String())
		}
	}
	return hosts, nil
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$`)

// isHost reports whether other machines could connect to a name or an IP address.
func isHost(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.IsUnspecified() && ip.Zone() == ""
	}
	return hostName.MatchString(host)
}

// withoutBrackets accepts an IPv6 address as URLs write it.
func withoutBrackets(host string) string {
	if inner, ok := strings.CutPrefix(host, "["); ok && strings.HasSuffix(inner, "]") {
		return inner[:len(inner)-1]
	}
	return host
}

// isLocalName reports whether every machine uses the name for itself.
func isLocalName(name string) bool {
	name = strings.ToLower(name)
	return name == "broadcasthost" || strings.HasPrefix(name, "ip6-") || strings.TrimRight(strings.SplitN(name, ".", 2)[0], "46") == "localhost"
}
