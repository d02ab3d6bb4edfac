package metasvc

import (
	"net"
	"testing"
	"time"

	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// A replica server that reaches only a follower keeps asking it for a leader, with beacons that
// follow no Hello. The leader serves nobody, so it hands over to that follower.
func TestLeadershipMovesToTheMetaThatServersReach(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, patient)
	n := startNode(t, 1, g.metas())
	n.close()
	c, err := net.Dial("tcp", g.peers[(g.leader()+1)%3].Address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(2 * testenv.Timeout)); err != nil {
		t.Fatal(err)
	}
	ask := func() proto.ErrCode {
		out, mark := proto.AppendPeerFrame(nil, proto.PeerBeacon, 0, 0)
		if _, err := c.Write(proto.FinishPeerFrame(proto.Marshal(out, &proto.NodeBeacon{Node: n.id, Incarnation: 1}), mark)); err != nil {
			t.Fatal(err)
		}
		var f proto.PeerFrame
		for in, buf := []byte(nil), make([]byte, 256); f.Kind != proto.PeerBeaconAck; {
			got, err := c.Read(buf)
			in = append(in, buf[:got]...)
			if err == nil {
				_, _, err = proto.ParsePeer(in, server.MaxFrame, &f)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		var ack proto.NodeBeaconAck
		if err := proto.Unmarshal(f.Body, &ack); err != nil {
			t.Fatal(err)
		}
		return ack.Err
	}
	if code := ask(); code != proto.ErrForwardToOthers {
		t.Fatalf("the follower answers %v", code)
	}
	testenv.Eventually(t, "the follower leads and wants a Hello", func() bool { return ask() == proto.ErrObjectNotFound })
}
