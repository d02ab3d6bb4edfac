package faults

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// envFailovers is the number of failovers of TestExactlyOnce.
const envFailovers = "PEGASUS_FAULTS_FAILOVERS"

const (
	singleTable     = "single"
	oncePartitions  = 4
	splitPartitions = 8 // before the split
)

// hostFault takes a replica server away until end is called.
type hostFault struct {
	name   string
	inject func(*netlab.Lab, *netlab.Host) (end func())
}

var hostFaults = []hostFault{
	{"paused", func(l *netlab.Lab, h *netlab.Host) func() {
		l.Must(l.Pause(h.Replica.Name))
		return func() { l.Must(l.Resume(h.Replica.Name)) }
	}},
	{"killed", func(l *netlab.Lab, h *netlab.Host) func() {
		l.Must(l.Kill(h.Replica.Name))
		return func() { l.Must(l.Start(h.Replica.Name)) }
	}},
	{"unplugged", func(l *netlab.Lab, h *netlab.Host) func() { return l.Unplug(h) }},
}

// failoverLab is a cluster that loses a primary again and again.
type failoverLab struct {
	*world
	net     *netlab.Lab
	random  *rand.Rand
	idle    map[*netlab.Host][]*redisConn // reused, so that connections outlive several failovers
	rounds  int
	repeats int                        // writes that a new primary answered from a receipt
	pauses  map[string][]time.Duration // by fault and protocol: the longest write of each round
}

// A failover only delays the writes of Go clients, and of Redis clients of the other servers. Each
// write is executed exactly once, and reads are linearizable.
func TestExactlyOnce(t *testing.T) {
	testcluster.ShortLeases(t)
	failovers := 2
	if text := os.Getenv(envFailovers); text != "" {
		var err error
		if failovers, err = strconv.Atoi(text); err != nil || failovers < 1 {
			t.Fatalf("%s=%s: want a positive number", envFailovers, text)
		}
	}
	if !timed() {
		t.Parallel()
	}
	netlab.NeedRelay(t)
	if !netlab.Isolate(t) {
		return
	}
	l := startFailoverLab(t)
	defer l.logPauses()
	const splitEvery, spareRounds = 4, 10
	for done := 0; done < failovers && !t.Failed(); {
		if l.rounds++; l.rounds > failovers*3/2+spareRounds {
			t.Fatalf("only %d of %d faults hit a primary with writes in flight", done, l.rounds-1)
		}
		if l.round(hostFaults[done%len(hostFaults)], done%splitEvery == 1) {
			done++
		}
	}
	t.Logf("figure: %s: %d repeated writes were answered from receipts in %d rounds", t.Name(), l.repeats, l.rounds)
	// A single fault may come before any write in flight is replicated.
	if failovers >= 20 && l.repeats == 0 {
		t.Error("no fault has lost the reply to an executed write")
	}
}

func startFailoverLab(t *testing.T) *failoverLab {
	net := netlab.Start(t, onebox.Options{
		Replicas: replicas, Shards: 2, Secure: secured(), Encrypted: secured(),
		Tables: []onebox.Table{{Name: table, Partitions: oncePartitions, Replicas: replicas}},
		// A server that fails this often would be kept out of its partitions.
		MetaExtra: "[cluster]\nprobation = \"no\"",
	})
	l := &failoverLab{
		world: newWorld(t, net.Cluster), net: net,
		random: rand.New(rand.NewPCG(testenv.Seed(t), 0)),
		idle:   map[*netlab.Host][]*redisConn{}, pauses: map[string][]time.Duration{},
	}
	l.create(clientlib.TableSpec{Name: singleTable, Partitions: 1, Envs: map[string]string{"redis.layout": "single"}})
	if !timed() { // the system tier covers both kinds of table in one run
		l.enableLocalReads(table)
	}
	l.applyLocalReads(table)
	return l
}

func (l *failoverLab) create(spec clientlib.TableSpec) {
	l.t.Helper()
	spec.IfMissing = true
	// The meta leader may still consider the last victim dead.
	testenv.Succeeds(l.t, "the creation of "+spec.Name, func() error {
		return last(l.client.CreateTable(testcluster.Context(l.t), spec))
	})
	l.applyLocalReads(spec.Name)
	l.Settle()
}

