package faults

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// The names of problems in `health`.
var (
	onProbation    = problem.ServerOnProbation.Name
	linkDegraded   = problem.LinkDegraded.Name
	metaLinkBroken = problem.MetaLinkBroken.Name
	serverDead     = problem.ServerDead.Name
	frozen         = problem.ClusterFrozen.Name
)

// lab is a cluster on test hosts, under traffic and observation.
type lab struct {
	*world
	net      *netlab.Lab
	traffic  *traffic
	observer *observer
	started  time.Time
}

// timed reports whether the test asserts times. They need the idle machine of `make faults`.
func timed() bool { return duration() > 0 }

// onHosts runs a scenario of `make faults` on five hosts, without and with TLS, and then checks
// that all clients are served and the history is linearizable.
func onHosts(t *testing.T, o trafficOptions, scenario func(*lab)) {
	onHostsWith(t, onebox.Options{}, o, scenario)
}

func onHostsWith(t *testing.T, cluster onebox.Options, o trafficOptions, scenario func(*lab)) {
	long(t)
	runVariants(t, cluster, o, scenario)
}

// onHostsInEveryRun is onHosts for a scenario that `make test-system` runs too, without TLS or time
// limits.
func onHostsInEveryRun(t *testing.T, scenario func(*lab)) {
	if !timed() {
		t.Parallel()
	}
	runVariants(t, onebox.Options{}, trafficOptions{}, scenario)
}

// onIdleHosts runs a scenario of `make faults` on hosts with a small table and no traffic.
func onIdleHosts(t *testing.T, cluster onebox.Options, scenario func(*netlab.Lab)) {
	long(t)
	netlab.NeedRelay(t)
	if netlab.Isolate(t) {
		cluster.Tables = []onebox.Table{{Name: table, Partitions: 4, Replicas: replicas}}
		scenario(netlab.Start(t, cluster))
	}
}

func runVariants(t *testing.T, cluster onebox.Options, o trafficOptions, scenario func(*lab)) {
	variants := []string{"plain"}
	if secured() {
		variants = []string{"secure"}
	} else if timed() {
		variants = append(variants, "tls")
	}
	for _, variant := range variants {
		t.Run(variant, func(t *testing.T) {
			netlab.NeedRelay(t)
			if netlab.Isolate(t) {
				cluster.TLS = variant == "tls"
				l := startLab(t, cluster, o)
				scenario(l)
				l.verify()
			}
		})
	}
}

// startLab returns when all clients are served. There are Redis clients of the first five hosts.
func startLab(t *testing.T, cluster onebox.Options, o trafficOptions) *lab {
	t.Helper()
	o.partitions, o.interval, o.timeout = cmp.Or(o.partitions, 8), cmp.Or(o.interval, 100*time.Millisecond), cmp.Or(o.timeout, opTimeout)
	if !timed() {
		o.interval, o.timeout = 3*o.interval, 5*o.timeout
	}
	cluster.Tables = []onebox.Table{{Name: table, Partitions: o.partitions, Replicas: replicas}}
	cluster.Secure, cluster.Encrypted = secured(), secured()
	l := &lab{net: netlab.Start(t, cluster), started: time.Now()}
	l.world = newWorld(t, l.net.Cluster)
	l.applyLocalReads(table)
	l.observer = l.observe(o.interval / 2)
	l.traffic = l.startTraffic(o, l.net.Hosts[:5])
	l.traffic.without().awaitService(time.Now(), 0)
	l.awaitLocalReads(table)
	return l
}

func (l *lab) verify() {
	l.t.Helper()
	if timed() { // after a probation this takes too long for `make test-system`
		l.Settle()
	}
	l.traffic.without().awaitService(time.Now(), 0)
	l.awaitLocalReads(table)
	l.traffic.check()
}

// outage returns the time from a fault until all clients are served for good, except the Redis
// clients of some hosts.
func (l *lab) outage(fault time.Time, except ...*netlab.Host) time.Duration {
	l.t.Helper()
	calm := time.Duration(0)
	if timed() {
		calm = 2*time.Second + l.traffic.timeout
	}
	return l.traffic.without(except...).awaitService(fault, calm)
}

// figure logs a measurement for the manual's table.
func (l *lab) figure(format string, args ...any) {
	l.t.Helper()
	l.t.Logf("figure: %s: %s", l.t.Name(), fmt.Sprintf(format, args...))
}

