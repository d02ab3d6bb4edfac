package deployment

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
)

func TestOutputOfInitServesBehindFirewalls(t *testing.T) {
	for _, c := range []struct {
		name   string
		family netlab.Family
		named  bool
		flags  []string
	}{
		{"names", netlab.DualStack, true, []string{"--all-interfaces"}},
		{"names_secure", netlab.IPv4, true, []string{"--secure"}},
		{"names_ipv6_secure", netlab.IPv6, true, []string{"--secure"}},
		{"ipv4", netlab.IPv4, false, nil},
		{"ipv4_secure", netlab.IPv4, false, []string{"--secure"}},
		{"ipv6", netlab.IPv6, false, nil},
		{"ipv6_secure", netlab.IPv6, false, []string{"--secure"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			onebox.Program(t, "conf/pegasus-onebox")
			if !netlab.Isolate(t) {
				return
			}
			if c.named {
				netlab.StartNameServers(t, c.family)
			}
			s := install(t, c.family, c.named, c.flags...)
			s.checkFirewall()
			s.shell("create", "db0", "-p", "4", "-e", "redis.layout=slots")
			s.shell("create", "db1", "-e", "redis.layout=single")
			s.shell("create", "temp", "-p", "4")
			client := s.client(clientlib.Options{})
			table := s.fill(client)
			if c.named {
				s.fill(s.client(behindNAT()))
			}
			s.eventually("health")
			s.writeThroughEveryPort()
			s.writeAsSentinelClient()
			s.writeAsClusterClient()
			s.checkConsoleAndShell()
			s.rebuildWipedServer(client)
			for i := range records {
				if value, err := table.Get(t.Context(), key(i), nil); err != nil || string(value) != string(key(i)) {
					t.Fatalf("record %d: %q, %v", i, value, err)
				}
			}
		})
	}
}

const records = 64

func key(i int) []byte { return []byte(strconv.Itoa(i)) }

func (s *site) fill(client *clientlib.Client) *clientlib.Table {
	table, err := client.OpenTable(s.t.Context(), "temp")
	testenv.Must(s.t, err)
	for i := range records {
		testenv.Must(s.t, table.Set(s.t.Context(), key(i), nil, key(i)))
	}
	return table
}

// behindNAT describes a client for which dbN is 192.0.2.N, and which reaches no private address.
func behindNAT() clientlib.Options {
	const public = "192.0.2."
	return clientlib.Options{
		Resolve: func(_ context.Context, host string) ([]string, error) {
			return []string{strings.Replace(host, "db", public, 1)}, nil
		},
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			if address = strings.Replace(address, public, "db", 1); !strings.HasPrefix(address, "db") {
				return nil, syscall.ENETUNREACH
			}
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
	}
}

// checkFirewall verifies the test's set-up: without a firewall, a closed port would refuse.
func (s *site) checkFirewall() {
	for _, port := range []string{"40000", "34611"} {
		if _, err := net.Dial("tcp", net.JoinHostPort(s.hosts[0], port)); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			s.t.Fatalf("the firewall admits clients to port %s: %v", port, err)
		}
	}
}

// checkConsoleAndShell uses the commands that connect to each server, and every meta server's page.
func (s *site) checkConsoleAndShell() {
	if out := s.shell("server_info"); strings.Contains(out, "invalid") || strings.Count(out, ":34801") < len(s.hosts) {
		s.t.Errorf("server_info:\n%s", out)
	}
	s.shell("app_stat")
	s.shell("disk_capacity")
	if out := s.shell("app", "temp", "-d"); strings.Contains(out, "invalid") {
		s.t.Errorf("app:\n%s", out)
	}
	transport, scheme := &http.Transport{DisableKeepAlives: true}, "http"
	if s.secure {
		transport.TLSClientConfig, scheme = s.tlsConfig(), "https"
	}
	for meta := range strings.SplitSeq(s.metas, ",") {
		req, err := http.NewRequest(http.MethodGet, scheme+"://"+meta+"/api/v1/overview", nil)
		testenv.Must(s.t, err)
		if s.secure {
			req.SetBasicAuth("admin", strings.TrimSpace(s.read(onebox.Password)))
		}
		client := http.Client{Transport: transport, CheckRedirect: func(next *http.Request, _ []*http.Request) error {
			next.Header = req.Header // a follower redirects to the leader
			return nil
		}}
		res, err := client.Do(req)
		testenv.Must(s.t, err)
		page, err := io.ReadAll(res.Body)
		testenv.Must(s.t, errors.Join(err, res.Body.Close()))
		if last := net.JoinHostPort(s.hosts[3], "34801"); !strings.Contains(string(page), last) {
			s.t.Errorf("the console of %s does not show %s: %s %.300s", meta, last, res.Status, page)
		}
	}
}

// rebuildWipedServer needs the copy port: the log of a split's child lacks the parent's writes.
func (s *site) rebuildWipedServer(client *clientlib.Client) {
	s.shell("split", "temp", "--wait", "--yes")
	s.eventually("health")
	config, err := client.QueryConfig(s.t.Context(), "temp")
	testenv.Must(s.t, err)
	child := &config.Partitions[len(config.Partitions)-1]
	s.wipe(slices.IndexFunc(s.hosts, func(host string) bool { return host == child.HPSecondaries[0].Host }))
	testenv.Eventually(s.t, "a fetched checkpoint", func() bool {
		return slices.ContainsFunc(s.hosts, func(host string) bool { return strings.Contains(s.read(host, "replica.log"), "checkpoint fetched") })
	})
	for _, table := range []string{"temp", "db0", "db1"} {
		testenv.Must(s.t, client.WaitHealthy(s.t.Context(), table, 3))
	}
}

func TestDevServerOnIPv6OnlyHost(t *testing.T) {
	program := onebox.Program(t, "conf/pegasus-onebox")
	if !netlab.Isolate(t) {
		return
	}
	m := netlab.NewMachines(t, 1, netlab.IPv6)[0]
	host := m.Addresses[0].String()
	dev := m.Command(program, "dev", "--bin", onebox.Daemons(t), "--dir", t.TempDir(), "--listen", "::", "--advertise", host)
	out, err := dev.StdoutPipe()
	testenv.Must(t, err)
	dev.Stderr = dev.Stdout
	testenv.Must(t, dev.Start())
	defer func() { testenv.Must(t, errors.Join(dev.Process.Signal(syscall.SIGTERM), dev.Wait())) }()
	printed := ""
	for lines := bufio.NewScanner(out); !strings.Contains(printed, "ready in"); printed += fmt.Sprintln(lines.Text()) {
		if !lines.Scan() {
			t.Fatalf("dev has ended:\n%s", printed)
		}
	}
	s := &site{t: t, metas: net.JoinHostPort(host, "34601")}
	s.expect("OK", s.redis(host, "6379", "SET key value"))
	s.shell("-t", "temp", "set", "a", "b", "c")
	if got := s.shell("-t", "temp", "get", "a", "b"); got != "\"c\"\n" {
		t.Errorf("get: %q", got)
	}
}
