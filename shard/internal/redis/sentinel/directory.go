package sentinel

import (
	"slices"

	"pegasus/netcore/proto"
)

// Member is a server of a Directory.
type Member struct {
	Server
	// Native is the advertised address of the server's native port.
	Native string
}

// Directory has the announced Redis addresses, for clients in cluster mode. It is never modified.
type Directory struct {
	Self *Member
	// Live has this server and those that the meta leader reports alive, ordered by ID.
	Live     []*Member
	byNative map[string]*Member
}

// At returns the server with a native address, or nil if it has announced no Redis address.
func (d *Directory) At(native string) *Member { return d.byNative[native] }

// Directory returns the addresses as of the latest SetNodes.
func (c *Chooser) Directory() *Directory {
	d := &Directory{byNative: make(map[string]*Member, len(c.all))}
	for _, s := range c.all {
		m := &Member{Server: s.server(), Native: s.Address.String()}
		d.byNative[m.Native] = m
		if s == c.self {
			d.Self = m
		}
		if s.Alive {
			d.Live = append(d.Live, m)
		}
	}
	slices.SortFunc(d.Live, func(a, b *Member) int { return slices.Compare(a.Node[:], b.Node[:]) })
	return d
}

// DefaultHost returns the host that Redis clients are given unless one is configured for them.
func DefaultHost(host string) string {
	if host == "localhost" { // clients may resolve it to ::1
		return "127.0.0.1"
	}
	return host
}

func (s *candidate) server() Server {
	address := s.Redis.Address
	if address.Port == 0 { // the server or the meta leader runs release 1.5.0 or earlier
		address = proto.RedisAddress{Host: DefaultHost(s.Address.Host), Port: s.Redis.Port}
	}
	return Server{Node: s.Node, Host: address.Host, Port: int(address.Port), Listener: s.Redis.Sentinel}
}

// mergeOffers returns the offer of a process whose previous offer is known. A new meta leader has
// yet to get the offer, and one of release 1.5.0 drops the addresses, which never change.
func mergeOffers(reported, known *proto.RedisOffer) *proto.RedisOffer {
	if reported == nil {
		return known
	}
	merged := *reported
	if merged.Address.Port == 0 {
		merged.Address, merged.Sentinel = known.Address, known.Sentinel
	}
	return &merged
}

// assumedOffer returns the Redis port of a server whose release makes no offer. Those releases
// require one offset from the native port on all servers. Such a server is never the master.
func (c *Chooser) assumedOffer(native proto.HostPort) *proto.RedisOffer {
	return &proto.RedisOffer{Port: int32(native.Port) + c.self.Redis.Port - int32(c.self.Address.Port)}
}
