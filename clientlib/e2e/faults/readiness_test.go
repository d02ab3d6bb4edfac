package faults

import (
	"encoding/csv"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
)

// balancerAddress is free because each test has a network of its own.
const balancerAddress = "127.0.0.1:6379"

// balancer is an HAProxy with the configuration of the manual.
type balancer struct {
	t     *testing.T
	stats string // the path of its socket
}

// startBalancer starts HAProxy in front of three hosts, and waits until it has checked them.
func startBalancer(t *testing.T, lab *netlab.Lab, tls bool) *balancer {
	t.Helper()
	page, err := os.ReadFile(testenv.Root("conf/docs/operate/deployment.md"))
	lab.Must(err)
	example := regexp.MustCompile("(?s)```haproxy\n(.*?)```\n\nWith TLS, add `(.*?)`").FindStringSubmatch(string(page))
	if example == nil {
		t.Fatal("the manual has no HAProxy example")
	}
	config := example[1]
	replace := func(old, with string) {
		if !strings.Contains(config, old) {
			t.Fatalf("the example lacks %q", old)
		}
		config = strings.Replace(config, old, with, 1)
	}
	replace("10.0.0.100:6379", balancerAddress)
	for i, h := range lab.Hosts {
		_, port, _ := net.SplitHostPort(h.Replica.Address)
		replace(fmt.Sprintf("10.0.0.%d:6379 check port 34801", i+1), h.Redis+" check port "+port)
	}
	if tls {
		replace("default-server", "default-server "+example[2])
		replace("/etc/pegasus/ca.pem", lab.Access().Authorities)
	}

	dir := t.TempDir()
	lab.Must(os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte("global\n    stats socket unix@stats\n"+config), 0o600))
	cmd := exec.Command(testenv.Program(t, "haproxy"), "-db", "-dW", "-f", "haproxy.cfg") // -dW: warnings are errors
	cmd.Dir, cmd.Stderr = dir, t.Output()
	lab.Must(childprocess.Start(cmd))
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	b := &balancer{t, filepath.Join(dir, "stats")}
	for _, h := range lab.Hosts {
		b.await(h, "UP 200")
	}
	return b
}

// await waits until a host has a state in HAProxy, and a status code in its last check.
func (b *balancer) await(h *netlab.Host, want string) {
	b.t.Helper()
	testenv.Succeeds(b.t, h.Replica.Name+" is "+want, func() error {
		conn, err := net.Dial("unix", b.stats)
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, "show stat\n"); err != nil {
			return err
		}
		rows, err := csv.NewReader(conn).ReadAll()
		for _, row := range rows {
			field := func(name string) string { return row[slices.Index(rows[0], name)] }
			if field("svname") == h.Replica.Name && field("status")+" "+field("check_code") == want {
				return nil
			}
		}
		return fmt.Errorf("statistics %q, error %v", rows, err)
	})
}

// behindBalancer runs a scenario on three hosts and their load balancer.
func behindBalancer(t *testing.T, secure bool, scenario func(*netlab.Lab, *balancer)) {
	long(t)
	testenv.Program(t, "haproxy")
	onIdleHosts(t, onebox.Options{Replicas: 3, Secure: secure}, func(lab *netlab.Lab) {
		scenario(lab, startBalancer(t, lab, secure))
	})
}

// readyPage returns the status and the text of a server's /ready.
func readyPage(n *onebox.Node) (string, error) {
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + n.Address + "/ready")
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s", response.StatusCode, text), err
}

func awaitReadyPage(t *testing.T, n *onebox.Node, want string) {
	t.Helper()
	testenv.Succeeds(t, n.Name+" answers "+want, func() error {
		if page, err := readyPage(n); !strings.HasPrefix(page, want) {
			return fmt.Errorf("/ready answers %q, error %v", page, err)
		}
		return nil
	})
}

func TestClientsOfAnIsolatedServerMoveThroughHAProxy(t *testing.T) {
	testcluster.ShortLeases(t)
	behindBalancer(t, false, func(lab *netlab.Lab, proxy *balancer) {
		victim := lab.Hosts[0]
		subscribe := func(address string) *redistest.Conn {
			c := redistest.Dial(t, address)
			if reply := c.Do("SUBSCRIBE news"); !strings.Contains(reply, "subscribe") {
				t.Fatalf("SUBSCRIBE answers %q", reply)
			}
			return c
		}
		subscriber, worker := subscribe(victim.Redis), redistest.Dial(t, victim.Redis)
		worker.Send([]byte("BLPOP jobs 0\r\n"))
		bystander := subscribe(lab.Hosts[1].Redis)

		began, mend := time.Now(), lab.Separate(victim, lab.Except(victim)...)
		awaitReadyPage(t, victim.Replica, "503 the server is isolated")
		t.Logf("not ready after %v", time.Since(began))
		subscriber.Closed()
		worker.Closed()
		t.Logf("clients disconnected after %v", time.Since(began))
		proxy.await(victim, "DOWN 503")
		t.Logf("removed from the load balancer after %v", time.Since(began))

		// One connection per host, so that a balancer that ignored readiness would use the isolated
		// one.
		var moved []*redistest.Conn
		for range lab.Hosts {
			moved = append(moved, subscribe(balancerAddress))
		}
		publisher := redistest.Dial(t, balancerAddress)
		testenv.Succeeds(t, "all subscribers are reached", func() error {
			if reply := publisher.Do("PUBLISH news hello"); reply != ":4\r\n" {
				return fmt.Errorf("PUBLISH answers %q", reply)
			}
			return nil
		})
		for _, c := range append(moved, bystander) {
			if message := c.Reply(); !strings.Contains(message, "hello") {
				t.Errorf("a subscriber got %q", message)
			}
		}

		began = time.Now()
		mend()
		awaitReadyPage(t, victim.Replica, "200")
		t.Logf("ready again after %v", time.Since(began))
		proxy.await(victim, "UP 200")
	})
}

func TestHAProxyChecksSecureServersWithoutCredentials(t *testing.T) {
	testcluster.ShortLeases(t)
	behindBalancer(t, true, func(lab *netlab.Lab, proxy *balancer) {
		victim := lab.Hosts[0]
		mend := lab.Separate(victim, lab.Except(victim)...)
		proxy.await(victim, "DOWN 503")
		mend()
		proxy.await(victim, "UP 200")
	})
}

func TestServersStayReadyWithoutAZoneOrTheMetas(t *testing.T) {
	testcluster.ShortLeases(t)
	onIdleHosts(t, onebox.Options{}, func(lab *netlab.Lab) {
		rest := lab.Except(lab.Zone("a")...)
		stayReady := func(event string, d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); hold(100 * time.Millisecond) {
				for _, h := range rest {
					if page, err := readyPage(h.Replica); err != nil || !strings.HasPrefix(page, "200") {
						t.Fatalf("%s: %s answers %q, error %v", event, h.Replica.Name, page, err)
					}
				}
			}
		}
		lab.Unplug(lab.Zone("a")...)
		stayReady("without a zone", 6*time.Second)
		lab.Must(lab.Kill(lab.Names(onebox.Meta)...))
		stayReady("without the metas too", 12*time.Second)
	})
}

func TestServerWithAStalledDiskIsNotReady(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	w, disks := openFreezable(t, onebox.Options{Metas: 1}, "replica1")
	thaw := disks["replica1"].freeze()
	awaitReadyPage(t, w.Named("replica1"), "503 the server has withdrawn")
	thaw()
	awaitReadyPage(t, w.Named("replica1"), "200")
}
