//go:build system

package serversim

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/netcore/timelimit"
	"pegasus/netcore/txnwire"
	"pegasus/shard"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/sim/simcluster"
)

// These tests send small requests with large replies, and compare the bytes that the process
// allocates with those that the server reserves. While others hold the budget, a server can reserve
// nothing, so it must refuse before it has allocated a large buffer. The total would not show that,
// because it includes the records that commands read and drop.

const (
	largeValue = 60_000
	repeats    = 200
	// unreserved is the largest buffer that needs no reservation: the first 4 MiB of an evaluation,
	// and spare capacity.
	unreserved = 8 << 20
	// copiesOfReply bounds the bytes that are allocated for each reserved one, on the way to the
	// client.
	copiesOfReply = 16
	partitions    = 4
)

var largeText = bytes.Repeat([]byte("x"), largeValue)

// memoryRig is a server with one table.
type memoryRig struct {
	*testing.T
	cluster *simcluster.Cluster
	server  *simcluster.Server
	table   int32
	buffer  []byte
}

func withMemoryRig(t *testing.T, layout string, test func(*memoryRig)) {
	o := simcluster.Options{ReplicaCount: 1, Replica: func(o *shard.Options) {
		o.Redis.Tables, o.Limits.MaxReplies, o.Limits.MaxMemory, o.Limits.MaxOutbound = []string{"temp"}, 64<<20, 256<<20, 256<<20
		o.Limits.ScannerExpiry = time.Second
		o.Limits.Time = timelimit.Default()
		o.Limits.Time.Reply, o.Limits.Time.Failover = 100*time.Millisecond, 100*time.Millisecond // each retry would allocate again
	}}
	simcluster.Test(t, o, func(t *testing.T, c *simcluster.Cluster) {
		spec := clientlib.TableSpec{Name: "temp", Partitions: partitions, Replicas: 1}
		if layout != none {
			spec.Envs = map[string]string{"redis.layout": layout}
		}
		id, err := c.Client.CreateTable(t.Context(), spec)
		testenv.Must(t, err)
		testenv.Must(t, c.Client.WaitHealthy(t.Context(), "temp", 1))
		a := &memoryRig{T: t, cluster: c, server: c.Replicas[0], table: id, buffer: make([]byte, 64<<10)}
		test(a)
		a.awaitRest(0)
	})
}

// exhaust takes the memory of replies and evaluations until the returned function is called.
func (a *memoryRig) exhaust() (release func()) {
	b := a.server.Node.Memory()
	others, half := []membudget.Conn{{Shard: 98}, {Shard: 99}}, int(b.Stats().Limit/2)
	for _, c := range others {
		b.Hold(c, half)
	}
	scripts, overdraft := b.Account(membudget.Scripts, nil), b.Claim(membudget.Scripts, nil)
	scripts.Force(int(b.Usage(membudget.Scripts).Limit))
	if !overdraft.Resize(int(b.Limit())) {
		a.Fatal("an evaluation has not released its memory")
	}
	return func() {
		for _, c := range others {
			b.Return(c, half)
		}
		scripts.Clear()
		overdraft.Clear()
	}
}

// awaitRest waits until the server has no request, and holds only so many kinds of memory.
func (a *memoryRig) awaitRest(kinds int) {
	testenv.Must(a, simcluster.Await(time.Minute, func(ctx context.Context) error {
		left, waiting := a.server.Node.Leftovers(ctx), a.server.Node.Memory().Stats().Waiting
		if len(left) > kinds || waiting > 0 {
			return fmt.Errorf("%d waiting reads, and %q", waiting, left)
		}
		return nil
	}))
}

// largeBuffers returns the bytes that each call stack has so far allocated in buffers above
// unreserved. The memory profile samples every 512 KiB on average, so it misses one in ten million
// of those.
func largeBuffers() map[[32]uintptr]int64 {
	runtime.GC() // publishes the profile
	var records []runtime.MemProfileRecord
	n, complete := runtime.MemProfile(nil, true)
	for !complete {
		records = make([]runtime.MemProfileRecord, n+100)
		n, complete = runtime.MemProfile(records, true)
	}
	found := map[[32]uintptr]int64{}
	for _, r := range records[:n] {
		if r.AllocBytes > unreserved*r.AllocObjects {
			found[r.Stack0] += r.AllocBytes
		}
	}
	return found
}

