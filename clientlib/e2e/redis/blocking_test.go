package redis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// blockingScenarios have the commands that come first, those that then block in this order, and the
// commands that wake them. Every key has a hash tag of its own.
var blockingScenarios = [][3]string{
	{"rpush c 3 4;rpush b 1 2;blpop a b c 0;brpop c b 0;blpop a d e b c 0;blmpop 0 3 a c b left count 5;blpop a b c 0.01"},
	{"zadd c 1 x 2 y 3 z;zadd b 1 w;bzpopmin a b c 0;bzpopmax a b c 0;bzmpop 0 3 a b c min count 5;bzpopmin a b c 0.01"},
	{"set b s;rpush a 1;rpush c 2;blpop a b c 0;blpop a b c 0;blpop a b 0;bzpopmin a c 0;blpop a a c c 0"},
	{"", "blpop a b c 0", "multi;rpush c 3;rpush b 2;exec"},
	{"", "brpop a b 0;brpop a b 0;brpop a b 0", "multi;rpush b 3;rpush a 1 2;exec"},
	{"", "blpop a 0;blpop a b 0", "multi;rpush a 1;rpush b 2;exec"},
	{"", "blmpop 0 3 a b c right count 2", "multi;rpush c 4;rpush b 1 2 3;exec"},
	{"", "bzpopmin a b c 0;bzmpop 0 3 a b c max", `eval "for i = 1, 2 do redis.call('zadd', KEYS[i], i, 'm') end" 2 c b`},
	{"", "blpop a b 0", "set a s;del a;set b s;del b;rpush b 1"},
	{"", "blpop a b 0;blpop b 0", "set a s;rpush b 1"},
	{"xadd a 1 f v;xadd b 2 f v;xread block 0 streams a b c 0 0 0;xread block 0 streams a b + $;xread block 10 streams a b $ $"},
	{"xadd a 1 f v", "xread block 0 streams a b c $ $ +;xread block 0 streams c b 0 0", "multi;xadd b 2 f v;xadd c 3 f v;exec"},
	{"set b s;xread block 0 streams a b $ $;xreadgroup group g x block 0 streams a c > >"},
	{
		"xgroup create a g 0 mkstream;xgroup create b g 0 mkstream",
		"xreadgroup group g x count 1 block 0 streams a b > >;xreadgroup group g y count 1 block 0 streams a b > >",
		"multi;xadd b 1 f v;xadd b 2 f v;exec",
	},
	{"xgroup create a g 0 mkstream;xgroup create b g 0 mkstream", "xreadgroup group g x block 0 streams a b > >", "xgroup destroy b g"},
}

func TestBlockingCommandsTakeAnyKeysAsInRedis(t *testing.T) {
	reference := redistest.StartNewest(t)
	play := func(t *testing.T, dial func(server int) fixture.Redis) (replies [][]string) {
		for _, protocol := range []string{"2", "3"} {
			for _, scenario := range blockingScenarios {
				replies = append(replies, playBlocking(t, scenario, protocol, dial))
			}
		}
		return replies
	}
	want := play(t, func(int) fixture.Redis { return fixture.DialRedis(t, reference) })
	for layout, partitions := range map[string]int32{proto.LayoutSpread: 16, proto.LayoutSingle: 1} {
		simulated.Subtest(t, layout, func(t *testing.T) {
			c := startSpreadCluster(t, onebox.Options{}).create(t, clientlib.TableSpec{
				Name: layout, Partitions: partitions, Replicas: 2, Envs: map[string]string{proto.EnvRedisLayout: layout},
			})
			for i, got := range play(t, func(server int) fixture.Redis { return c.dial(t, server) }) {
				if !slices.Equal(got, want[i]) {
					t.Errorf("%q:\ngot  %q\nwant %q", blockingScenarios[i%len(blockingScenarios)], got, want[i])
				}
			}
			c.blocksOnManyKeys(t)
			c.leavingClientsTakeNoElement(t)
		})
	}
}

// awaitQueued waits until n clients are in the queues of their keys. A cluster counts a client as
// blocked from its first attempt, so the simulated clock must advance too.
func awaitQueued(t *testing.T, conn fixture.Redis, n int) {
	t.Helper()
	awaitBlocked(t, conn, n)
	if testcluster.IsSimulated(t) {
		time.Sleep(100 * time.Millisecond)
	}
}

// playBlocking returns the replies of a scenario.
func playBlocking(t *testing.T, scenario [3]string, protocol string, dial func(server int) fixture.Redis) []string {
	split := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == ';' }) }
	producer, waiters := dial(0), []fixture.Redis{}
	defer producer.Close()
	pipeline(producer, "hello "+protocol, "del a b c")
	replies := pipeline(producer, split(scenario[0])...)
	for i, line := range split(scenario[1]) {
		waiters = append(waiters, dial(i+1))
		waiters[i].Must("hello", protocol)
		waiters[i].Send(encode(line))
		awaitQueued(t, producer, i+1)
	}
	replies = append(replies, pipeline(producer, split(scenario[2])...)...)
	for _, waiter := range waiters {
		replies = append(replies, waiter.Reply())
		waiter.Close()
	}
	awaitQueued(t, producer, 0)
	return append(replies, pipeline(producer, "type a", "type b", "type c")...)
}

func (c *spreadCluster) blocksOnManyKeys(t *testing.T) {
	const n = 10_000
	producer, waiter := c.dial(t, 0), c.dial(t, 1)
	for _, step := range [][3]string{
		{"blpop" + numbered("list#", n) + " 0", "rpush list9000 x", "list9000 x"},
		{"xread block 0 streams" + numbered("stream#", n) + strings.Repeat(" 0", n), "xadd stream9000 1 f v", "stream9000 1-0 f v"},
	} {
		waiter.Send(encode(step[0]))
		awaitQueued(t, producer, 1)
		producer.Do(step[1])
		requireFlat(t, waiter.Reply(), step[2])
	}
}

