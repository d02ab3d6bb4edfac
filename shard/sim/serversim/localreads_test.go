package serversim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/consensus/localread"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/simnet"
	"pegasus/shard"
	"pegasus/shard/internal/request/secondaryread"
	"pegasus/shard/sim/simcluster"
)

const ms = time.Millisecond

// group is a site whose table has local reads, with the members of its first partition.
type group struct {
	site
	primary, secondary, third *simcluster.Server
}

// inGroup runs a test. The table has one partition, unless spec says otherwise.
func inGroup(t *testing.T, o simcluster.Options, spec clientlib.TableSpec, test func(*group)) {
	t.Setenv(clustertime.EnvShift, filepath.Join(t.TempDir(), "shift"))
	testenv.Must(t, simcluster.Virtual(t, func(t *testing.T) {
		g := &group{site: site{t: t, auditPath: filepath.Join(t.TempDir(), "audit.log")}}
		log, err := audit.Open(audit.Options{Path: g.auditPath})
		testenv.Must(t, err)
		t.Cleanup(func() { testenv.Must(t, log.Close()) })
		o.Links = simnet.Options{Latency: ms, Turn: 20 * time.Microsecond, Window: 1 << 20}
		o.Replica = func(o *shard.Options) { o.Redis.Tables, o.Audit = []string{"shop"}, log }
		g.Cluster = simcluster.Start(t, o)
		spec.Name, spec.Partitions = "shop", max(spec.Partitions, 1)
		_, err = g.Client.CreateTable(t.Context(), spec)
		testenv.Must(t, errors.Join(err, g.Client.WaitHealthy(t.Context(), "shop", 3)))
		if _, set := spec.Envs[proto.EnvLocalReads]; !set {
			testenv.Must(t, g.Admin.SetEnvs(t.Context(), "shop", map[string]string{proto.EnvLocalReads: "true"}))
		}
		members := g.members(0)
		g.primary, g.secondary, g.third = members[0], members[1], members[2]
		time.Sleep(settleTime)
		test(g)
	}))
}

// members returns the servers of a partition, the primary first.
func (g *group) members(part int) (servers []*simcluster.Server) {
	config, err := g.Client.QueryConfig(g.t.Context(), "shop")
	testenv.Must(g.t, err)
	p := &config.Partitions[part]
	for _, address := range append([]string{p.PrimaryAddress()}, p.SecondaryAddresses()...) {
		servers = append(servers, g.Replicas[slices.IndexFunc(g.Replicas, func(s *simcluster.Server) bool { return s.Address() == address })])
	}
	return servers
}

// otherPrimary returns the primary of the second partition, and makes secondary one of both.
func (g *group) otherPrimary() *simcluster.Server {
	other := g.members(1)[0]
	if other == g.secondary {
		g.secondary, g.third = g.third, g.secondary
	}
	return other
}

// connect returns a function that executes commands on a new connection.
func (g *group) connect(s *simcluster.Server) func(line string) string {
	return g.redis(slices.Index(g.Replicas, s), "")
}

// begin sends a command on a new connection, and returns a function that waits for the reply.
func (g *group) begin(s *simcluster.Server, line string) func() string {
	do, reply := g.connect(s), make(chan string, 1)
	go func() { reply <- do(line) }()
	return sync.OnceValue(func() string { return <-reply })
}

func (g *group) want(do func(string) string, line, want string) {
	g.t.Helper()
	if got := do(line); got != want {
		g.t.Fatalf("%s: got %s, want %s", line, got, want)
	}
}

// stepClocks sets all clocks an hour ahead. The cluster time follows within seconds.
func (g *group) stepClocks() {
	testenv.Must(g.t, os.WriteFile(os.Getenv(clustertime.EnvShift), []byte("1h"), 0o600))
}

func answered(s *simcluster.Server) uint64 {
	var sum secondaryread.Counts
	s.Node.CountSecondaryReads(&sum)
	return sum[secondaryread.Answered]
}

// lease repeats a read until a secondary answers it, and returns the connection.
func (g *group) lease(s *simcluster.Server, read string) func(string) string {
	do, before := g.connect(s), answered(s)
	testenv.Must(g.t, simcluster.Await(10*time.Second, func(context.Context) error {
		reply := do(read)
		if answered(s) == before {
			return fmt.Errorf("%s does not answer %s itself: %s", s.Name, read, reply)
		}
		return nil
	}))
	return do
}

