package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
)

// These tests break a zone, a link or a server only partly. `make faults RUN=TestNetwork` runs them
// and prints the figures of the manual.

// Two of five servers are enough for the automatic freeze, which must not hold up the failover.
func TestNetworkZoneLoss(t *testing.T) {
	testcluster.ShortLeases(t)
	onHostsInEveryRun(t, func(l *lab) {
		zone := "a"
		if l.net.HostOf(l.metaLeader()).Zone == zone {
			zone = "b"
		}
		l.loseZone(zone)
	})
}

func TestNetworkZoneLossWithMetaLeader(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		if h := l.net.HostOf(l.metaLeader()); len(l.net.Zone(h.Zone)) == 1 { // the lost zone must have two hosts
			l.Must(l.Kill(h.Meta.Name))
			l.metaLeader()
			l.Must(l.Start(h.Meta.Name))
			l.started = time.Now() // its own cold start
		}
		l.loseZone(l.leaderHost().Zone)
	})
}

func (l *lab) loseZone(zone string) {
	lost := l.net.Zone(zone)
	plugIn := l.net.Unplug(lost...)
	l.aim("all partitions serve again after", l.outage(time.Now(), lost...), 5*time.Second)
	for _, h := range lost {
		l.awaitListed(true, serverDead, h)
	}
	const livePercentage = 65
	if alive := len(l.net.Hosts) - len(lost); 100*alive < livePercentage*len(l.net.Hosts) {
		l.awaitListed(true, frozen)
	}
	plugIn()
	l.awaitListed(false, serverDead)
	l.awaitListed(false, frozen)
	l.Settle()
	if timed() {
		l.neverListed(onProbation) // a single outage is no reason
	}
}

func TestNetworkDelay(t *testing.T) {
	testcluster.ShortLeases(t)
	onHostsInEveryRun(t, func(l *lab) {
		l.slowServer(l.victim(), l.delay)
	})
}

func TestNetworkDelayOfMetaLeader(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		l.slowServer(l.leaderHost(), l.delay)
	})
}

// The configuration file switches probation off, and the command overrides it in both directions.
func TestNetworkProbationSwitch(t *testing.T) {
	testcluster.ShortLeases(t)
	onHostsWith(t, onebox.Options{MetaExtra: "[cluster]\nprobation = \"no\""}, trafficOptions{}, func(l *lab) {
		victim := l.victim()
		members := l.memberships(victim)
		end := l.delay(victim)
		l.awaitListed(true, linkDegraded, victim) // only after a probation would have begun
		l.neverListed(onProbation)
		if len(l.leads(victim.Replica.Name)) == 0 {
			l.t.Error("the slow server has lost its primaries")
		}

		override := func(value string) {
			answer, err := l.admin().Command(testcluster.Context(l.t), l.metaLeader().Address, "meta.probation", value)
			if err != nil || !strings.Contains(answer, `"ok"`) {
				l.t.Fatalf("meta.probation %s: %q, %v", value, answer, err)
			}
		}
		override("true")
		l.awaitProbation(victim)

		override("false")
		l.awaitListed(false, onProbation)
		l.awaitListed(true, linkDegraded, victim)
		testenv.Eventually(l.t, "the slow server to rejoin", func() bool { return l.memberships(victim) == members })
		end()
	})
}

func (l *lab) delay(h *netlab.Host) (end func()) {
	const roundTrip = 200 * time.Millisecond
	return l.net.Impair(netlab.Fault{Delay: roundTrip / 2}, h)
}

func TestNetworkPacketLoss(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		l.slowServer(l.victim(), func(h *netlab.Host) func() { return l.net.Impair(netlab.Fault{Loss: 0.1}, h) })
	})
}

func TestNetworkServerPauses(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		l.slowServer(l.victim(), func(h *netlab.Host) func() { return l.net.Stutter(h, 300*time.Millisecond, time.Second) })
	})
}

