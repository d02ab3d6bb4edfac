package clientlib

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// Only the first attempt of a read goes to a secondary, and only over a connection that exists.
// Whatever goes wrong there, the read continues at the primary at once, with all its retries left.
// Such an attempt is never hedged: the answer could be stale although the primary is prompt.

// ReadFrom chooses the members of a partition that answer Get, BatchGet, TTL, Exist and all forms
// of MultiGet, on tables with the setting replica.local_reads. A read that a secondary refuses, or
// does not answer within 100 ms, goes to the primary.
type ReadFrom uint8

const (
	// ReadFromPrimary sends all reads to the primary.
	ReadFromPrimary ReadFrom = iota
	// ReadFromNearest sends reads to the secondaries in Options.Zone, in turn. The primary gets
	// them if it is in that zone itself, or if no member is.
	ReadFromNearest
	// ReadFromAll sends reads to all members in turn, which spreads the load of a hot key.
	ReadFromAll
)

func (o *Options) checkReadFrom() error {
	switch {
	case o.ReadFrom > ReadFromAll:
		return fmt.Errorf("clientlib: ReadFrom is %d; use ReadFromPrimary, ReadFromNearest or ReadFromAll", o.ReadFrom)
	case o.ReadFrom == ReadFromNearest && o.Zone == "":
		return errors.New("clientlib: ReadFromNearest needs Options.Zone")
	}
	return nil
}

// readers are the members that share the reads of a partition.
type readers struct {
	nodes []*node // nil stands for the primary
	turn  atomic.Uint32
}

// readersOf finds the readers of each partition. It returns nil if only primaries get reads.
func (c *Client) readersOf(m *route.Map, rnd *route.Rand) []readers {
	if c.opt.ReadFrom == ReadFromPrimary || !m.LocalReads {
		return nil
	}
	zone := ""
	if c.opt.ReadFrom == ReadFromNearest {
		zone = c.opt.Zone
	}
	all := make([]readers, len(m.Entries))
	for part := range int32(len(all)) {
		members, r := m.Readers(part, zone), &all[part]
		if len(members) == 0 {
			continue
		}
		r.nodes = make([]*node, len(members))
		r.turn.Store(uint32(rnd.Below(len(members)))) // clients with few reads must not all pick one
		for i, address := range members {
			if address != m.Entries[part].Primary {
				r.nodes[i] = c.memberNode(m, address, part)
			}
		}
	}
	return all
}

// next returns the connection to the secondary whose turn it is, or nil for the primary.
func (r *readers) next(now time.Duration) *conn {
	for range r.nodes {
		n := r.nodes[r.turn.Add(1)%uint32(len(r.nodes))]
		if n == nil {
			return nil
		}
		if cn := n.localConn(now); cn != nil {
			return cn
		}
	}
	return nil
}

// server returns the node of the server's common port.
func (n *node) server() *node { return cmp.Or(n.whole, n) }

// localConn returns the connection for a local read, or nil. It begins to open a missing one.
func (n *node) localConn(now time.Duration) *conn {
	if int64(now) < n.server().avoidUntil.Load() {
		return nil
	}
	if cn := n.conn.Load(); cn != nil {
		return cn
	}
	n.warm()
	if n.whole != nil && n.troubled.Load() {
		return n.whole.localConn(now)
	}
	return nil
}

// local reports whether the current attempt is at a secondary.
func (c *Call) local() bool { return c.localUntil != 0 }

// attemptDeadline returns when the current attempt is given up.
func (c *Call) attemptDeadline() time.Duration { return cmp.Or(c.localUntil, c.deadline) }

// tryLocal sends a read to a secondary. If it returns false, the call is for the primary.
func (t *Table) tryLocal(call *Call, r *routing, part int32, now time.Duration) (sent bool) {
	if call.Code != proto.CodeGet && call.Code != proto.CodeTTL && call.Code != proto.CodeMultiGet {
		return false
	}
	cn := r.readers[part].next(now)
	if cn == nil {
		return false
	}
	call.part, call.version, call.node = part, r.m.Version, cn.node
	call.localUntil = now + route.LocalPatience(call.deadline-now)
	if cn.start(call, proto.GPID{App: r.m.App, Part: part}, now, false) != startOK {
		call.localUntil = 0
		return false
	}
	return true
}

// endedLocal takes the end of an attempt at a secondary.
func (t *Table) endedLocal(call *Call, how route.Outcome, code proto.ErrCode) {
	if how == route.Replied && code == proto.ErrOK && sound(call.Result) {
		t.finish(call, nil)
		return
	}
	now, canceled := t.client.now(), call.stopped()
	switch {
	case how == route.Replied:
		if code == proto.ErrObjectNotFound { // it is no longer a member
			t.suspect(call.part, call.version)
		}
	case canceled == nil || errors.Is(canceled, ErrTimeout):
		call.node.server().avoidUntil.Store(int64(now + route.AvoidFor))
		if how == route.Late && canceled == nil { // only the clerk ends an attempt in this way
			t.client.clerk.checkIdle(now) // the server's other connections may be silent too
		}
	}
	switch {
	case canceled != nil:
		call.stop(canceled)
	case now >= call.deadline:
		call.stop(ErrTimeout)
	default:
		t.try(call, now, false)
	}
}