// round applies a fault to a primary of an ordinary and of the single table, and checks all
// results. It returns false if the fault has missed the writes or the split.
func (l *failoverLab) round(f hostFault, duringSplit bool) (hit bool) {
	began := time.Now()
	victim := l.net.Hosts[l.random.IntN(len(l.net.Hosts))]
	l.makePrimary(singleTable, 0, victim.Replica)
	name, ordinary := f.name, table
	if duringSplit {
		name, ordinary = name+" during a split", fmt.Sprint("split", l.rounds)
		l.create(clientlib.TableSpec{Name: ordinary, Partitions: splitPartitions})
		const keptSeconds = 1 // a server that starts also opens the replicas of dropped tables
		defer func() { l.Must(l.admin().DropTable(testcluster.Context(l.t), ordinary, keptSeconds)) }()
	}
	if f.name == "unplugged" && victim.Meta == l.metaLeader() {
		name += " with the meta leader"
	}
	// A split moves the keys of the second place, and leaves those of the first.
	part := 1 + l.random.IntN(oncePartitions-1)
	l.makePrimary(ordinary, part, victim.Replica)
	places := []place{{ordinary, part}, {ordinary, part + splitPartitions}, {singleTable, 0}}
	if !duringSplit {
		places[1].part = (part + 1) % oncePartitions // the victim may be a secondary there
	}
	load := l.startOnceLoad(fmt.Sprintf("round %d (%s, %s)", l.rounds, victim.Replica.Name, name), victim, places)
	defer load.abort()
	load.awaitProgress()
	l.awaitLocalReads(ordinary, singleTable) // so the fault meets running read leases

	repeats := l.repeatsAnswered(victim)
	load.hurry.Store(true)
	load.awaitProgress()
	hit = l.Members(ordinary)[part][0] == victim.Replica && l.Members(singleTable)[0][0] == victim.Replica
	if duringSplit {
		l.splitUpTo(ordinary, part)
	}
	end := f.inject(l.net, victim)
	fault := time.Now()
	load.hurry.Store(false)
	load.awaitProgress()
	// The victim is still away, so its partitions have new primaries, and cannot have been split.
	hit = hit && (!duringSplit || l.unsplit(ordinary) > 0)
	end()
	if duringSplit {
		testenv.Eventually(l.t, "the end of the split", func() bool { return l.unsplit(ordinary) == 0 })
	}
	l.Settle()
	load.awaitProgress()
	load.finish()
	repeats = l.repeatsAnswered(victim) - repeats
	l.repeats += repeats

	hit = hit && load.interrupted(places[0], native, fault) && load.interrupted(places[0], redis, fault) &&
		load.interrupted(places[2], redis, fault)
	l.t.Logf("%s at %s: counted: %v; pause of Go clients %v, of Redis clients %v; %d requests and %d repeats in %v", load.name, fault.Format(clockFormat),
		hit, load.longest(native), load.longest(redis), load.requests(), repeats, time.Since(began).Round(100*time.Millisecond))
	if hit {
		for _, p := range []protocol{native, redis} {
			row := fmt.Sprintf("%s, %s", name, p)
			l.pauses[row] = append(l.pauses[row], load.longest(p))
		}
	}
	return hit
}

// makePrimary moves the primary of a partition to one of its members.
func (w *world) makePrimary(table string, part int, n *onebox.Node) {
	w.t.Helper()
	ctx, move := testcluster.Context(w.t), proto.BalanceMovePrimary
	var asked time.Time // the meta leader drops a move to a server that it still considers dead
	testenv.Succeeds(w.t, "the move of a primary to "+n.Name, func() error {
		config, err := w.client.QueryConfig(ctx, table)
		if err != nil {
			return err
		}
		p := config.Partitions[part]
		if p.Primary.String() == n.Address {
			return nil
		}
		i := slices.IndexFunc(p.Secondaries, func(a proto.RPCAddress) bool { return a.String() == n.Address })
		if i >= 0 && p.Primary.IsValid() && time.Since(asked) > time.Second {
			asked = time.Now()
			err = w.admin().Balance(ctx, p.PID, []proto.ProposalAction{
				{Target: p.Primary, Node: p.Primary, Type: proto.CTDowngradeToSecondary},
				{Target: p.Secondaries[i], Node: p.Secondaries[i], Type: proto.CTUpgradeToPrimary},
			}, false, &move)
		}
		return cmp.Or(err, fmt.Errorf("the primary is %v", p.Primary))
	})
	w.Settle()
}

// splitUpTo starts a split, which takes the partitions in order, and returns at about the time at
// which it divides one of them.
func (l *failoverLab) splitUpTo(table string, part int) {
	l.t.Helper()
	const step, jitter = 2 * time.Millisecond, 40 * time.Millisecond
	ctx := testcluster.Context(l.t)
	l.Must(l.admin().Split(ctx, table, 2*splitPartitions))
	for l.unsplit(table) > splitPartitions-part { // testenv.Poll would pause for longer than a stage
		l.Must(ctx.Err())
		hold(step)
	}
	hold(time.Duration(l.random.Int64N(int64(jitter))))
}

// unsplit returns the number of partitions that a split has yet to divide.
func (l *failoverLab) unsplit(table string) int {
	l.t.Helper()
	_, parents, err := l.admin().SplitStatus(testcluster.Context(l.t), table)
	if !errors.Is(err, proto.ErrInvalidState) {
		l.Must(err)
	}
	return len(parents)
}

var repeatsMetric = regexp.MustCompile(`(?m)^pegasus_writes_repeats_answered_total\S* (\d+)$`)

// repeatsAnswered returns the number of writes that the other servers have answered from receipts.
func (l *failoverLab) repeatsAnswered(victim *netlab.Host) (sum int) {
	l.t.Helper()
	for _, h := range l.net.Except(victim) {
		testenv.Succeeds(l.t, "the metrics of "+h.Replica.Name, func() error {
			_, page, err := l.httpGet(h, "/metrics")
			for _, match := range repeatsMetric.FindAllSubmatch(page, -1) {
				n, _ := strconv.Atoi(string(match[1])) // digits
				sum += n
			}
			return err
		})
	}
	return sum
}

func (l *failoverLab) logPauses() {
	for _, row := range slices.Sorted(maps.Keys(l.pauses)) {
		times := slices.Sorted(slices.Values(l.pauses[row]))
		l.t.Logf("figure: %s: %s: %d failovers; shortest pause %v, median %v, 9 of 10 %v, longest %v", l.t.Name(), row, len(times),
			times[0], quantile(times, 0.5), quantile(times, 0.9), quantile(times, 1))
	}
}