// localReadRaces are too narrow for random seeds. Each returns an error if its bug is planted.
var localReadRaces = []struct {
	bug     localread.Bug
	options simcluster.Options
	spec    clientlib.TableSpec
	run     func(*group) error
}{
	{bug: localread.IgnoreBacklog, run: (*group).readAtStalledPrimary},
	{bug: localread.IgnoreCompactions, run: (*group).compactDuringRenewal},
	{bug: localread.SettleEarly, options: simcluster.Options{ColdShare: 1}, run: (*group).evaluateRenewalSlowly},
	{bug: localread.BlockBeforeLeasesEnd, options: simcluster.Options{ReplicaCount: 6}, run: (*group).replaceTableBehindSecondary},
	{bug: localread.IgnorePartitions, run: (*group).splitBehindSecondary},
	{bug: localread.SkipIntentLoad, spec: twoSpreadPartitions, run: (*group).readDecidedTransaction},
	{bug: localread.IgnoreGuards, spec: twoSpreadPartitions, run: (*group).decideNearDeadline},
	{bug: localread.GrantDuringGuard, options: simcluster.Options{ColdShare: 1}, spec: twoSpreadPartitions, run: (*group).delayDecision},
	{bug: localread.IgnoreClockSteps, options: simcluster.Options{ColdShare: 1}, run: (*group).stepClockDuringQueuedScripts},
	{bug: localread.IgnoreIntents, spec: twoSpreadPartitions, run: (*group).readDecidedTransaction},
}

var twoSpreadPartitions = clientlib.TableSpec{Partitions: 2, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSpread}}

func TestLocalReadsWinTheirRaces(t *testing.T) {
	for _, race := range localReadRaces {
		t.Run(string(race.bug), func(t *testing.T) {
			inGroup(t, race.options, race.spec, func(g *group) { testenv.Must(g.t, race.run(g)) })
		})
	}
}

func expectReply(what, got, want string) error {
	if got != want {
		return fmt.Errorf("%s is %s, want %s", what, got, want)
	}
	return nil
}

func (g *group) readAtStalledPrimary() error {
	g.want(g.connect(g.primary), "set k old", "OK")
	do := g.lease(g.secondary, "get k")
	time.AfterFunc(time.Second, g.primary.Disk.StallStores())
	defer g.begin(g.primary, "set k new")()
	time.Sleep(300 * ms) // the secondary learns of the commit
	g.want(do, "get k", "new")
	return expectReply("the primary's later read", g.connect(g.primary)("get k"), "new")
}

// nearDeadline lets k expire just before a whole second, and returns 20 ms earlier. The secondary
// then has a read lease.
func (g *group) nearDeadline() {
	deadline := time.Now().Truncate(time.Second).Add(4*time.Second - ms)
	g.want(g.connect(g.primary), fmt.Sprint("set k v pxat ", deadline.UnixMilli()), "OK")
	do := g.lease(g.secondary, "exists k")
	for ; time.Until(deadline) > time.Second; time.Sleep(500 * ms) {
		do("exists k")
	}
	time.Sleep(time.Until(deadline) - 20*ms)
}

func (g *group) compactDuringRenewal() error {
	g.nearDeadline()
	time.AfterFunc(100*ms, g.Network.Cut(g.primary.IP, g.secondary.IP))
	renewed := g.begin(g.primary, "pexpire k 60000")
	time.Sleep(40 * ms)
	testenv.Must(g.t, g.secondary.Disk.CompactStores())
	return expectReply("the read after the deadline", g.connect(g.secondary)("exists k"), renewed())
}

func (g *group) evaluateRenewalSlowly() error {
	g.nearDeadline()
	time.AfterFunc(100*ms, g.primary.Disk.Slow(800*ms))
	renewed := g.begin(g.primary, "pexpire k 60000")
	time.Sleep(300 * ms) // the lease is renewed
	return expectReply("the read after the deadline", g.connect(g.secondary)("exists k"), renewed())
}

