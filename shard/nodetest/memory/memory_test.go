package memory

import (
	"bytes"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

const (
	testReplies = 4 << 20
	testKind    = 8 << 20 // the limit of each other kind
)

// budgeted is a server with a small budget and a Redis port for the table "t".
type budgeted struct {
	*nodetest.Cluster
	memory *membudget.Budget
	client *redistest.Conn
}

func newBudgeted(t *testing.T) *budgeted {
	proxy := fixture.NewMetaProxy(t)
	c := nodetest.NewCluster(t, 2, nodetest.WithMetaProxy(proxy), nodetest.WithRedisPort(t), func(o *shard.Options) {
		o.Redis.Tables = []string{"t"}
		o.Limits.MaxReplies, o.Limits.MaxMemory = testReplies, testReplies+2*testKind
	})
	proxy.SetMeta(c.Meta)
	c.Table(1, 4, nil)
	b := &budgeted{Cluster: c, memory: c.Node.Memory(), client: redistest.Dial(t, c.Opts.Redis.Listen)}
	testenv.Eventually(t, "the Redis port knows the table", func() bool { return b.client.Do("set small v") == "+OK\r\n" })
	return b
}

func (b *budgeted) expect(line, want string) {
	b.T.Helper()
	if got := b.client.Do(line); !strings.HasPrefix(got, want) {
		b.T.Fatalf("%.60s: got %.100q, want %.100q", line, got, want)
	}
}

// flood sends bytes on a connection that reads nothing. The returned function closes it.
func (b *budgeted) flood(address string, input []byte) (stop func()) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		b.T.Fatal(err)
	}
	_ = conn.(*net.TCPConn).SetReadBuffer(4 << 10)
	var writer sync.WaitGroup
	writer.Go(func() { _, _ = conn.Write(input) }) // it may block until the connection is closed
	stop = func() {
		conn.Close()
		writer.Wait()
	}
	b.T.Cleanup(stop)
	return stop
}

func (b *budgeted) awaitReleased(kind membudget.Kind, upTo int64) {
	b.T.Helper()
	testenv.Eventually(b.T, kind.String()+" are released", func() bool { return b.memory.Usage(kind).Held <= upTo })
}

// expectRepliesWithinBudget checks the most memory that replies have held since the server started.
func (b *budgeted) expectRepliesWithinBudget(phase string) {
	b.T.Helper()
	if highest := b.memory.Stats().Highest; highest > testReplies+testReplies/4 {
		b.T.Fatalf("%s: replies held %d bytes of %d", phase, highest, testReplies)
	}
}

func redisCommands(lines ...string) (input []byte) {
	for _, line := range lines {
		input = resp.AppendCommand(input, bytes.Fields([]byte(line))...)
	}
	return input
}

// storeLarge stores the strings k0 to k3 and the list l, and returns the value of the strings.
func (b *budgeted) storeLarge(size int) (value string) {
	value = strings.Repeat("x", size)
	for i := range 4 {
		b.expect(fmt.Sprintf("set k%d %s", i, value), "+OK")
		b.expect("rpush l "+value, ":")
	}
	return value
}

func TestSlowRedisReadersStayWithinTheReplyBudget(t *testing.T) {
	t.Parallel()
	b := newBudgeted(t)
	b.storeLarge(60_000)
	b.expect("set large "+strings.Repeat("y", 70_000), "+OK")
	for name, lines := range map[string][]string{
		"large GET":      {"get large"},
		"uncounted GET":  {"get k0", "get k1", "get k2", "get k3"},
		"MGET":           {"mget" + strings.Repeat(" k0 k1 k2 k3", 10)},
		"LRANGE":         {"lrange l 0 -1"},
		"SORT":           {"sort_ro l alpha"},
		"EXEC":           {"multi", "get k0", "get k0", "exec"},
		"write replies":  {"set k1 x nx get"},
		"script replies": {"eval return(redis.call('get',KEYS[1])) 1 k2"},
	} {
		input := bytes.Repeat(redisCommands(lines...), 300)
		var stops []func()
		for range 12 {
			stops = append(stops, b.flood(b.Opts.Redis.Listen, input))
		}
		testenv.Eventually(t, name+" fills the budget", func() bool { return b.memory.Stats().Held > testReplies/3 })
		for range 20 {
			b.expect("get small", "$1\r\nv")
			b.expect("getrange k0 0 9999", "$10000\r\n")
		}
		b.expectRepliesWithinBudget(name)
		for _, stop := range stops {
			stop()
		}
		b.awaitReleased(membudget.Replies, 0)
	}
	b.Quiet()
}

