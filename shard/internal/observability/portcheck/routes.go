package portcheck

import (
	"context"
	"fmt"
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

const (
	// queryPause, times the number of peers, is the pause between a server's queries of its routes.
	// It bounds the rate of all servers' queries together.
	queryPause = 200 * time.Millisecond
	// maxKeys bounds the search for a key of each primary.
	maxKeys = 4096
)

// routes says how the Redis port would reach each primary of its first table. It is separate from
// the port's cache, in which a missing table would outlast its creation.
type routes struct {
	due   time.Time       // of the next query
	known bool            // a query has been answered
	reads map[string]read // by the advertised address of the primary
	// needsForwarding is set if other servers lead the table and this server leads none of it.
	needsForwarding bool
}

// read is a read of a key that no client uses.
type read struct {
	gpid proto.GPID
	key  []byte
}

// checkRoutes updates the routes. The meta leader must have answered recently, so that every
// failure counts.
func (r *runner) checkRoutes(ctx context.Context, peers int) check {
	r.queries++
	c := check{target: target{kind: routeQuery}, witness: r.queries}
	c.err = withTimeout(ctx, func(ctx context.Context) error {
		resp, err := r.Routes(ctx)
		if err == nil {
			r.routes = routesOf(resp, r.Address)
			r.routes.due = time.Now().Add(time.Duration(peers) * queryPause)
		}
		return err
	})
	return c
}

func routesOf(resp *proto.QueryCfgResponse, self string) routes {
	rs := routes{known: true, reads: map[string]read{}}
	var table route.Table
	_, _ = table.Answer(0, resp) // a missing table leaves no map
	m := table.Map()
	if m == nil {
		return rs
	}
	leads := slices.ContainsFunc(m.Entries, func(e route.Entry) bool { return e.Primary == self })
	for i := range min(8*len(m.Entries), maxKeys) {
		key := fmt.Appendf(nil, "pegasus-probe-%d", i)
		part := m.Partition(proto.KeyHash(key))
		if address := m.Entries[part].Primary; address != "" {
			raw := append([]byte{0, byte(len(key))}, key...)
			rs.reads[address] = read{proto.GPID{App: m.App, Part: part}, raw}
		}
	}
	rs.needsForwarding = !leads && len(rs.reads) > 0
	return rs
}

// request returns a read for a server. A server that leads no partition gets a request without a
// name, which it rejects.
func (rs *routes) request(server string) *proto.Request {
	req := &proto.Request{TimeoutMS: int32(Timeout.Milliseconds())}
	r, ok := rs.reads[server]
	if !ok {
		return req
	}
	req.Code, req.GPID, req.Hash, req.Args = proto.CodeTTL, r.gpid, proto.RawKeyHash(r.key), proto.AppendBlobArg(nil, r.key)
	return req
}