// expectNoLargeBuffer fails for each place at which requests allocate one.
func (a *memoryRig) expectNoLargeBuffer(requests func()) {
	before := largeBuffers()
	requests()
	for stack, bytes := range largeBuffers() {
		callers := ""
		for _, pc := range stack[:12] {
			callers += " " + path.Base(runtime.FuncForPC(pc-1).Name())
		}
		if bytes > before[stack] && !strings.Contains(callers, " mem.save") { // a checkpoint of the simulated store
			a.Errorf("%d MiB were allocated without a reservation in%s", (bytes-before[stack])>>20, callers)
		}
	}
}

// checkSuccess runs an exchange with a free budget. The exchange returns the size of its reply.
func (a *memoryRig) checkSuccess(name string, exchange func() int) {
	var before, after runtime.MemStats
	b := a.server.Node.Memory()
	b.Peak()
	runtime.ReadMemStats(&before)
	received := int64(exchange())
	runtime.ReadMemStats(&after)
	reserved, allocated := b.Peak(), int64(after.TotalAlloc-before.TotalAlloc)
	if received < unreserved || reserved < received*9/10 || allocated > copiesOfReply*reserved {
		a.Errorf("%.100s: a reply of %d bytes, %d reserved, %d allocated", name, received, reserved, allocated)
	}
}

func (a *memoryRig) dial(address string) *simcluster.RedisConn {
	conn, err := a.cluster.DialRedis(address)
	testenv.Must(a, err)
	testenv.Must(a, conn.SetDeadline(time.Now().Add(time.Minute)))
	return conn
}

// send sends Redis commands on a new connection, and returns the size of the replies.
func (a *memoryRig) send(commands []byte) (received int) {
	conn := a.dial(a.server.RedisAddress())
	defer conn.Close()
	written := make(chan struct{})
	go func() {
		defer close(written)
		_, _ = conn.Write(commands) // QUIT among them closes the connection
		_ = conn.Send([]string{"quit"})
	}()
	defer func() { <-written }()
	for {
		// A command that blocks leaves the connection silent.
		testenv.Must(a, conn.SetReadDeadline(time.Now().Add(300*time.Millisecond)))
		n, err := conn.Read(a.buffer)
		received += n
		if err != nil {
			_ = conn.Close()
			return received
		}
	}
}

// do runs commands until one fails, and returns the last reply.
func (a *memoryRig) do(lines ...string) (reply resp.Reply, err error) {
	conn := a.dial(a.server.RedisAddress())
	defer conn.Close()
	for _, line := range lines {
		_, _ = conn.Write(encodeLines(line)) // Receive reports a closed connection
		reply, err = conn.Receive()
		if err != nil || reply.IsError() {
			return reply, fmt.Errorf("%s: %q, %v", line, reply.Text, err)
		}
	}
	return reply, nil
}

func splitLine(line string) [][]byte {
	words, _ := resp.Split(nil, []byte(line))
	return words
}

func encodeLines(lines ...string) (commands []byte) {
	for _, line := range lines {
		words := splitLine(line)
		for i, word := range words {
			if string(word) == "LARGE" {
				words[i] = largeText
			}
		}
		commands = resp.AppendCommand(commands, words...)
	}
	return commands
}

// largeData adds a large value or element to each key of redistest.SampleData.
const largeData = `set @s LARGE; hset @h f LARGE; sadd @e LARGE; srem @e m; lpush @l LARGE; rpush @l LARGE; zadd @z 0 LARGE
	geoadd @g 10 20 LARGE; xadd @x 2-2 f LARGE; xreadgroup group g LARGE streams @x >; xgroup create @x LARGE 0`

