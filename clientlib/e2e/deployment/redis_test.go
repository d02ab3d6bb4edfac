package deployment

import (
	"net"
	"strconv"
	"strings"

	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// redis sends commands on a new connection, and returns the last reply, which may be an error.
func (s cluster) redis(host, port string, commands ...string) (reply resp.Reply) {
	s.t.Helper()
	conn := s.Redis(net.JoinHostPort(host, port))
	defer conn.Close()
	for i, command := range commands {
		var err error
		words := strings.Fields(command)
		if reply, err = conn.Do(words[0], words[1:]...); i < len(commands)-1 || !reply.IsError() {
			testenv.Must(s.t, err)
		}
	}
	return reply
}

func (s cluster) expect(want string, reply resp.Reply) {
	s.t.Helper()
	if string(reply.Text) != want {
		s.t.Fatalf("got %q, want %q", reply.Text, want)
	}
}

// writeThroughEveryPort makes servers forward commands, because the table has a single primary.
func (s cluster) writeThroughEveryPort() {
	for i, h := range s.Hosts {
		host := h.Name
		s.expect("OK", s.redis(host, "6379", "SELECT 1", "SET plain "+host))
		s.expect(host, s.redis(s.Hosts[(i+1)%len(s.Hosts)].Name, "6379", "SELECT 1", "GET plain"))
	}
}

func (s cluster) writeAsSentinelClient() {
	for _, port := range []string{"26379", "6379"} {
		var master []resp.Reply
		testenv.Eventually(s.t, "a master", func() bool {
			master = s.redis(s.Hosts[3].Name, port, "SENTINEL get-master-addr-by-name mymaster").Items
			return len(master) == 2
		})
		s.expect("OK", s.redis(string(master[0].Text), string(master[1].Text), "SELECT 1", "SET sentinel "+port))
		s.expect(port, s.redis(s.Hosts[0].Name, "6379", "SELECT 1", "GET sentinel"))
	}
}

// writeAsClusterClient writes to each announced owner of slots, and follows redirections.
func (s cluster) writeAsClusterClient() {
	owners, moved := map[string]bool{}, 0
	for _, slots := range s.redis(s.Hosts[0].Name, "6379", "CLUSTER SLOTS").Items {
		owner := slots.Items[2].Items
		host, port := string(owner[0].Text), string(owner[1].Text)
		owners[host] = true
		for i := range 4 {
			set := "SET cluster" + strconv.Itoa(i) + " " + host
			reply := s.redis(host, port, "CLUSTER SLOTS", set)
			if words := strings.Fields(string(reply.Text)); words[0] == "MOVED" {
				colon := strings.LastIndexByte(words[2], ':')
				reply = s.redis(words[2][:colon], words[2][colon+1:], "CLUSTER SLOTS", set)
				moved++
			}
			s.expect("OK", reply)
		}
	}
	if len(owners) < 2 || moved == 0 {
		s.t.Errorf("%d redirections among the owners %v", moved, owners)
	}
}