// The replies are much larger than the small ones before them suggest, and than the budget.
func TestReadingRedisClientGetsAllLargeReplies(t *testing.T) {
	t.Parallel()
	const rounds = 25
	b := newBudgeted(t)
	value := b.storeLarge(100_000)
	bulk := fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
	warmUp := func() {
		b.client.Send(bytes.Repeat(redisCommands("get small"), 300))
		for range 300 {
			b.client.Reply()
		}
	}
	warmUp()
	b.client.Send(bytes.Repeat(redisCommands("get k0", "get k1", "get k2", "get k3"), rounds))
	for i := range 4 * rounds {
		if got := b.client.Reply(); got != bulk {
			t.Fatalf("reply %d is %.100q", i, got)
		}
	}
	b.expectRepliesWithinBudget("GET")
	warmUp()
	b.expect("mget"+strings.Repeat(" k0 k1 none k2 k3", rounds),
		fmt.Sprintf("*%d\r\n", 5*rounds)+strings.Repeat(bulk+bulk+"$-1\r\n"+bulk+bulk, rounds))
	b.expectRepliesWithinBudget("MGET")
	// A single reply may exceed the budget.
	b.expect(`eval_ro "return string.rep('z',5e6)" 1 k0`, "$5000000\r\n")
	b.expect(`eval "return string.rep('z',5e6)" 1 k0`, "$5000000\r\n")
	b.awaitReleased(membudget.Replies, 0)
}

func TestWriteWithoutRoomForItsReplyHasNoEffect(t *testing.T) {
	t.Parallel()
	b := newBudgeted(t)
	b.storeLarge(100_000)
	other := membudget.Conn{Shard: 99}
	b.memory.Hold(other, testReplies*3/4)
	b.memory.Hold(membudget.Conn{Shard: 98}, testReplies/4)
	g, h := fixture.PartOf(1, 4, "l")
	if r := b.Dial().Call(proto.CodeRedisWrite, g, h, fixture.RedisArgs("l", "lpop", "l")); r.Code() != proto.ErrCapacityExceeded {
		t.Fatalf("LPOP without reply memory: %v", r.Code())
	}
	b.expect("llen l", ":4")
	b.memory.Return(other, testReplies*3/4)
	b.expect("lpop l", "$100000")
	b.expect("llen l", ":3")
}

func TestHalfReceivedRequestsStayWithinTheBudget(t *testing.T) {
	t.Parallel()
	const size = 2 << 20
	b := newBudgeted(t)
	command := redisCommands("echo " + strings.Repeat("x", size))
	frame, mark := proto.AppendRequest(nil, proto.CodePut, proto.GPID{App: 1}, 1, 1000, 0)
	frame = proto.FinishRequest(append(frame, command...), mark)
	var stops []func()
	for range 10 {
		stops = append(stops, b.flood(b.Opts.Redis.Listen, command[:size]), b.flood(b.Opts.Listen, frame[:size]))
	}
	testenv.Eventually(t, "connections wait for memory", func() bool { return b.memory.Usage(membudget.Input).Refused >= 10 })
	for range 20 {
		b.expect("set medium "+strings.Repeat("m", 30_000), "+OK")
		if u := b.memory.Usage(membudget.Input); u.Held > testKind+2*size { // one request may overdraw
			t.Fatalf("input holds %+v", u)
		}
	}
	for _, stop := range stops {
		stop()
	}
	b.awaitReleased(membudget.Input, 0)
}

// The size of these commands is known only at their end, and together they exceed the budget.
func TestLargeCommandsDoNotWaitForEachOtherForEver(t *testing.T) {
	t.Parallel()
	b := newBudgeted(t)
	command := redisCommands("echo" + strings.Repeat(" "+strings.Repeat("x", 1000), 5000))
	var clients sync.WaitGroup
	for range 6 {
		c := redistest.Dial(t, b.Opts.Redis.Listen)
		clients.Go(func() {
			c.Send(command)
			if !strings.HasPrefix(c.Reply(), "-ERR wrong number of arguments") {
				t.Error("the command was not parsed")
			}
		})
	}
	clients.Wait()
	b.awaitReleased(membudget.Input, 0)
}