// Beacons are small enough to pass, but the writes are not.
func TestNetworkLargePacketLoss(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{valueSize: 2000}, func(l *lab) {
		l.slowServer(l.victim(), func(h *netlab.Host) func() { return l.net.Impair(netlab.Fault{MaxSize: 1400}, h) })
	})
}

// slowServer injects a lasting fault into a host, and expects its probation.
func (l *lab) slowServer(victim *netlab.Host, inject func(*netlab.Host) (end func())) {
	if !timed() {
		end := inject(victim)
		l.awaitProbation(victim)
		l.outage(time.Now(), victim)
		end()
		return
	}
	const window, step, aim = 4 * time.Second, 500 * time.Millisecond, 15 * time.Second
	clients := l.traffic.without(victim)
	normal := clients.writeP99(time.Now(), window)
	end := inject(victim)
	fault := time.Now()
	l.awaitProbation(victim)
	left := time.Since(fault)
	// The first window that is fast enough shows when the latency recovered.
	after := time.Duration(0)
	for after <= aim && clients.writeP99(fault.Add(after), window) > 2*normal {
		after += step
	}
	l.figure("write p99: %v before, %v at first, %v after %v; out of its partitions after %v", normal, clients.writeP99(fault, window),
		clients.writeP99(fault.Add(after), window), after, left.Round(100*time.Millisecond))
	l.aim("p99 is at most twice the fault-free value after", after, aim)
	l.awaitProbation(victim) // it lasts as long as the fault
	l.neverListed(onProbation, victim)
	end()
	l.awaitReadmission(victim)
}

// The Redis ports must stop relaying to a host that has vanished without a reset.
func TestNetworkVanishedHost(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{interval: 50 * time.Millisecond}, func(l *lab) {
		victim := l.victim()
		led := l.leads(victim.Replica.Name)
		plugIn := l.net.Unplug(victim)
		fault := time.Now()
		l.aim("all partitions serve again after", l.outage(fault, victim), 5*time.Second)
		configs := l.observer.configsSince(fault)
		var failover, lag time.Duration
		for _, part := range led {
			i := slices.IndexFunc(configs, func(c observedConfig) bool {
				return int(c.PID.Part) == part && c.Primary.IsValid() && c.Primary.String() != victim.Replica.Address
			})
			if i < 0 {
				l.t.Fatalf("partition %d serves, but the meta servers have shown no new primary", part)
			}
			relayed := l.traffic.where(func(s stream) bool { return s.part == part && s.client.host != nil && s.client.host != victim })
			failover, lag = max(failover, configs[i].at.Sub(fault)), max(lag, relayed.awaitService(configs[i].at, 0))
		}
		l.figure("new primaries after %v", failover.Round(10*time.Millisecond))
		l.aim("the Redis ports follow a new primary after", lag, 500*time.Millisecond)
		l.awaitListed(true, serverDead, victim)
		plugIn()
		l.Settle()
		l.neverListed(onProbation)
	})
}

// All established connections go silent and new ones work, as after the failover of a firewall.
func TestNetworkDroppedConnections(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		before := l.ballots()
		l.net.Impair(netlab.Fault{ForgetFlows: true}, l.net.Hosts...)
		fault := time.Now()
		l.aim("writes stop for", l.outage(fault), 3*time.Second)
		l.Settle()
		l.figure("a ballot rose by at most %d", l.ballotRise(before))
		for _, c := range l.observer.configsSince(fault) {
			if c.Primary.IsValid() && len(c.Secondaries) == 0 {
				l.t.Errorf("partition %v shrank to one member", c.PID)
			}
		}
		l.neverListed(onProbation)
	})
}

