package shard

import (
	"testing"

	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// A server must introduce itself first, and only as itself. A frame without an introduction, or of
// an unknown version, closes the connection and has no effect.
func TestPeersSayWhoTheyAre(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() // for the ballot that the replica follows; it goes when nobody writes any more
	s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.Limits.MaxFrame = 1 << 20 })
	here := proto.GPID{App: 1}
	for s.node.owner(here) != s.sh {
		here.App++
	}
	p := s.open(here, mem.New(mem.Options{}))
	s.do(func() { p.dir.Path = dir })
	frame := func(kind proto.PeerKind, body []byte) []byte {
		b, mark := proto.AppendPeerFrame(nil, kind, 0, 1)
		return proto.FinishPeerFrame(append(b, body...), mark)
	}
	intro := func(id proto.NodeID) []byte {
		return frame(proto.PeerIntro, proto.Marshal(nil, &proto.NodeIntro{Node: id, Incarnation: 1}))
	}
	// A newer ballot is what the replica would follow.
	said := proto.AppendReplMessage([]byte{proto.ReplVersion}, &proto.ReplMessage{Type: proto.ReplPrepare, GPID: here, Ballot: 9, Decree: 1})
	message, lease := frame(proto.PeerRepl, said), frame(proto.PeerLease, proto.AppendLeaseMessage(nil, &proto.LeaseMessage{}))
	other := proto.NodeID{7}
	for _, c := range []struct {
		name string
		in   [][]byte
		ok   bool
	}{
		{"a message of nobody", [][]byte{message}, false},
		{"a lease of nobody", [][]byte{lease}, false},
		{"no name", [][]byte{intro(proto.NodeID{}), message}, false},
		{"the name of this server", [][]byte{intro(s.node.id), message}, false},
		{"an unknown version", [][]byte{intro(other), frame(proto.PeerRepl, append([]byte{proto.ReplVersion + 1}, said[1:]...))}, false},
		{"an unknown kind", [][]byte{intro(other), frame(250, nil), message}, false},
		{"as it should be", [][]byte{intro(other), message}, true},
	} {
		var st session.State
		var in []byte
		for _, f := range c.in {
			in = append(in, f...)
		}
		s.turn(func() {
			consumed, _, err := s.sh.servePeer(&st, in)
			if (err == nil) != c.ok || c.ok && consumed != len(in) {
				t.Errorf("%s: %d of %d bytes taken, %v", c.name, consumed, len(in), err)
			}
			if followed := p.replica.Ballot() == 9; followed != c.ok {
				t.Errorf("%s: the replica has followed it is %v", c.name, followed)
			}
		})
	}
}