// replaceTableBehindSecondary hides the end of a layout change from a member of the old table.
func (g *group) replaceTableBehindSecondary() error {
	g.want(g.connect(g.primary), "set k old", "OK")
	do := g.lease(g.third, "get k")
	var operator sync.WaitGroup
	defer operator.Wait()
	operator.Go(func() {
		if _, err := g.Shell(g.t.Context(), "set_layout", "shop", proto.LayoutSingle, "--yes"); err != nil {
			g.t.Error(err)
		}
	})
	await := func(meanwhile string, done func(proto.AppInfo) bool) {
		for end := time.Now().Add(time.Minute); time.Now().Before(end); do(meanwhile) {
			apps, err := g.Client.ListTables(g.t.Context(), proto.AppAvailable)
			testenv.Must(g.t, err)
			if done(apps[slices.IndexFunc(apps, func(a proto.AppInfo) bool { return a.AppName == "shop" })]) {
				return
			}
		}
		g.t.Fatal("the layout change is stuck")
	}
	await("get k", func(a proto.AppInfo) bool { return proto.ClientBlockOf(a.Envs).Lease != 0 })
	for _, s := range []*simcluster.Server{g.primary, g.Metas[0]} {
		time.AfterFunc(time.Second, g.Network.Cut(s.IP, g.third.IP))
	}
	await("ping", func(a proto.AppInfo) bool { return a.RedisLayout() == proto.LayoutSingle })
	members := g.members(0)
	if slices.Contains(members, g.third) {
		g.t.Fatalf("%s is a member of the new table too", g.third.Name)
	}
	g.want(g.connect(members[0]), "set k new", "OK")
	return expectReply("the read at the former secondary", do("get k"), "new")
}

// splitBehindSecondary keeps the news of a split from a secondary of the parent.
func (g *group) splitBehindSecondary() (err error) {
	atPrimary, keys := g.connect(g.primary), strings.Fields("a b c d")
	g.want(atPrimary, "mset a old b old c old d old", "OK")
	do := g.lease(g.secondary, "get a")
	time.AfterFunc(20*time.Second, g.Network.Cut(g.Metas[0].IP, g.secondary.IP))
	_, err = g.Shell(g.t.Context(), "split", "shop")
	testenv.Must(g.t, err)
	for range 30 {
		value := time.Now().Format(time.RFC3339Nano)
		for _, key := range keys {
			g.want(atPrimary, "set "+key+" "+value, "OK")
		}
		time.Sleep(250 * ms) // the secondary learns of the commits
		for _, key := range keys {
			if got := do("get " + key); !strings.HasPrefix(got, "-") {
				err = errors.Join(err, expectReply(key, got, value))
			}
		}
	}
	return err
}

// expiryRace is a transaction that writes a key of the first partition, and finds a key of the
// second one alive just before its deadline.
type expiryRace struct {
	*group
	other             *simcluster.Server
	written, expiring string
	deadline          time.Time
}

func (g *group) newExpiryRace() expiryRace {
	r := expiryRace{group: g, other: g.otherPrimary(), deadline: time.Now().Truncate(time.Second).Add(4*time.Second - ms)}
	r.written, r.expiring = keyOf("written", 0), keyOf("expiring", 1)
	g.want(g.connect(g.primary), "set "+r.written+" old", "OK")
	g.want(g.connect(r.other), fmt.Sprint("set ", r.expiring, " v pxat ", r.deadline.UnixMilli()), "OK")
	return r
}

// keyOf returns a key in one of two partitions.
func keyOf(name string, partition uint64) string {
	for proto.KeyHash([]byte(name))%2 != partition {
		name += "x"
	}
	return name
}

func (r expiryRace) beginScript() (foundAlive func() string) {
	const script = `eval "redis.call('set',KEYS[1],'new') return redis.call('exists',KEYS[2])" 2 `
	return r.begin(r.primary, script+r.written+" "+r.expiring)
}

// check observes the expiry, and then reads the written key at the secondary.
func (r expiryRace) check(foundAlive func() string) error {
	time.Sleep(time.Until(r.deadline) + 10*ms)
	r.want(r.connect(r.other), "exists "+r.expiring, "0")
	afterExpiry := r.connect(r.secondary)("get " + r.written)
	if foundAlive() == "1" {
		return expectReply("the read after the expiry", afterExpiry, "new")
	}
	return expectReply("the script's reply", foundAlive(), "0")
}

