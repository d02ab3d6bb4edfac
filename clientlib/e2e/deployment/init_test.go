package deployment

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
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
	"pegasus/clientlib/e2e/internal/site"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
)

func TestOutputOfInitServesBehindFirewalls(t *testing.T) {
	for name, o := range map[string]site.Options{
		"names":             {Family: netlab.DualStack, Plain: true, Flags: "--all-interfaces"},
		"names_secure":      {},
		"names_ipv6_secure": {Family: netlab.IPv6},
		"ipv4":              {ByAddress: true, Plain: true},
		"ipv4_secure":       {ByAddress: true},
		"ipv6":              {Family: netlab.IPv6, ByAddress: true, Plain: true},
		"ipv6_secure":       {Family: netlab.IPv6, ByAddress: true},
	} {
		t.Run(name, func(t *testing.T) {
			onebox.Program(t, "conf/pegasus-onebox")
			if !netlab.Isolate(t) {
				return
			}
			if !o.ByAddress {
				netlab.StartNameServers(t, cmp.Or(o.Family, netlab.IPv4))
			}
			s := install(t, o)
			s.checkFirewall()
			s.Shell("create db0 -p 4 -e redis.layout=slots")
			s.Shell("create db1 -e redis.layout=single")
			s.Shell("create temp -p 4")
			client := s.Client()
			table := s.fill(client)
			if !o.ByAddress {
				s.fill(s.Dial(behindNAT()))
			}
			s.Await("pegasus-shell health")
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

func (s cluster) fill(client *clientlib.Client) *clientlib.Table {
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
func (s cluster) checkFirewall() {
	for _, port := range []string{"40000", "34611"} {
		if _, err := net.Dial("tcp", net.JoinHostPort(s.Hosts[0].Name, port)); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			s.t.Fatalf("the firewall admits clients to port %s: %v", port, err)
		}
	}
}

// checkConsoleAndShell uses the commands that connect to each server, and every meta server's page.
func (s cluster) checkConsoleAndShell() {
	if out := s.Shell("server_info"); strings.Contains(out, "invalid") || strings.Count(out, ":34801") < len(s.Hosts) {
		s.t.Errorf("server_info:\n%s", out)
	}
	s.Shell("app_stat")
	s.Shell("disk_capacity")
	if out := s.Shell("app temp -d"); strings.Contains(out, "invalid") {
		s.t.Errorf("app:\n%s", out)
	}
	transport, scheme := &http.Transport{DisableKeepAlives: true}, "http"
	if !s.Plain {
		transport.TLSClientConfig, scheme = &tls.Config{RootCAs: x509.NewCertPool()}, "https"
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(s.Read(s.Path(site.Cluster, "ca.pem"))))
	}
	for _, h := range s.With(site.Meta) {
		meta := h.Address(site.Meta)
		req, err := http.NewRequest(http.MethodGet, scheme+"://"+meta+"/api/v1/overview", nil)
		testenv.Must(s.t, err)
		if !s.Plain {
			req.SetBasicAuth("admin", strings.TrimSpace(s.Read(s.Path(site.Cluster, onebox.Password))))
		}
		client := http.Client{Transport: transport, CheckRedirect: func(next *http.Request, _ []*http.Request) error {
			next.Header = req.Header // a follower redirects to the leader
			return nil
		}}
		res, err := client.Do(req)
		testenv.Must(s.t, err)
		page, err := io.ReadAll(res.Body)
		testenv.Must(s.t, errors.Join(err, res.Body.Close()))
		if last := s.Hosts[3].Address(site.Replica); !strings.Contains(string(page), last) {
			s.t.Errorf("the console of %s does not show %s: %s %.300s", meta, last, res.Status, page)
		}
	}
}

// rebuildWipedServer needs the copy port: the log of a split's child lacks the parent's writes.
func (s cluster) rebuildWipedServer(client *clientlib.Client) {
	s.Shell("split temp --wait --yes")
	s.Await("pegasus-shell health")
	config, err := client.QueryConfig(s.t.Context(), "temp")
	testenv.Must(s.t, err)
	child := &config.Partitions[len(config.Partitions)-1]
	wiped := s.Hosts[slices.IndexFunc(s.Hosts, func(h *site.Host) bool { return h.Name == child.HPSecondaries[0].Host })]
	wiped.Kill(site.Replica)
	wiped.Run("rm -r /var/lib/pegasus/replica")
	wiped.Start(site.Replica)
	testenv.Eventually(s.t, "a fetched checkpoint", func() bool {
		return slices.ContainsFunc(s.Hosts, func(h *site.Host) bool { return strings.Contains(h.Log(site.Replica), "checkpoint fetched") })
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
	s := cluster{site.New(t, site.Options{Hosts: 1, Family: netlab.IPv6, ByAddress: true}), t}
	host := s.Hosts[0].Name
	dev := s.Hosts[0].Machine.Command(program, "dev", "--bin", onebox.Daemons(t), "--dir", t.TempDir(), "--listen", "::", "--advertise", host)
	out, err := dev.StdoutPipe()
	testenv.Must(t, err)
	dev.Stderr = dev.Stdout
	testenv.Must(t, childprocess.Start(dev))
	defer func() { testenv.Must(t, errors.Join(dev.Process.Signal(syscall.SIGTERM), dev.Wait())) }()
	printed := ""
	for lines := bufio.NewScanner(out); !strings.Contains(printed, "ready in"); printed += fmt.Sprintln(lines.Text()) {
		if !lines.Scan() {
			t.Fatalf("dev has ended:\n%s", printed)
		}
	}
	s.Write(s.ShellFile, fmt.Sprintf("[[clusters]]\nname = \"dev\"\nmetas = [%q]\n", s.Hosts[0].Address(site.Meta)))
	s.expect("OK", s.redis(host, "6379", "SET key value"))
	s.Shell("-t temp set a b c")
	if got := s.Shell("-t temp get a b"); got != "\"c\"\n" {
		t.Errorf("get: %q", got)
	}
}
