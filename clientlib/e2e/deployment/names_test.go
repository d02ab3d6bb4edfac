package deployment

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// withNameServers runs a test on a cluster whose names come from DNS, and which has the table temp.
func withNameServers(t *testing.T, flag string, test func(*site, *netlab.NameServers)) {
	onebox.Program(t, "conf/pegasus-onebox")
	if netlab.Isolate(t) {
		names := netlab.StartNameServers(t, netlab.IPv4)
		s := install(t, netlab.IPv4, true, flag)
		s.shell("create", "temp", "-p", "4")
		test(s, names)
	}
}

func TestClusterOutlastsItsNameServers(t *testing.T) {
	withNameServers(t, "--secure", func(s *site, names *netlab.NameServers) {
		names.Silent[0].Store(true)
		for _, role := range []string{"meta", "replica"} {
			netlab.Kill(s.running[s.path(s.hosts[1], role+".toml")])
			s.start(1, role)
		}
		s.awaitOutput(`alive_node_count +: 4`, "nodes") // every shell is a new process
		client := s.client(clientlib.Options{})
		testenv.Must(t, client.WaitHealthy(t.Context(), "temp", 3))
		s.fill(client)

		leader := regexp.MustCompile(`primary_meta_server\W+(db\d)`).FindStringSubmatch(s.shell("cluster_info"))[1]
		names.Silent[1].Store(true)
		for _, role := range []string{"meta", "replica"} {
			netlab.Kill(s.running[s.path(leader, role+".toml")])
		}
		s.fill(s.client(clientlib.Options{})) // a new client has the addresses of its process
		if _, err := s.tryShell("--timeout", "5s", "ls"); err == nil || !strings.Contains(err.Error(), "no answer from a name server") {
			t.Errorf("a new process does not name the cause: %v", err)
		}
	})
}

func TestServersRenewTheirOwnAddress(t *testing.T) {
	withNameServers(t, "--all-interfaces", func(s *site, names *netlab.NameServers) {
		m := s.machines[1]
		moved := m.Addresses[0].Next()
		testenv.Must(t, m.Command("ip", "address", "add", moved.String()+"/24", "dev", "eth0").Run())
		names.Move(m.Name, moved)
		for _, port := range []uint16{34601, 34801} {
			address := netip.AddrPortFrom(moved, port)
			testenv.Eventually(t, fmt.Sprint("replies from ", address), func() bool { return repliesAs(t, address) == address })
		}
		s.awaitOutput(moved.String()+":34801", "nodes", "--json")
		s.fill(s.client(clientlib.Options{}))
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