// aim logs a measured time, and checks it on an idle machine.
func (l *lab) aim(subject string, took, limit time.Duration) {
	l.t.Helper()
	took = took.Round(10 * time.Millisecond)
	l.figure("%s: %v (aim: %v)", subject, took, limit)
	if timed() && took > limit {
		l.t.Errorf("%s: %v, want at most %v", subject, took, limit)
	}
}

// victim returns the host with the most primaries among those without a meta server.
func (l *lab) victim() *netlab.Host {
	l.t.Helper()
	_, primaries := l.carried(table)
	hosts := slices.DeleteFunc(slices.Clone(l.net.Hosts), func(h *netlab.Host) bool { return h.Meta != nil })
	h := slices.MaxFunc(hosts, func(a, b *netlab.Host) int { return primaries[a.Replica.Name] - primaries[b.Replica.Name] })
	if primaries[h.Replica.Name] == 0 {
		l.t.Fatalf("only hosts with a meta server have primaries: %v", primaries)
	}
	return h
}

// leaderHost returns the host of the meta leader once the cold start is over. For three grace
// periods after all meta servers have started, a new leader first waits for the servers' reports.
func (l *lab) leaderHost() *netlab.Host {
	l.t.Helper()
	const coldStart = 9 * time.Second
	hold(time.Until(l.started.Add(coldStart)))
	return l.net.HostOf(l.metaLeader())
}

// awaitListed waits until `health` lists, or no longer lists, a problem that names all these hosts.
func (l *lab) awaitListed(want bool, name string, hosts ...*netlab.Host) {
	l.t.Helper()
	matches := func(p proto.Problem) bool {
		names := []string{p.Server, p.Subject}
		return p.Name == name && !slices.ContainsFunc(hosts, func(h *netlab.Host) bool { return !slices.Contains(names, h.Replica.Address) })
	}
	testenv.Succeeds(l.t, fmt.Sprintf("health to list %s: %v", name, want), func() error {
		if problems, ok := l.observer.current(); !ok || slices.ContainsFunc(problems, matches) != want {
			return fmt.Errorf("it lists %+v", problems)
		}
		return nil
	})
}

// neverListed fails the test if `health` has listed a problem at any time, other than for these
// hosts.
func (l *lab) neverListed(name string, except ...*netlab.Host) {
	l.t.Helper()
	problems, reports := l.observer.listed(name)
	if reports == 0 {
		l.t.Error("health has never answered")
	}
	for _, p := range problems {
		if !slices.ContainsFunc(except, func(h *netlab.Host) bool { return h.Replica.Address == p.Server }) {
			l.t.Errorf("health has listed %s for %s: %s", name, p.Server, p.Detail)
		}
	}
}

// awaitProbation waits until a host is on probation and no write waits for it.
func (l *lab) awaitProbation(h *netlab.Host) {
	l.t.Helper()
	l.awaitListed(true, onProbation, h)
	testenv.Eventually(l.t, h.Replica.Name+" to leave its partitions", func() bool { return l.memberships(h) == 0 })
}

// awaitReadmission waits until the probation of a host has ended and it is a member again.
func (l *lab) awaitReadmission(h *netlab.Host) {
	l.t.Helper()
	from := time.Now()
	l.awaitListed(false, onProbation, h)
	testenv.Eventually(l.t, h.Replica.Name+" to rejoin a partition", func() bool { return l.memberships(h) > 0 })
	l.figure("readmitted %v after the fault", time.Since(from).Round(100*time.Millisecond))
}

func (l *lab) memberships(h *netlab.Host) int {
	l.t.Helper()
	members, _ := l.carried(table)
	return members[h.Replica.Name]
}

func (l *lab) ballots() (list []int64) {
	l.t.Helper()
	config, err := l.client.QueryConfig(testcluster.Context(l.t), table)
	l.Must(err)
	for _, p := range config.Partitions {
		list = append(list, int64(p.Ballot))
	}
	return list
}

// ballotRise returns the largest rise of a partition's ballot since an earlier call of ballots.
func (l *lab) ballotRise(before []int64) (rise int64) {
	l.t.Helper()
	for part, ballot := range l.ballots() {
		rise = max(rise, ballot-before[part])
	}
	return rise
}