// optionForms amplify by options that the samples lack. N is the number of repeats, brackets are
// repeated, and MANY are names of commands.
const optionForms = `srandmember @e -N; hrandfield @h -N withvalues; zrandmember @z -N withscores; sort_ro @z alpha [get @s]
	sort @z alpha [get @h->f] store @d; xread streams [@x] [0]; dump @s; getrange @s 0 -1; set @s v nx get; xinfo stream @x full
	xpending @x g - + 10; geopos @g [a]; command; command docs; command list; command info [MANY]
	command docs [set]; client list; client info; info everything; slowlog get -1; config get *; cluster shards; cluster slots; function dump
	eval_ro "local t={} for i=1,N do t[i]=redis.call('get',KEYS[1]) end return t" 1 @s
	eval_ro "local v,t=redis.call('get',KEYS[1]),{} for i=1,N do t[i]=v end return t" 1 @s
	eval_ro "return redis.call('get',KEYS[1])" 1 @s; eval_ro "return ('x'):rep(6e4)" 1 @s`

// expand writes out N and the brackets of an option form.
func expand(form string) string {
	form = strings.NewReplacer("MANY", strings.Repeat("set ", 200), "-N", "-"+strconv.Itoa(repeats), ",N", ","+strconv.Itoa(repeats)).Replace(form)
	for !strings.HasPrefix(form, "eval") && strings.Contains(form, "[") {
		before, rest, _ := strings.Cut(form, "[")
		group, after, _ := strings.Cut(rest, "]")
		form = before + strings.Repeat(group+" ", repeats) + after
	}
	return form
}

// withRepeatedArguments returns a command for each of its arguments and each pair of them, which it
// repeats. A count before them is raised to match.
func withRepeatedArguments(words [][]byte, times int) (commands [][]byte) {
	for at := 1; at < len(words); at++ {
		for end := at + 1; end <= min(at+2, len(words)); end++ {
			form := slices.Concat(words[:at], slices.Repeat(words[at:end], times), words[end:])
			if string(form[at-1]) == "1" {
				form[at-1] = []byte(strconv.Itoa(times))
			}
			commands = append(commands, resp.AppendCommand(nil, form...))
		}
	}
	return commands
}

// amplify checks all forms of a command. In the spread layout, each also uses a second hash tag.
func (a *memoryRig) amplify(words [][]byte, layout string, repeatsArguments bool) {
	cmd, times := redis.FindPublic(words[0]), repeats
	if cmd.Route == redis.ToConnection { // its replies have no large value
		times *= 20
	}
	begin, end := encodeLines("multi"), encodeLines("exec")
	script := splitLine(`eval "return redis.pcall(unpack(ARGV))" 1 {t}s`)
	if layout == proto.LayoutSpread {
		begin = encodeLines("multi", "exists {other}s")
		script = splitLine(`eval "return redis.pcall(unpack(ARGV))" 2 {t}s {other}s`)
	}
	send := func(commands ...[]byte) {
		release := a.exhaust()
		a.send(slices.Concat(commands...))
		a.awaitRest(1) // a request that is left would get memory
		release()
		if cmd.Write {
			a.fill()
		}
	}
	one := resp.AppendCommand(nil, words...)
	send(one)
	send(resp.AppendCommand(nil, slices.Concat(script, words)...))
	if len(words) < repeats && !bytes.Contains(one, []byte(strconv.Itoa(repeats))) {
		one = bytes.Repeat(one, times)
	}
	send(begin, one, end)
	if repeatsArguments {
		for _, form := range withRepeatedArguments(words, times) {
			send(form)
		}
	}
}

// fill creates the data of the samples. It starts again while the log is full.
func (a *memoryRig) fill() {
	lines := redistest.CommandList("del @s @d @h @e @l @z @p @g @x;"+redistest.SampleData+";"+largeData, "t")
	testenv.Must(a, simcluster.Await(time.Minute, func(context.Context) error {
		_, err := a.do(lines...)
		return err
	}))
}

func TestRedisCommandsReserveWhatTheyAllocate(t *testing.T) {
	for _, layout := range []string{none, proto.LayoutSpread} {
		withMemoryRig(t, layout, func(a *memoryRig) {
			a.fill()
			a.expectNoLargeBuffer(func() {
				for _, line := range redistest.CommandList(optionForms, "t") {
					a.amplify(splitLine(expand(line)), layout, false)
				}
				for _, cmd := range redis.Commands() {
					if cmd.Group != "" { // Sample fails for a command that has none
						a.amplify(splitLine(strings.ReplaceAll(redistest.Sample(a, cmd.Name, "t"), "DB", "0")), layout, layout == none)
					}
				}
			})
		})
	}
}