// decideNearDeadline keeps the decision from a secondary that has a read lease.
func (g *group) decideNearDeadline() error {
	r := g.newExpiryRace()
	do := g.lease(g.secondary, "get "+r.written)
	for ; time.Until(r.deadline) > 100*ms; time.Sleep(10 * ms) {
		do("get " + r.written)
	}
	time.AfterFunc(200*ms, g.Network.Cut(g.primary.IP, g.secondary.IP))
	return r.check(r.beginScript())
}

// delayDecision has a secondary ask for a read lease while the decision waits behind a slow write.
func (g *group) delayDecision() error {
	r := g.newExpiryRace()
	defer g.Network.Slow(g.primary.IP, r.other.IP, 50*ms)()
	time.Sleep(time.Until(r.deadline) - 600*ms)
	foundAlive := r.beginScript()
	time.Sleep(270 * ms) // the other partition has logged its intent
	time.AfterFunc(100*ms, g.primary.Disk.Slow(800*ms))
	defer g.begin(g.primary, "incr "+keyOf("slow", 0))()
	time.Sleep(150 * ms)
	defer g.begin(g.secondary, "get "+keyOf("unwritten", 0))()
	return r.check(foundAlive)
}

// stepClockDuringQueuedScripts lets a key expire by a step of the clocks, while scripts that were
// admitted earlier wait to read it. The secondary misses the revocation of its lease.
func (g *group) stepClockDuringQueuedScripts() (err error) {
	atPrimary := g.connect(g.primary)
	g.want(atPrimary, "set k v ex 600", "OK")
	atSecondary := g.lease(g.secondary, "exists k")
	defer g.primary.Disk.Slow(15 * ms)()
	defer g.Network.Slow(g.primary.IP, g.secondary.IP, 40*ms)() // no new lease precedes the cut
	g.stepClocks()
	var replies []func() string
	for end := time.Now().Add(time.Minute); atPrimary("time") < fmt.Sprint(end.Unix()+1); time.Sleep(ms) {
		if time.Now().After(end) {
			g.t.Fatal("the cluster time does not follow the clocks")
		}
		for ; len(replies) >= 4; replies = replies[1:] {
			replies[0]()
		}
		replies = append(replies, g.begin(g.primary, `eval "return redis.call('exists',KEYS[1])" 1 k`))
		defer g.begin(g.secondary, "exists k")() // keeps the lease
	}
	time.AfterFunc(500*ms, g.Network.Cut(g.primary.IP, g.secondary.IP))
	for _, reply := range replies {
		if reply() == "0" {
			err = errors.Join(err, expectReply("the read after the expiry", atSecondary("exists k"), "0"))
		}
	}
	return err
}

// readDecidedTransaction begins to read at a secondary while an acknowledged transaction is still
// an intent there.
func (g *group) readDecidedTransaction() (err error) {
	other := g.otherPrimary()
	g.want(g.connect(g.primary), "mset a old b old c old d old", "OK")
	time.Sleep(time.Second)
	defer g.Network.Slow(g.primary.IP, other.IP, 300*ms)()
	g.want(g.connect(g.primary), "mset a new b new c new d new", "OK")
	var replies []func() string
	for range 15 {
		for _, key := range strings.Fields("a b c d") {
			replies = append(replies, g.begin(g.secondary, "get "+key))
		}
		time.Sleep(10 * ms)
	}
	for _, reply := range replies {
		err = errors.Join(err, expectReply("a key of the transaction", reply(), "new"))
	}
	return err
}

// readEverywhere has a client of each server repeat a read during a step, and returns the replies.
func (g *group) readEverywhere(servers []*simcluster.Server, pause time.Duration, read string, step func()) (replies map[string]int) {
	var mu sync.Mutex
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(g.t.Context())
	replies = map[string]int{}
	for _, s := range servers {
		do := g.connect(s)
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				reply := do(read)
				mu.Lock()
				if ctx.Err() == nil {
					replies[reply]++
				}
				mu.Unlock()
			}
		})
	}
	defer clients.Wait()
	defer stop()
	step()
	return replies
}