func TestTransactionsStayWithinTheBudget(t *testing.T) {
	t.Parallel()
	b := newBudgeted(t)
	value := strings.Repeat("x", 900_000)
	var open []*redistest.Conn
	for refused := false; !refused; {
		c := redistest.Dial(t, b.Opts.Redis.Listen)
		open = append(open, c)
		c.Do("multi")
		for _, line := range []string{"set k ", "echo ", "set k ", "echo "} {
			refused = c.Do(line+value) == "-"+redis.NoMemory+"\r\n" || refused
		}
		if u := b.memory.Usage(membudget.Transactions); u.Held > testKind+4<<20 { // one may overdraw
			t.Fatalf("transactions hold %+v", u)
		}
	}
	if got := open[len(open)-1].Do("exec"); !strings.HasPrefix(got, "-EXECABORT") {
		t.Errorf("EXEC after a refusal: %.100q", got)
	}
	b.expect("watch"+strings.Repeat(" k", 20_000), "-OOM")
	// A parallel test that deleted an equally named key would abort the transaction.
	for _, step := range [][2]string{{"watch {k}budget", "+OK"}, {"multi", "+OK"}, {"set k v", "+QUEUED"}, {"exec", "*1\r\n+OK"}} {
		b.expect(step[0], step[1])
	}
	for _, c := range open {
		c.Close()
	}
	b.awaitReleased(membudget.Transactions, 0)
}

func TestScriptsShareOneBudget(t *testing.T) {
	t.Parallel()
	const (
		large   = `eval "redis.call('incr',KEYS[1]) local t,x={},string.rep('x',1e5) for i=1,120 do t[i]=x..i end return #t" 1 n`
		garbage = `eval "local x=string.rep('x',1e5) for i=1,120 do local s=x..i end return 1" 1 n`
	)
	b := newBudgeted(t)
	b.expect(large, ":120") // alone, it may exceed the budget
	running := b.memory.Claim(membudget.Scripts, nil)
	if !running.Resize(2 * testKind) {
		t.Fatal("the script has not released its memory")
	}
	b.expect(large, "-"+redis.NoMemory)
	b.expect(garbage, ":1")
	running.Clear()
	b.expect("get n", "$1\r\n1")
	b.awaitReleased(membudget.Scripts, 2*int64(b.memory.ScriptCacheLimit()))
}

func TestReadingClientsTakeTurnsForVeryLargeReplies(t *testing.T) {
	t.Parallel()
	b := newBudgeted(t)
	value := b.storeLarge(testReplies / 14)
	want := "*4\r\n" + strings.Repeat(fmt.Sprintf("$%d\r\n%s\r\n", len(value), value), 4)
	var clients sync.WaitGroup
	for range 4 {
		c := redistest.Dial(t, b.Opts.Redis.Listen)
		clients.Go(func() {
			c.Send(bytes.Repeat(redisCommands("lrange l 0 -1"), 3))
			for range 3 {
				if got := c.Reply(); got != want {
					t.Errorf("got %.100q", got)
				}
			}
		})
	}
	clients.Wait()
	b.awaitReleased(membudget.Replies, 0)
}

func TestBlockedClientWithUnreadInputLeavesNoWaiter(t *testing.T) {
	t.Parallel()
	b := newBudgeted(t)
	// Without input memory, the socket is suspended after the first read.
	others, overdraft := b.memory.Account(membudget.Input, nil), b.memory.Claim(membudget.Input, nil)
	others.Force(testKind)
	overdraft.Resize(testKind)
	stop := b.flood(b.Opts.Redis.Listen, redisCommands("blpop q 0", "echo "+strings.Repeat("x", 20_000)))
	testenv.Eventually(t, "the connection waits for memory", func() bool {
		// The refusal is counted before the input, whose release below shows the close.
		usage := b.memory.Usage(membudget.Input)
		return usage.Refused > 0 && usage.Held > 2*testKind
	})
	stop()
	b.awaitReleased(membudget.Input, 2*testKind)
	b.expect("rpush q job", ":1")
	b.expect("lpop q", "$3\r\njob")
}