// Only the connections of the second event loop go silent, while the beacons of the first continue.
func TestNetworkDroppedConnectionsOfOneShard(t *testing.T) {
	testcluster.ShortLeases(t)
	onHostsWith(t, onebox.Options{Shards: 2}, trafficOptions{}, func(l *lab) {
		before, fault := l.ballots(), time.Now()
		for _, h := range l.net.Hosts {
			settings, err := conf.LoadReplica(h.Replica.Config())
			l.Must(err)
			l.net.ImpairPort(netlab.Fault{ForgetFlows: true}, h, uint16(settings.Node.ShardPortBase+1))
		}
		l.aim("writes stop for", l.outage(fault), 3*time.Second)
		if l.traffic.without().writeP99(fault, time.Second) < 200*time.Millisecond {
			l.t.Error("the fault has delayed no write")
		}
		if rise := l.ballotRise(before); rise > 0 {
			l.t.Errorf("a ballot rose by %d", rise)
		}
		l.neverListed(onProbation)
	})
}

// A server that reaches only its clients must send them away.
func TestNetworkIsolatedServer(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		victim, ctx := l.victim(), testcluster.Context(l.t)
		l.awaitReadiness(victim, http.StatusOK)
		subscriber, err := l.dialRedis(ctx, victim.Redis)
		l.Must(err)
		defer subscriber.Close()
		_, err = subscriber.do(ctx, "SUBSCRIBE", "news")
		l.Must(err)
		blocked, err := l.dialRedis(ctx, victim.Redis)
		l.Must(err)
		defer blocked.Close()
		l.Must(blocked.send(ctx, "BLPOP", "jobs", "0"))

		reconnect := l.net.Separate(victim, l.net.Except(victim)...)
		fault := time.Now()
		l.awaitReadiness(victim, http.StatusServiceUnavailable)
		l.aim("not ready after", time.Since(fault), 5*time.Second)
		l.awaitDisconnection(subscriber)
		l.awaitDisconnection(blocked)
		l.aim("a subscriber and a blocked client are disconnected after", time.Since(fault), 5*time.Second)
		l.outage(fault, victim)
		for _, h := range l.net.Except(victim) {
			if status, err := l.readiness(h); status != http.StatusOK {
				l.t.Errorf("/ready of %s, which is not isolated: %d, %v", h.Replica.Name, status, err)
			}
		}

		l.Must(l.Kill(victim.Replica.Name))
		joined := make(chan error, 1)
		go func() { joined <- l.Start(victim.Replica.Name) }()
		testenv.Succeeds(l.t, "the restarted server to answer", func() error {
			status, err := l.readiness(victim)
			if status == http.StatusOK {
				l.t.Error("the restarted server is ready before it has joined")
			}
			return err
		})
		reconnect()
		l.Must(<-joined)
		l.awaitReadiness(victim, http.StatusOK)
	})
}

func (l *lab) readiness(h *netlab.Host) (status int, err error) {
	status, _, err = l.httpGet(h, "/ready")
	return status, err
}

// httpGet returns a page of a host's replica server, or no page and an error.
func (w *world) httpGet(h *netlab.Host, path string) (status int, page []byte, err error) {
	client := http.Client{Timeout: opTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return w.client.Connect(ctx, address) },
	}}
	response, err := client.Get("http://" + h.Replica.Address + path)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if page, err = io.ReadAll(response.Body); err != nil {
		return 0, nil, err
	}
	return response.StatusCode, page, nil
}

func (l *lab) awaitReadiness(h *netlab.Host, want int) {
	l.t.Helper()
	testenv.Succeeds(l.t, fmt.Sprintf("status %d from /ready of %s", want, h.Replica.Name), func() error {
		status, err := l.readiness(h)
		if err == nil && status != want {
			err = fmt.Errorf("status %d", status)
		}
		return err
	})
}

// awaitDisconnection reads until the server closes the connection. Error replies may come first.
func (l *lab) awaitDisconnection(c *redisConn) {
	l.t.Helper()
	for {
		got, err := c.reply()
		if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			l.t.Fatalf("got %v and the error %v, want the connection to end", got, err)
		}
		if reply := errorReply(""); !errors.As(err, &reply) {
			return
		}
	}
}