func TestNoSecondaryShowsAKeyThatAClockStepHasExpired(t *testing.T) {
	// The keys belong to both partitions, so MGET is a transaction.
	for _, read := range []string{"get a", "mget a b c d"} {
		t.Run(read, func(t *testing.T) {
			inGroup(t, simcluster.Options{}, twoSpreadPartitions, func(g *group) { g.readAfterClockStep(read) })
		})
	}
}

func (g *group) readAfterClockStep(read string) {
	other := g.otherPrimary()
	atPrimary, atSecondary, keys := g.connect(g.primary), g.connect(g.secondary), strings.Fields(read)[1:]
	for _, key := range keys {
		g.want(atPrimary, "set "+key+" v ex 600", "OK")
		g.lease(g.secondary, "exists "+key)
	}
	g.stepClocks()
	end := time.Now().Add(5 * time.Minute)
	for _, do := range []func(string) string{atPrimary, g.connect(other)} {
		for do("time") < fmt.Sprint(end.Unix()) {
			for _, key := range keys {
				atSecondary("exists " + key) // keeps the leases
			}
			if time.Now().After(end) {
				g.t.Fatal("the cluster time does not follow the clocks")
			}
		}
	}
	g.want(atPrimary, read, strings.TrimSpace(strings.Repeat("nil ", len(keys))))
	for _, key := range keys {
		g.want(atSecondary, "exists "+key, "0")
	}
	g.lease(g.secondary, "exists a")
}

func TestReadLimitCoversAllMembers(t *testing.T) {
	const limit, seconds = 60, 10
	spec := clientlib.TableSpec{Envs: map[string]string{"replica.read_throttling": fmt.Sprint(limit, "*reject*0")}}
	inGroup(t, simcluster.Options{}, spec, func(g *group) {
		g.want(g.connect(g.primary), "set k v", "OK")
		for _, servers := range [][]*simcluster.Server{{g.primary}, {g.secondary}, g.Replicas} {
			time.Sleep(3*time.Second - time.Duration(time.Now().Nanosecond()))
			replies := g.readEverywhere(slices.Repeat(servers, 8), 20*ms, "get k", func() { time.Sleep(seconds*time.Second - 10*ms) })
			if got := replies["v"]; got < limit*seconds || got > limit*seconds*11/10 {
				g.t.Errorf("%d reads succeed in %d s through %d servers, with a limit of %d", got, seconds, len(servers), limit)
			}
		}
		if got := answered(g.third); got < limit*seconds/4 {
			g.t.Errorf("a secondary has answered only %d reads", got)
		}
	})
}

func TestSecondaryRefusesAndAuditsAReadWithoutTheRight(t *testing.T) {
	inGroup(t, simcluster.Options{Logins: true}, clientlib.TableSpec{}, func(g *group) {
		g.user("ann", "shop", "read")
		g.user("bob", "shop", "write")
		open := func(user string) *clientlib.Table {
			client, err := g.NewClient(clientlib.Options{User: user, Password: password, ReadFrom: clientlib.ReadFromAll})
			testenv.Must(g.t, err)
			g.t.Cleanup(func() { testenv.Must(g.t, client.Close()) })
			return g.open(client, "shop")
		}
		read := func(table *clientlib.Table, want error) (local uint64) {
			before := answered(g.secondary)
			for range 60 {
				if _, err := table.Get(g.t.Context(), []byte("k"), nil); !errors.Is(err, want) {
					g.t.Fatalf("got %v, want %v", err, want)
				}
				time.Sleep(10 * ms)
			}
			return answered(g.secondary) - before
		}
		ann, bob := open("ann"), open("bob")
		if allowed, denied := read(ann, nil), read(bob, proto.ErrACLDeny); allowed < 10 || denied != 0 {
			g.t.Errorf("the secondary has answered %d reads of ann and %d of bob", allowed, denied)
		}
		g.wantAudited("bob " + proto.CodeGet.String() + " shop refused")
		if got := g.redis(slices.Index(g.Replicas, g.secondary), "bob")("get k"); !strings.HasPrefix(got, "-NOPERM") {
			g.t.Errorf("the Redis port answers %s", got)
		}
	})
}

