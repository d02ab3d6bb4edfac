package deployment

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"pegasus/conf/onebox"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// tlsConfig verifies the host that is dialed, as clients do by default.
func (s *site) tlsConfig() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.read("ca.pem")))
	return &tls.Config{RootCAs: roots}
}

// redis sends commands on a new connection, and returns the reply to the last.
func (s *site) redis(host, port string, commands ...string) (reply resp.Reply) {
	s.t.Helper()
	dial := net.Dial
	if s.secure {
		dial = (&tls.Dialer{Config: s.tlsConfig()}).Dial
		commands = append([]string{"AUTH admin " + strings.TrimSpace(s.read(onebox.Password))}, commands...)
	}
	conn, err := dial("tcp", net.JoinHostPort(host, port))
	testenv.Must(s.t, err)
	defer conn.Close()
	testenv.Must(s.t, conn.SetDeadline(time.Now().Add(testenv.Timeout)))
	in := bufio.NewReader(conn)
	for _, command := range commands {
		if reply.IsError() {
			s.t.Fatalf("%s, before %s: %s", host, command, reply.Text)
		}
		_, err = fmt.Fprintf(conn, "%s\r\n", command)
		testenv.Must(s.t, err)
		reply, err = resp.Read(in)
		testenv.Must(s.t, err)
	}
	return reply
}

func (s *site) expect(want string, reply resp.Reply) {
	s.t.Helper()
	if string(reply.Text) != want {
		s.t.Fatalf("got %q, want %q", reply.Text, want)
	}
}

// writeThroughEveryPort makes servers forward commands, because the table has a single primary.
func (s *site) writeThroughEveryPort() {
	for i, host := range s.hosts {
		s.expect("OK", s.redis(host, "6379", "SELECT 1", "SET plain "+host))
		s.expect(host, s.redis(s.hosts[(i+1)%len(s.hosts)], "6379", "SELECT 1", "GET plain"))
	}
}

func (s *site) writeAsSentinelClient() {
	for _, port := range []string{"26379", "6379"} {
		var master []resp.Reply
		testenv.Eventually(s.t, "a master", func() bool {
			master = s.redis(s.hosts[3], port, "SENTINEL get-master-addr-by-name mymaster").Items
			return len(master) == 2
		})
		s.expect("OK", s.redis(string(master[0].Text), string(master[1].Text), "SELECT 1", "SET sentinel "+port))
		s.expect(port, s.redis(s.hosts[0], "6379", "SELECT 1", "GET sentinel"))
	}
}

// writeAsClusterClient writes to each announced owner of slots, and follows redirections.
func (s *site) writeAsClusterClient() {
	owners, moved := map[string]bool{}, 0
	for _, slots := range s.redis(s.hosts[0], "6379", "CLUSTER SLOTS").Items {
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
