package portcheck

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/readiness"
)

var (
	refused  = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	timedOut = &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
)

// detection is the longest time until a fault is listed.
const detection = 3 * DefaultInterval

// cluster is the surroundings of the server s0. Each server has the ports 1 (node), 2 (copies) and
// 3 (Redis).
type cluster struct {
	Checker
	t    *testing.T
	logs *observer.ObservedLogs

	mu        sync.Mutex
	view      View
	paused    bool // the peers renew no leases
	primaries []string
	faults    map[string]error // by address, "*" and a port, or "meta"
	tried     map[string]int
	reads     map[string]proto.GPID
}

func simulate(t *testing.T, peers int, scenario func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		c := &cluster{t: t, logs: logs, faults: map[string]error{}, tried: map[string]int{}, reads: map[string]proto.GPID{}}
		c.view.Meta = true
		for i := 1; i <= peers; i++ {
			host := fmt.Sprint("s", i)
			c.view.Peers = append(c.view.Peers, Peer{PeerNode: proto.PeerNode{
				Node: proto.NodeID{byte(i)}, Address: proto.NewHostPort(host, 1), Transfer: proto.NewHostPort(host, 2), Alive: true,
				Redis: &proto.RedisOffer{Port: 3, Since: 1, Checkable: true, Forwards: true},
			}})
		}
		port := func(_ context.Context, address string) error { return c.try(address) }
		go c.Run(t.Context(), Server{
			Address: "s0:1", View: c.look, CopyPort: port, RedisPort: port, Routes: c.routes, Forward: c.forward, Logger: zap.New(core),
		}, DefaultInterval)
		scenario(c)
	})
}

func (c *cluster) look([]proto.NodeID) View {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.view.Peers {
		if !c.paused {
			c.view.Peers[i].Lease++
		}
	}
	return c.view
}

func (c *cluster) try(address string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tried[address]++
	if err := c.faults[address]; err != nil {
		return err
	}
	return c.faults["*"+address[len(address)-2:]]
}

func (c *cluster) forward(address string, req *proto.Request) error {
	if req.Code == proto.CodeTTL {
		c.mu.Lock()
		c.reads[address] = req.GPID
		c.mu.Unlock()
	}
	return c.try(address)
}

func (c *cluster) routes(context.Context) (*proto.QueryCfgResponse, error) {
	if len(c.primaries) == 0 {
		return &proto.QueryCfgResponse{Err: proto.ErrObjectNotFound}, c.try("meta")
	}
	resp := &proto.QueryCfgResponse{AppID: 7, PartitionCount: int32(len(c.primaries))}
	for i, host := range c.primaries {
		resp.Partitions = append(resp.Partitions, proto.PartitionConfiguration{
			PID: proto.GPID{App: 7, Part: int32(i)}, Ballot: 1, HPPrimary: proto.NewHostPort(host, 1),
		})
	}
	return resp, c.try("meta")
}

// after makes a change between two rounds, and lets time pass.
func (c *cluster) after(d time.Duration, change func()) {
	synctest.Wait()
	c.mu.Lock()
	change()
	c.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
}

func (c *cluster) lists(want ...string) {
	c.t.Helper()
	var got []string
	for _, p := range c.Problems() {
		got = append(got, p.Name+" "+p.Subject+": "+p.Detail)
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		c.t.Errorf("the problems are %q, want %q", got, want)
	}
}

func (c *cluster) is(when string, want readiness.State) {
	c.t.Helper()
	if got := (readiness.Conditions{Joined: true, Forwarding: c.Forwarding()}).State(); got != want {
		c.t.Errorf("%s: %v, want %v", when, got, want)
	}
}

func TestFailureNamesTheAddressAndTheCause(t *testing.T) {
	for _, f := range []struct {
		address string
		err     error
		want    string
	}{
		{"s1:2", timedOut, "copy_port_unreachable s1:2: cannot use the copy port s1:2: the connection timed out, as behind a firewall"},
		{"s2:3", refused, "redis_port_unreachable s2:3: cannot connect to the Redis port s2:3: the connection was refused"},
		{"s2:1", errors.New("bad certificate"), "forwarding_failing s2:1: cannot forward to s2:1: bad certificate"},
		{"meta", errors.New("bad login"), "forwarding_failing routes: cannot ask the meta servers for the primaries: bad login"},
	} {
		simulate(t, 2, func(c *cluster) {
			c.after(detection, func() {})
			c.lists()
			c.after(detection, func() { c.faults[f.address] = f.err })
			c.lists(f.want)
			c.is("with one fault", readiness.Ready)
			c.after(time.Hour, func() {})
			c.after(DefaultInterval, func() { clear(c.faults) })
			c.lists()
			if c.logs.Len() != 2 {
				t.Errorf("want a line for the fault and for its end, got %v", c.logs.All())
			}
		})
	}
}

