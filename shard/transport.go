package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"pegasus/netcore/login"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/identity"
	"pegasus/shard/internal/network/transport"
	"pegasus/shard/internal/request/session"
)

// What other replica servers say, and how their connections and leases are put together with the
// shards of this one.

// dialer connects to other servers of the cluster.
func (o *Options) dialer() login.Dial { return o.Login.Dialer(o.connect) }

func (sh *Shard) newLinks() *transport.Links {
	n := sh.node
	return transport.NewLinks(transport.Config{
		Self: n.id, Incarnation: n.incarnation, Cluster: n.cluster.UUID, Shard: sh.id, Dialer: n.peerDialer, DialTimeout: n.opts.DialTimeout,
		BackoffMax: n.opts.BeaconInterval, MaxUnsent: n.opts.Limits.MaxOutbound / 2, MaxFrame: n.opts.Limits.MaxFrame, Logger: sh.logger,
		Reached: n.leases.Reached, Died: n.leases.Died, Undelivered: n.avoidRelayLinks,
		Pieces: n.takesLargeWrites, Transferring: n.leases.Excuse,
	})
}

// receiveLease takes a lease message on the loop that it arrived on; shard 0 works on it.
func (sh *Shard) receiveLease(from proto.NodeID, m proto.LeaseMessage) {
	sh.node.space.Heard(from, m.DiskFull, m.TakesDeletes)
	sh.node.leases.stalls.Heard(from, m.DiskDelay)
	if sh.id != 0 {
		sh.node.shards[0].deliverLater(&leaseArrived{from: from, message: m})
		return
	}
	sh.node.leases.Receive(from, m)
}

type leaseArrived struct {
	from    proto.NodeID
	message proto.LeaseMessage
}

func (a *leaseArrived) deliver(sh *Shard) { sh.node.leases.Receive(a.from, a.message) }

// peerShows is told to every shard when another server has connected to this one.
type peerShows struct{ node proto.NodeID }

func (m *peerShows) deliver(sh *Shard) { sh.peers.Appeared(m.node) }

// servePeer takes frames of another replica server.
func (sh *Shard) servePeer(st *session.State, in []byte) (consumed, need int, err error) {
	for consumed < len(in) {
		var f proto.PeerFrame
		n, more, err := proto.ParsePeer(in[consumed:], sh.opts.Limits.MaxFrame, &f)
		if err != nil {
			return consumed, 0, err
		}
		if n == 0 {
			return consumed, more, nil
		}
		consumed += n
		if err := sh.handlePeerFrame(st, &f); err != nil {
			return consumed, 0, err
		}
	}
	return consumed, 0, nil
}

func (sh *Shard) handlePeerFrame(st *session.State, f *proto.PeerFrame) error {
	if f.Kind == proto.PeerIntro {
		var intro proto.NodeIntro
		if err := proto.Unmarshal(f.Body, &intro); err != nil {
			return err
		}
		if err := sh.node.cluster.CheckPeer(&intro, sh.node.id, sh.peers.Replaced(intro.Node, intro.Incarnation)); err != nil {
			return err
		}
		st.Peer, st.PeerIncarnation = intro.Node, intro.Incarnation
		for _, other := range sh.node.shards {
			other.deliverLater(&peerShows{node: intro.Node})
		}
		return nil
	}
	if st.Peer.IsZero() {
		return fmt.Errorf("peer sent a frame of kind %d before saying who it is", f.Kind)
	}
	switch f.Kind {
	case proto.PeerRepl:
		return sh.handleReplFrame(st.Peer, f.Body)
	case proto.PeerReplPiece:
		return sh.handleReplPiece(st, f.Body)
	case proto.PeerLease:
		var m proto.LeaseMessage
		if err := proto.ParseLeaseMessage(f.Body, &m); err != nil {
			return err
		}
		sh.receiveLease(st.Peer, m)
		return nil
	default:
		return fmt.Errorf("peer sent a frame of kind %d", f.Kind)
	}
}

// handleReplFrame hands every message of a frame to the owner of its partition. That is this shard
// if the peer connected to its own port; on the node port the kernel chooses any shard.
func (sh *Shard) handleReplFrame(from proto.NodeID, body []byte) error {
	if len(body) == 0 || body[0] != proto.ReplVersion {
		return errors.New("peer speaks another version of the replication messages")
	}
	body = body[1:]
	m := &sh.arrived
	warmed := 0           // bytes from the beginning of body
	var stray []byte      // consecutive messages for one other shard
	var strayOwner *Shard // that shard
	for len(body) > 0 {
		if warmed <= 0 && sh.cold() {
			warmed = sh.warmMessages(body)
		}
		n, err := proto.ParseReplMessage(body, m)
		if err != nil {
			return err
		}
		owner := sh.node.owner(m.GPID)
		if owner != strayOwner {
			sh.forwardStray(strayOwner, from, stray)
			stray, strayOwner = body[:0], owner
		}
		if owner == sh {
			sh.handleMessage(from, m)
		} else {
			stray = stray[:len(stray)+n]
		}
		body = body[n:]
		warmed -= n
	}
	sh.forwardStray(strayOwner, from, stray)
	return nil
}

// forwardStray posts a copy of the messages, if there are any, to their owner.
func (sh *Shard) forwardStray(owner *Shard, from proto.NodeID, messages []byte) {
	if len(messages) > 0 {
		sh.stats.CrossLoop++
		owner.deliverLater(&strayMessages{from: from, bytes: slices.Clone(messages)})
	}
}

// strayMessages are replication messages that arrived on the wrong loop.
type strayMessages struct {
	from  proto.NodeID
	bytes []byte
}

func (s *strayMessages) deliver(sh *Shard) {
	for rest := s.bytes; len(rest) > 0; {
		n, err := proto.ParseReplMessage(rest, &sh.arrived)
		if err != nil {
			return // not reached: the forwarding shard has parsed them
		}
		sh.handleMessage(s.from, &sh.arrived)
		rest = rest[n:]
	}
}

var _ loop.Handler[message] = (*Shard)(nil)

// dropReplacedPeers closes the connections of processes that have been replaced.
func (sh *Shard) dropReplacedPeers() {
	sh.loop.EachSession(func(s *loop.Session) {
		if st, ok := s.State.(*session.State); ok && sh.peers.Replaced(st.Peer, st.PeerIncarnation) {
			s.Abort(identity.ErrReplacedPeer)
		}
	})
}

// serverAddresses is the secure.Directory of a replica server: the meta servers, and the
// replica servers that they have named.
func (n *Node) serverAddresses(ctx context.Context) (addresses []string, complete bool) {
	addresses = slices.Clone(n.metas.Current())
	if !n.complete.Load() {
		return addresses, false
	}
	sh, answer := n.shards[0], make(chan []string, 1)
	sh.call(func() {
		var replicas []string
		for _, id := range sh.peers.Nodes() {
			if peer, ok := sh.peers.Node(id); ok {
				replicas = append(replicas, peer.Address.String())
			}
		}
		answer <- replicas
	})
	select {
	case replicas := <-answer:
		return append(addresses, replicas...), len(replicas) > 0
	case <-ctx.Done():
		return addresses, false
	}
}