func TestLargeRedisRepliesArriveWithinTheirReservation(t *testing.T) {
	withMemoryRig(t, proto.LayoutSpread, func(a *memoryRig) {
		a.fill()
		for _, line := range redistest.CommandList("hmget @h [f]; srandmember @e -N; mget {other}s [@s]", "t") {
			commands := encodeLines(expand(line))
			a.checkSuccess(line, func() int { return a.send(commands) })
		}
		commands := encodeLines(slices.Concat([]string{"multi"}, slices.Repeat([]string{"command"}, repeats), []string{"exec"})...)
		a.checkSuccess("COMMAND in MULTI", func() int { return a.send(commands) })
	})
}

func TestExecReportsItsWritesWithoutMemoryForALocalReply(t *testing.T) {
	withMemoryRig(t, none, func(a *memoryRig) {
		release := a.exhaust()
		reply, err := a.do("multi", "incr n", "command", "command", "command", "echo short", "client setname ann", "incr n", "exec")
		release()
		testenv.Must(a, err)
		var got []string
		for _, item := range reply.Items {
			word, _, _ := strings.Cut(string(item.Text), " ")
			got = append(got, word)
		}
		// The first 64 KiB need no reservation, and a list has no text.
		if !slices.Equal(got, []string{"1", "", "OOM", "OOM", "short", "OK", "2"}) {
			a.Errorf("EXEC replies %q", got)
		}
	})
}

// nativeRequest is sent to the partition of hashKey.
type nativeRequest struct {
	code proto.Code
	args func([]byte) []byte
	// amplifies says that its reply repeats the large value, and does not stop at a few megabytes.
	amplifies bool
}

const hashKey = "k"

func rawKey(hashKey string, sortKey int) []byte {
	return engine.AppendKey(nil, []byte(hashKey), []byte(strconv.Itoa(sortKey)))
}

// call returns the error and the size of the reply.
func (a *memoryRig) call(code proto.Code, args func([]byte) []byte) (proto.ErrCode, int) {
	conn, hash := a.dial(a.server.Address()), proto.KeyHash([]byte(hashKey))
	defer conn.Close()
	request, mark := proto.AppendRequest(nil, code, proto.GPID{App: a.table, Part: int32(hash % partitions)}, 1, 10_000, hash)
	_, err := conn.Write(proto.FinishRequest(args(request), mark))
	testenv.Must(a, err)
	frame := make([]byte, 4)
	_, err = io.ReadFull(conn, frame)
	testenv.Must(a, err)
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame)-4)...)
	_, err = io.ReadFull(conn, frame[4:])
	testenv.Must(a, err)
	var reply proto.Reply
	_, _, err = proto.ParseReply(frame, len(frame), &reply)
	testenv.Must(a, err)
	return reply.Code(), len(frame)
}

// elsewhere returns a hash key of another partition.
func elsewhere() (other string) {
	for i := 0; other == "" || proto.KeyHash([]byte(other))%partitions == proto.KeyHash([]byte(hashKey))%partitions; i++ {
		other = strconv.Itoa(i)
	}
	return other
}

// nativeRecords is the number of large records under hashKey, within the limit of a transaction.
const nativeRecords = repeats

// transactionOf returns a transaction with some operations, and a get for each sort key.
func transactionOf(sortKey func(i int) int, more ...txnwire.Op) func([]byte) []byte {
	var r txnwire.Request
	for i := range nativeRecords {
		r.Then = r.Then.Append(&txnwire.Op{Kind: txnwire.Get, Key: rawKey(hashKey, sortKey(i))})
	}
	for _, op := range more {
		r.Then = r.Then.Append(&op)
	}
	return r.AppendArgs
}