// The clients of both ends must be served, although their servers cannot relay to each other.
func TestNetworkBrokenLink(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		one := l.victim()
		members := l.Members(table)[l.leads(one.Replica.Name)[0]]
		other := l.net.HostOf(members[1])
		if other.Meta == l.metaLeader() { // that link has a test of its own
			other = l.net.HostOf(members[2])
		}
		mend := l.net.Separate(one, other)
		fault := time.Now()
		l.aim("all requests succeed after", l.outage(fault), 15*time.Second)
		l.awaitListed(true, linkDegraded, one, other)
		before, from := l.ballots(), time.Now()
		hold(outage)
		clients := l.traffic.without()
		l.figure("then %d of %d requests failed, and a ballot rose by at most %d", len(clients.failures(from)), len(clients.since(from)), l.ballotRise(before))
		l.noFailures(clients, from)
		l.neverListed(serverDead)
		mend()
		l.awaitListed(false, linkDegraded)
	})
}

func (l *lab) noFailures(clients view, from time.Time) {
	l.t.Helper()
	if failed := clients.failures(from); len(failed) > 0 {
		l.t.Errorf("%d requests failed, the first at %s (%v): %v", len(failed), failed[0].start.Format(clockFormat), failed[0].stream, failed[0].err)
	}
}

// Each outage is long enough for a failover, and each return long enough to rejoin.
func TestNetworkFlapping(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		const flaps, changesPerFlap, quietFrom = 5, 5, 3
		victim := l.victim()
		var rises []int64
		var quiet time.Time
		for flap := range flaps {
			if flap == quietFrom {
				quiet = time.Now()
			}
			before := l.ballots()
			l.net.Flap(victim, 4*time.Second, 3*time.Second)
			rises = append(rises, l.ballotRise(before))
		}
		l.figure("the largest rise of a ballot in each flap: %v", rises)
		if slices.Max(rises) > changesPerFlap || slices.Max(rises[quietFrom:]) > 0 {
			l.t.Errorf("ballots rose by %v; want at most %d in a flap, and no change after %d flaps", rises, changesPerFlap, quietFrom)
		}
		l.noFailures(l.traffic.without(victim), quiet)
		l.awaitListed(true, onProbation, victim)
		l.neverListed(onProbation, victim)
		l.awaitReadmission(victim)
	})
}

// A server that reaches every server but the meta leader is not dead, and keeps serving.
func TestNetworkCutFromMetaLeader(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		victim, before := l.victim(), l.ballots()
		mend := l.net.CutFromMeta(victim, l.metaLeader())
		fault := time.Now()
		l.awaitListed(true, metaLinkBroken, victim)
		hold(2 * outage)
		l.figure("%d requests failed, and a ballot rose by at most %d", len(l.traffic.without().failures(fault)), l.ballotRise(before))
		l.noFailures(l.traffic.without(), fault)
		l.awaitReadiness(victim, http.StatusOK)
		mend()
		l.awaitListed(false, metaLinkBroken)
		l.neverListed(serverDead)
	})
}

// A zone that is a few milliseconds away is no fault.
func TestNetworkDistantZone(t *testing.T) {
	testcluster.ShortLeases(t)
	onHosts(t, trafficOptions{}, func(l *lab) {
		const roundTrip, longerThanDetection = 6 * time.Millisecond, 20 * time.Second
		before := l.ballots()
		l.net.Impair(netlab.Fault{Delay: roundTrip / 2}, l.net.Zone("c")...)
		from := time.Now()
		l.figure("write p99 with a zone %v away: %v", roundTrip, l.traffic.without().writeP99(from, longerThanDetection))
		l.neverListed(onProbation)
		l.neverListed(linkDegraded)
		l.noFailures(l.traffic.without(), from)
		if rise := l.ballotRise(before); rise > 0 {
			l.t.Errorf("a ballot rose by %d", rise)
		}
	})
}
