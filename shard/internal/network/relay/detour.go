package relay

import (
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Requests for an avoided server go through a third server, once a ping has been answered that way.
// So a write is not sent towards a server that no path reaches. The third server relays them on its
// own link, in the name of the same user, and never by a further detour.

const (
	probeTimeout = time.Second
	// enoughCandidates is the number of working links from which no more are opened for a detour.
	enoughCandidates = 3
)

// detour is the indirect path of a link.
type detour struct {
	node    proto.NodeID // the link's server
	via     *link        // nil: none is known to work
	pending int          // unanswered calls that took it, without background calls
	probe   *call        // the unanswered ping
}

// probeDetour checks the detour of an avoided link, or tries a new one.
func (l *link) probeDetour(now int64) {
	d := &l.detour
	if d.probe != nil && now < d.probe.until {
		return
	}
	if d.probe != nil {
		d.probe, d.via = nil, nil
	}
	via := d.via
	if via == nil && l.calls.len+d.pending == 0 { // a new path must not overtake requests
		via = l.chooseDetour()
	}
	if via == nil {
		return
	}
	via.used = now
	if !via.ready() {
		d.via = nil
		return
	}
	c := &call{target: l, began: now, until: now + int64(probeTimeout), background: true}
	c.Who = member
	c.done = func(_ []byte, code proto.ErrCode) {
		if d.probe != c {
			return
		}
		d.probe, d.via = nil, nil
		if code == proto.ErrHandlerNotFound && l.avoided { // the answer to a ping
			d.via = via
			l.flush()
		}
	}
	d.probe = c
	via.send(c, &proto.Request{TimeoutMS: int32(probeTimeout / time.Millisecond), Args: padding})
}

// chooseDetour returns the link to a random third server, or nil.
func (l *link) chooseDetour() *link {
	r := l.relays
	node, known := r.Identify(l.address)
	if !known {
		return nil
	}
	l.detour.node = node
	var linked, others []string
	for _, server := range r.Intermediaries() {
		address := server.Address.String()
		switch via := r.links[address]; {
		case server.Node == node:
		case via != nil && via.ready():
			linked = append(linked, address)
		default:
			others = append(others, address)
		}
	}
	// Dialling takes a round, so working links are tried more often.
	candidates := linked
	if len(linked) == 0 || len(linked) < enoughCandidates && rand.N(enoughCandidates) == 0 {
		candidates = slices.Concat(linked, others)
	}
	if len(candidates) == 0 {
		return nil
	}
	return r.at(candidates[rand.N(len(candidates))])
}

// Forward relays the detour of another server to req.Target, which must be a server of this
// cluster.
func (r *Relays) Forward(d session.Dest, req *proto.Request) {
	c := session.Call{Dest: d, To: req.ReplyTo()}
	switch req.Code {
	case proto.CodeUnknown, proto.CodeRedisWait, proto.CodeRedisPubSub, proto.CodeRedisTrack, proto.CodeTransactionStep:
	default:
		if !req.Code.IsWrite() && !req.Code.IsRead() {
			r.Replies.Fail(&c, proto.ErrInvalidParameters)
			return
		}
	}
	switch l := r.to(*req.Target); {
	case l == nil:
		r.Replies.Fail(&c, proto.ErrInvalidState)
	case l.full(req):
		r.Replies.Fail(&c, proto.ErrBusy)
	default:
		forwarded := r.newCall(d, req)
		forwarded.forwarded = true
		l.submit(forwarded, req)
	}
}