func TestBroadcastReportsTheExpiryOfAKeyReadAtASecondary(t *testing.T) {
	inGroup(t, simcluster.Options{}, clientlib.TableSpec{}, func(g *group) {
		g.want(g.connect(g.primary), "set k v ex 5", "OK")
		deadline, do := time.Now().Add(5*time.Second), g.lease(g.secondary, "get k")
		cache, err := g.DialRedis(g.third.RedisAddress())
		testenv.Must(g.t, err)
		defer cache.Close()
		for _, line := range []string{"hello 3", "client tracking on bcast", "get other"} {
			_, err := cache.Do(strings.Fields(line)...)
			testenv.Must(g.t, err)
		}
		before := answered(g.secondary)
		g.want(do, "get k", "v")
		testenv.Must(g.t, cache.SetDeadline(deadline.Add(time.Second)))
		push, err := cache.Receive()
		if got := flatten(push.At(1)); err != nil || !strings.Contains(got, "k") || time.Until(deadline) > 10*ms || answered(g.secondary) != before {
			g.t.Errorf("got %s, %v, %v before the deadline", flatten(push), err, time.Until(deadline))
		}
	})
}

func TestSecondaryCountsTheTTLFromThePresent(t *testing.T) {
	inGroup(t, simcluster.Options{}, clientlib.TableSpec{}, func(g *group) {
		atPrimary, do := g.connect(g.primary), g.lease(g.secondary, "pttl k")
		before := answered(g.secondary)
		for range 20 {
			g.want(atPrimary, "set k v px 60000", "OK")
			time.Sleep(250 * ms)
			var left time.Duration
			_, err := fmt.Sscan(do("pttl k"), &left)
			if passed := time.Minute - left*ms; err != nil || passed < 250*ms || passed > 260*ms {
				g.t.Fatalf("PTTL is %d after 250 ms: %v", left, err)
			}
		}
		if got := answered(g.secondary) - before; got != 20 {
			g.t.Errorf("the secondary has answered %d reads", got)
		}
	})
}

// longestWrite returns the longest time that a write waits after an event, while all members have
// had reads.
func longestWrite(t *testing.T, localReads string, event func(*group) error) (longest time.Duration) {
	inGroup(t, simcluster.Options{ReplicaCount: 4}, clientlib.TableSpec{Envs: map[string]string{proto.EnvLocalReads: localReads}}, func(g *group) {
		g.readEverywhere(g.Replicas, 20*ms, "get k", func() { time.Sleep(time.Second) })
		if (answered(g.secondary) > 0) != (localReads == "true") {
			g.t.Fatalf("the secondary has answered %d reads", answered(g.secondary))
		}
		do, done := g.connect(g.third), make(chan error)
		go func() { done <- event(g) }()
		for end := time.Now().Add(5 * time.Second); time.Now().Before(end); {
			began := time.Now()
			g.want(do, "set k v", "OK")
			longest = max(longest, time.Since(began))
			time.Sleep(5 * ms)
		}
		testenv.Must(g.t, <-done)
	})
	return longest
}

func TestReadLeasesDelayWritesOnlyForALostSecondary(t *testing.T) {
	// Each allowance includes the variation between two runs: of the write, and of a port's retries.
	const roundTrip, retry = 12 * ms, 180 * ms
	for _, c := range []struct {
		name  string
		event func(*group) error
		limit func(without time.Duration) time.Duration
	}{
		{"killed secondary", func(g *group) error { return g.secondary.Kill() }, func(time.Duration) time.Duration { return 600 * ms }},
		{"stopped secondary", func(g *group) error { return g.secondary.Stop() }, func(d time.Duration) time.Duration { return d + roundTrip }},
		{"drained secondary", func(g *group) error {
			_, err := g.Admin.Drain(g.t.Context(), g.secondary.Address())
			return err
		}, func(d time.Duration) time.Duration { return d + roundTrip }},
		{"killed primary", func(g *group) error { return g.primary.Kill() }, func(d time.Duration) time.Duration { return d + retry }},
	} {
		t.Run(c.name, func(t *testing.T) {
			with, without := longestWrite(t, "true", c.event), longestWrite(t, "false", c.event)
			t.Logf("a write waits %v with local reads, and %v without", with, without)
			if with > c.limit(without) {
				t.Errorf("that exceeds %v", c.limit(without))
			}
		})
	}
}