func nativeRequests() (all []nativeRequest) {
	hash, first := []byte(hashKey), rawKey(hashKey, 0)
	var sortKeys, fullKeys proto.List
	for range nativeRecords {
		sortKeys.AddBlob([]byte("0"))
		fullKeys.AddFullKey(proto.FullKey{HashKey: hash, SortKey: []byte("0")})
	}
	scan := proto.GetScannerRequest{Start: first, StartInclusive: true, Stop: engine.AppendNextHashKey(nil, hash), BatchSize: repeats}
	commands := proto.RedisRequest{HashKey: hash, Commands: encodeLines(expand("hmget k [0]"))}
	all = []nativeRequest{
		{proto.CodeMultiGet, (&proto.MultiGetRequest{HashKey: hash, SortKeys: sortKeys}).AppendArgs, false},
		{proto.CodeMultiGet, (&proto.MultiGetRequest{HashKey: hash, StartInclusive: true}).AppendArgs, false},
		{proto.CodeBatchGet, (&proto.BatchGetRequest{Keys: fullKeys}).AppendArgs, true},
		{proto.CodeGetScanner, scan.AppendArgs, false},
		{proto.CodeRedisRead, commands.AppendArgs, true},
		{proto.CodeRedisWrite, commands.AppendArgs, true},
	}
	for _, sortKey := range []func(int) int{func(int) int { return 0 }, func(i int) int { return i }} {
		for _, key := range [][]byte{rawKey(hashKey, -1), rawKey(elsewhere(), -1)} {
			all = append(all,
				nativeRequest{proto.CodeTransactionRead, transactionOf(sortKey, txnwire.Op{Kind: txnwire.Get, Key: key}), true},
				nativeRequest{proto.CodeTransaction, transactionOf(sortKey, txnwire.Op{Kind: txnwire.Incr, Key: key, Increment: 1}), true})
		}
	}
	return all
}

// boundedReplies are the requests of clients whose reply has at most one record, or a batch whose
// size the server chooses.
var boundedReplies = []proto.Code{
	proto.CodePut, proto.CodeMultiPut, proto.CodeRemove, proto.CodeMultiRemove, proto.CodeIncr, proto.CodeCheckAndSet,
	proto.CodeCheckAndMutate, proto.CodeDuplicate, proto.CodeBulkLoad, proto.CodeGet, proto.CodeTTL, proto.CodeSortkeyCount,
	proto.CodeScan, proto.CodeClearScanner, proto.CodeChanges, proto.CodeRedisWait,
}

func TestNativeRequestsReserveWhatTheyAllocate(t *testing.T) {
	requests := nativeRequests()
	for code := range proto.Code(math.MaxUint8) {
		forData := code.Need() == proto.OnTable(proto.RightRead) || code.Need() == proto.OnTable(proto.RightWrite)
		listed := slices.Contains(boundedReplies, code) || slices.ContainsFunc(requests, func(r nativeRequest) bool { return r.code == code })
		if forData && !listed {
			t.Errorf("nativeRequests lacks %v", code)
		}
	}
	withMemoryRig(t, none, func(a *memoryRig) {
		for i := range nativeRecords {
			code, _ := a.call(proto.CodePut, (&proto.PutRequest{Key: rawKey(hashKey, i), Value: largeText}).AppendArgs)
			if code != proto.ErrOK {
				a.Fatal(code)
			}
		}
		for i, r := range requests {
			name := fmt.Sprintf("%v (%d)", r.code, i)
			release := a.exhaust()
			a.expectNoLargeBuffer(func() {
				code, size := a.call(r.code, r.args)
				if size > 1<<20 || r.amplifies && code == proto.ErrOK && size > 1000 {
					a.Errorf("%s: %v with %d bytes, without memory", name, code, size)
				}
			})
			release()
			if r.amplifies {
				a.checkSuccess(name, func() int {
					_, size := a.call(r.code, r.args)
					return size
				})
			}
		}
		// Of the transactions that increment each counter, only the two with memory have had an
		// effect.
		table, err := a.cluster.Client.OpenTable(a.Context(), "temp")
		testenv.Must(a, err)
		for _, key := range []string{hashKey, elsewhere()} {
			value, err := table.Get(a.Context(), []byte(key), []byte("-1"))
			if string(value) != "2" {
				a.Errorf("the counter of %q is %q, %v", key, value, err)
			}
		}
	})
}