func TestRestartsAndOutagesRaiseNoAlarm(t *testing.T) {
	eachPeer := func(c *cluster, change func(*Peer)) {
		for i := range c.view.Peers {
			change(&c.view.Peers[i])
		}
	}
	for name, everyFewSeconds := range map[string]func(*cluster){
		"dead":       func(c *cluster) { eachPeer(c, func(p *Peer) { p.Alive = false }) },
		"cut off":    func(c *cluster) { eachPeer(c, func(p *Peer) { p.Silent = true }) },
		"paused":     func(c *cluster) { c.paused = true },
		"restarting": func(c *cluster) { eachPeer(c, func(p *Peer) { p.Incarnation++ }) },
	} {
		simulate(t, 2, func(c *cluster) {
			c.after(0, func() {
				c.faults = map[string]error{"*:1": refused, "*:2": refused, "*:3": refused, "meta": refused}
				c.view.Meta = false
			})
			for range 20 {
				c.after(7*time.Second, func() { everyFewSeconds(c) })
			}
			c.is(name, readiness.Ready)
			if c.logs.Len() > 0 {
				t.Errorf("%s: %v", name, c.logs.All())
			}
		})
	}
}

func TestUnannouncedPortsAreNotTried(t *testing.T) {
	simulate(t, 2, func(c *cluster) {
		c.after(detection, func() {
			c.faults["*:3"] = refused
			c.view.Peers[0].Redis, c.view.Peers[1].Redis.Checkable = nil, false
		})
		c.lists()
	})
}

func TestReadGoesToAPartitionOfEachPrimary(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.after(DefaultInterval, func() { c.primaries = []string{"s2", "s0", "s1", "s0"} })
		if got := fmt.Sprint(c.reads); got != "map[s1:1:7.2 s2:1:7.0]" || c.tried["s3:1"] == 0 {
			t.Errorf("reads: %s; all checks: %v", got, c.tried)
		}
	})
}

func TestServerThatCannotForwardWithdrawsUnlessAllWould(t *testing.T) {
	for _, peers := range []int{1, 2, 100} {
		simulate(t, peers, func(c *cluster) {
			c.after(DefaultInterval, func() { c.primaries = []string{"s0", "s1"} })
			c.after(DefaultInterval, func() { c.faults["*:1"] = timedOut })
			c.is("at first", readiness.Ready)
			if c.Forwarded() {
				t.Error("the peers are not warned before the server withdraws")
			}
			c.after(detection, func() {})
			c.is("the peers forward", readiness.CannotForward)
			c.after(detection, func() { c.view.Meta = false })
			c.is("the peers' reports may be outdated", readiness.Ready)
			c.after(detection, func() {
				c.view.Meta = true
				for _, p := range c.view.Peers {
					p.Redis.Forwards = false
				}
			})
			c.is("no server forwards", readiness.Ready)
			c.after(detection, func() { c.primaries = []string{"s1", "s1"} })
			c.is("it leads no partition", readiness.CannotForward)
			c.after(DefaultInterval/retriesPerInterval, func() { clear(c.faults) })
			c.is("after the repair", readiness.Ready)
		})
	}
}

func TestServerThatNeverGotRoutesIsNotReady(t *testing.T) {
	simulate(t, 0, func(c *cluster) {
		c.after(detection, func() { c.faults["meta"] = refused })
		c.is("without routes", readiness.CannotForward)
		c.after(DefaultInterval, func() { clear(c.faults) })
		c.is("with routes", readiness.Ready)
	})
}

func TestLargeClusterIsCoveredAtABoundedCost(t *testing.T) {
	const peers, rounds = 240, 80
	simulate(t, peers, func(c *cluster) {
		c.after(rounds*DefaultInterval, func() {})
		for address, n := range c.tried {
			if address != "meta" && n != 1 {
				t.Fatalf("%s was tried %d times", address, n)
			}
		}
		if len(c.tried) != 3*peers+1 || c.tried["meta"] > rounds/4 {
			t.Errorf("%d addresses were tried, the meta leader %d times", len(c.tried), c.tried["meta"])
		}

		c.BeginCopy(proto.GPID{App: 7, Part: 1}, proto.NodeID{200})
		c.after(detection, func() { c.faults["s200:2"] = refused })
		c.lists("copy_port_unreachable s200:2: cannot use the copy port s200:2: the connection was refused; " +
			"the repair of partition 7.1 is waiting for it")

		c.after(rounds*DefaultInterval, func() { c.faults["*:2"] = refused })
		if n := len(c.Problems()); n != maxFailing {
			t.Errorf("%d peers are tried in every round", n)
		}
	})
}