func (c *spreadCluster) leavingClientsTakeNoElement(t *testing.T) {
	producer, gone, unblocked, last := c.dial(t, 0), c.dial(t, 1), c.dial(t, 2), c.dial(t, 0)
	id := flat(unblocked.Must("client", "id"))
	for i, waiter := range []fixture.Redis{gone, unblocked, last} {
		waiter.Send(encode("blpop high middle low 0"))
		awaitQueued(t, producer, i+1)
	}
	gone.Close()
	requireFlat(t, producer.Must("client", "unblock", id), "1")
	requireFlat(t, unblocked.Reply(), "null")
	awaitQueued(t, producer, 1)
	producer.Must("rpush", "low", 1, 2)
	requireFlat(t, last.Reply(), "low 1")
	requireFlat(t, producer.Do("lrange low 0 -1"), "2")
}

// startQueueCluster is for simulated tests, whose clock advances only while everything waits.
func startQueueCluster(t *testing.T) *spreadCluster {
	testcluster.ShortLeases(t)
	return startSpreadCluster(t, onebox.Options{Replicas: 4}).create(t, clientlib.TableSpec{Name: "jobs", Partitions: 8, Replicas: 3})
}

func TestWaitersAcrossTagsAreServedInOrderAndWriteNoLog(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		const workers = 12
		c := startQueueCluster(t)
		producer, waiters := c.dial(t, 0), []fixture.Redis{}
		before := c.decrees(t)
		requireFlat(t, producer.Do("blpop high middle low 0.5"), "null")
		requireFlat(t, producer.Do("xread block 500 streams high low $ $"), "null")
		for i := range workers {
			waiters = append(waiters, c.dial(t, i))
			waiters[i].Send(encode("blpop high middle low 0"))
			awaitQueued(t, producer, i+1)
		}
		time.Sleep(time.Minute)
		if after := c.decrees(t); after != before {
			t.Errorf("the logs have grown by %d mutations", after-before)
		}

		// A turn that is not handed on would expire only after half a second.
		start := time.Now()
		transact(producer, "rpush low 8 9 10 11", "rpush middle 4 5 6 7", "rpush high 0 1 2 3")
		for i, waiter := range waiters {
			requireFlat(t, waiter.Reply(), fmt.Sprint([]string{"high", "middle", "low"}[i/4], " ", i))
		}
		if took := time.Since(start); took > 300*time.Millisecond {
			t.Errorf("serving %d waiters took %v on the simulated clock", workers, took)
		}
	})
}

// decrees returns the total length of all replicas' logs.
func (c *spreadCluster) decrees(t *testing.T) (total int64) {
	for _, server := range c.Replicas() {
		replicas, err := admin.New(c.client).ReplicaInfo(t.Context(), server)
		testenv.Must(t, err)
		for _, r := range replicas {
			total += int64(r.LastPreparedDecree)
		}
	}
	return total
}

// Each job is pushed to three queues at once. So when a worker gets it from one of them, the
// earlier queues must not have it anymore.
func TestPopsKeepTheirPriorityThroughFailoverAndLayoutChanges(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		const workers = 16
		queues := []string{"high", "middle", "low"}
		c := startQueueCluster(t)
		victim := c.Members(c.table)[proto.KeyHash([]byte("high"))%8][0]
		at := slices.Index(c.Replicas(), victim.Address)
		c.ports = slices.Delete(c.ports, at, at+1)
		var running sync.WaitGroup
		taken := make([][]string, workers)
		for i := range workers {
			conn := c.dial(t, i)
			running.Go(func() {
				pop := func() string { return flat(conn.Do("blpop high middle low stop 0")) }
				for job := pop(); job != "stop now"; job = pop() {
					taken[i] = append(taken[i], job)
					queue, text, _ := strings.Cut(job, " ")
					number, err := strconv.Atoi(text)
					if err != nil {
						t.Errorf("a worker got %q", job)
						return
					}
					for _, earlier := range queues[:slices.Index(queues, queue)] {
						if head, err := strconv.Atoi(flat(conn.Do("lindex " + earlier + " 0"))); err == nil && head <= number {
							t.Errorf("got %s while %s had %d", job, earlier, head)
						}
					}
				}
			})
		}
		producer, want := c.dial(t, 0), []string{}
		for _, change := range []func(){
			func() {},
			func() { c.Must(c.Kill(victim.Name)) },
			func() { c.Shell().Succeeds(t, "pegasus-shell set_layout jobs single --yes") },
			func() { c.Shell().Succeeds(t, "pegasus-shell set_layout jobs spread -p 4 --yes") },
			func() { c.Shell().Succeeds(t, "pegasus-shell split jobs --wait --yes") },
		} {
			changed := make(chan struct{})
			go func() {
				defer close(changed)
				change()
				time.Sleep(200 * time.Millisecond)
			}()
			for pace := time.Tick(50 * time.Millisecond); !isClosed(changed); <-pace {
				n := strconv.Itoa(len(want))
				if reply := transact(producer, "rpush low "+n, "rpush middle "+n, "rpush high "+n); reply[0] != '*' {
					t.Fatalf("the push got %q", reply)
				}
				want = append(want, "high "+n, "middle "+n, "low "+n)
			}
		}
		testenv.Eventually(t, "the queues are empty", func() bool { return flat(producer.Do("exists high middle low")) == "0" })
		producer.Do("rpush stop" + strings.Repeat(" now", workers))
		running.Wait()
		if got := slices.Sorted(slices.Values(slices.Concat(taken...))); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Errorf("the workers took %d jobs, want each of %d once", len(got), len(want))
		}
	})
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
