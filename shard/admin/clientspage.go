package admin

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"pegasus/netcore/httpfront"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/tlsconn"
	"pegasus/shard/internal/request/session"
)

// Client is a group of connections with the same host, user and kind.
type Client struct {
	Host        string `json:"host"`
	User        string `json:"user"`     // "" if unknown
	How         string `json:"login"`    // as access.Principal.How; "" without a login
	TLS         bool   `json:"tls"`      // the connections are encrypted
	Protocol    string `json:"protocol"` // "client", "server" of the cluster, "http", or "" before the first request
	Connections int    `json:"connections"`
	// Memory is their part of the server's memory budget.
	Memory int64 `json:"memory_bytes"`
}

// clientGroups sums connections. Its keys have neither a count nor memory.
type clientGroups map[Client]Client

func (g clientGroups) add(c Client) {
	key := c
	key.Connections, key.Memory = 0, 0
	c.Connections += g[key].Connections
	c.Memory += g[key].Memory
	g[key] = c
}

// maxClients bounds the page.
const maxClients = 10_000

// clientsTimeout is how long the page waits for the loops.
const clientsTimeout = 5 * time.Second

// clientsPage lists the connected clients, so that operators can find those without TLS or a login
// before requiring either, and those that hold memory.
func (s *Server) clientsPage() httpfront.Response {
	parts := make(chan clientGroups, len(s.Loops))
	for _, l := range s.Loops {
		l.Post(func() { parts <- clientsOf(l) })
	}
	timer := time.NewTimer(clientsTimeout)
	defer timer.Stop()
	all := clientGroups{}
	for range s.Loops {
		select {
		case part := <-parts:
			for _, c := range part {
				all.add(c)
			}
		case <-s.Life.Done():
			return httpfront.Text(503, "the server is stopping\n")
		case <-timer.C:
			return httpfront.Text(503, "a loop is busy\n")
		}
	}
	list := slices.AppendSeq([]Client{}, maps.Values(all))
	slices.SortFunc(list, func(a, b Client) int {
		return cmp.Or(cmp.Compare(b.Connections, a.Connections), cmp.Compare(a.Host, b.Host), cmp.Compare(a.User, b.User), cmp.Compare(a.How, b.How))
	})
	return jsonPage(struct {
		Clients []Client `json:"clients"`
		Left    int      `json:"left_off"`
	}{list[:min(len(list), maxClients)], max(len(list)-maxClients, 0)})
}

// clientsOf returns the connections of a loop, grouped by host, user and kind.
func clientsOf(l Loop) clientGroups {
	all := clientGroups{}
	l.EachSession(func(s *loop.Session) {
		st, ok := s.State.(*session.State)
		if !ok || s.Dialled {
			return
		}
		c := Client{Host: tlsconn.HostOf(s.RemoteAddr), TLS: s.Secure(), Protocol: protocolOf(st.Dialect)}
		if who := cmp.Or(st.Asked, st.Who); who != nil {
			c.User, c.How = who.Name, who.How
		}
		c.Connections, c.Memory = 1, st.Memory.Total()+int64(st.ReplyBytes(s))
		all.add(c)
	})
	return all
}

func protocolOf(d proto.Dialect) string {
	switch d {
	case proto.DialectPeer:
		return "server"
	case proto.DialectHTTP:
		return "http"
	case proto.DialectTHFT, proto.DialectRDSN:
		return "client"
	}
	return ""
}
