package deployment

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// withNameServers runs a test on a cluster whose names come from DNS, and which has the table temp.
func withNameServers(t *testing.T, o site.Options, test func(cluster, *netlab.NameServers)) {
	onebox.Program(t, "conf/pegasus-onebox")
	if netlab.Isolate(t) {
		names := netlab.StartNameServers(t, netlab.IPv4)
		s := install(t, o)
		s.Shell("create temp -p 4")
		test(s, names)
	}
}

func TestClusterOutlastsItsNameServers(t *testing.T) {
	withNameServers(t, site.Options{}, func(s cluster, names *netlab.NameServers) {
		names.Silent[0].Store(true)
		for _, role := range []site.Role{site.Meta, site.Replica} {
			s.Hosts[1].Kill(role)
			s.Hosts[1].Start(role)
		}
		s.Await("pegasus-shell nodes", `alive_node_count +: 4`) // every shell is a new process
		client := s.Client()
		testenv.Must(t, client.WaitHealthy(t.Context(), "temp", 3))
		s.fill(client)

		leader := s.Leader()
		names.Silent[1].Store(true)
		leader.Kill(site.Meta)
		leader.Kill(site.Replica)
		s.fill(s.Client()) // a new client has the addresses of its process
		if _, err := s.Try("pegasus-shell --timeout 5s ls"); err == nil || !strings.Contains(err.Error(), "no answer from a name server") {
			t.Errorf("a new process does not name the cause: %v", err)
		}
	})
}

func TestServersRenewTheirOwnAddress(t *testing.T) {
	withNameServers(t, site.Options{Plain: true, Flags: "--all-interfaces"}, func(s cluster, names *netlab.NameServers) {
		m := s.Hosts[1].Machine
		moved := m.Addresses[0].Next()
		testenv.Must(t, m.Command("ip", "address", "add", moved.String()+"/24", "dev", "eth0").Run())
		names.Move(m.Name, moved)
		for _, port := range []uint16{34601, 34801} {
			address := netip.AddrPortFrom(moved, port)
			testenv.Eventually(t, fmt.Sprint("replies from ", address), func() bool { return repliesAs(t, address) == address })
		}
		s.Await("pegasus-shell nodes --json", moved.String()+":34801")
		s.fill(s.Client())
	})
}

// repliesAs returns the address that a server puts into its replies.
func repliesAs(t *testing.T, server netip.AddrPort) netip.AddrPort {
	conn, err := net.Dial("tcp", server.String())
	testenv.Must(t, err)
	defer conn.Close()
	_, err = conn.Write(proto.AddressQuery())
	testenv.Must(t, err)
	reply := make([]byte, proto.NativeHeaderLen)
	_, err = io.ReadFull(conn, reply)
	testenv.Must(t, err)
	return proto.RepliedBy(reply).AddrPort()
}
