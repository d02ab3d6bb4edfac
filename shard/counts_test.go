package shard

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"pegasus/consensus"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/callgrind"
	"pegasus/shard/nodetest/fixture"
)

// countedLoad is a load of make perf-counts. The gate compares loads by name, so a load whose
// requests or data change needs a new name.
type countedLoad struct {
	name   string
	rounds int
	// start pauses the servers and writes the data. round returns its number of operations.
	start func(t *testing.T) (s *stepped, round func() int)
}

var countedLoads = []countedLoad{
	{"get-uncached-64", 32, uncachedGets},
	{"get-cached-1", 500, nativeLoad(proto.CodeGet, 1)},
	{"get-cached-64", 48, nativeLoad(proto.CodeGet, 64)},
	{"put-1", 256, nativeLoad(proto.CodePut, 1)},
	{"put-64", 48, nativeLoad(proto.CodePut, 64)},
	{"put-1-local-reads", 256, putsBesideLeases(1)},
	{"put-64-local-reads", 48, putsBesideLeases(64)},
	{"scan-100", 32, fullScans},
	{"redis-GET", 48, redisLoad("", "SET key:{n} "+countedValue, "GET key:{n}", "$100\r\n")},
	{"redis-HGETALL", 32, redisLoad("", "HSET key:{n} field "+countedValue, "HGETALL key:{n}", "*2\r\n")},
	{"redis-SET", 32, redisLoad("", "SET key:{n} old", "SET key:{n} "+countedValue, "+OK")},
	{"redis-HSET", 32, redisLoad("", "HSET key:{n} field old", "HSET key:{n} field "+countedValue, ":0")},
	{"redis-ZADD", 32, redisLoad(proto.LayoutSingle, "ZADD key 0.{n} member:{n}", "ZADD key 0.{random} member:{n}", ":0")},
}

const (
	countedServers, countedPartitions = 3, 6
	countedRecords                    = 1024
)

var countedValue = strings.Repeat("v", 100)

// TestCountedLoads leaves a profile of each load under callgrind. Otherwise it runs a few rounds,
// and only checks the replies.
func TestCountedLoads(t *testing.T) {
	budget := loopBudget
	t.Cleanup(func() { loopBudget = budget })
	loopBudget.MaxTime = never
	for _, load := range countedLoads {
		t.Run(load.name, func(t *testing.T) {
			rounds := 2
			if callgrind.Running() {
				rounds = load.rounds
			}
			s, round := load.start(t)
			growPools := func() {
				for range rounds {
					round()
				}
				s.applyAll()
			}
			callgrind.Profile(growPools, func() string {
				operations, logged := 0, s.logBytes()
				for range rounds {
					operations += round()
				}
				callgrind.Count(s.applyAll)
				return fmt.Sprintf("%s operations=%d log-bytes=%d", load.name, operations, s.logBytes()-logged)
			})
		})
	}
}

// nativeClient has a connection to each paused server, and sends a request to the primary.
type nativeClient struct {
	*stepped
	conns     []*steppedConn
	primaries []*steppedConn // by partition
	random    *rand.Rand
	seq       int32
}

func newNativeClient(s *stepped) *nativeClient {
	c := &nativeClient{stepped: s, random: rand.New(rand.NewPCG(1, 2))}
	for _, m := range s.nodes {
		c.conns = append(c.conns, s.dial(m.opts.Listen))
	}
	for i := range s.partitions {
		c.primaries = append(c.primaries, c.conns[s.primaryOf(proto.GPID{App: 1, Part: i})])
		c.add(proto.CodeGet, proto.GPID{App: 1, Part: i}, 0, fixture.KeyArgs("none", "")) // proves the accept
	}
	c.await(func([]byte) (proto.StorageStatus, error) { return proto.StorageOK, nil })
	s.pause()
	return c
}

func (c *nativeClient) add(code proto.Code, g proto.GPID, hash uint64, args func([]byte) []byte) {
	c.seq++
	conn := c.primaries[g.Part]
	frame, mark := proto.AppendRequest(conn.out, code, g, c.seq, noTimeout, hash)
	conn.out = proto.FinishRequest(args(frame), mark)
	conn.pending++
}

// await passes the body of each reply to check.
func (c *nativeClient) await(check func(body []byte) (proto.StorageStatus, error)) {
	c.exchange(c.conns, func(in []byte) int {
		var reply proto.Reply
		n, _, err := proto.ParseReply(in, 1<<20, &reply)
		if err != nil || n > 0 && reply.Code() != proto.ErrOK {
			c.t.Fatalf("reply %s: %v", reply.Err, err)
		}
		if n > 0 {
			if status, err := check(reply.Body); err != nil || status != proto.StorageOK {
				c.t.Fatalf("result %v: %v", status, err)
			}
		}
		return n
	})
}

// batch gets or puts n records, whose numbers come from next.
func (c *nativeClient) batch(code proto.Code, n int, next func() int) int {
	for range n {
		key := fmt.Sprintf("%032d", next()) // the keys and values of pegasus-bench
		g, hash := fixture.PartOf(1, c.partitions, key)
		if code == proto.CodeGet {
			c.add(code, g, hash, fixture.KeyArgs(key, ""))
			continue
		}
		value := make([]byte, len(countedValue))
		for i := range value {
			value[i] = byte(c.random.Uint32())
		}
		c.add(code, g, hash, fixture.PutArgs(key, "", string(value)))
	}
	c.await(func(body []byte) (proto.StorageStatus, error) {
		if code == proto.CodeGet {
			var result proto.ReadResponse
			err := result.DecodeResult(body)
			return result.Error, err
		}
		var result proto.UpdateResponse
		err := result.DecodeResult(body)
		return result.Error, err
	})
	return n
}

// all gets or puts the first records in order.
func (c *nativeClient) all(code proto.Code, records int) {
	for i := 0; i < records; {
		c.batch(code, 256, func() int { i++; return i - 1 })
	}
}

func nativeLoad(code proto.Code, inFlight int) func(*testing.T) (*stepped, func() int) {
	return func(t *testing.T) (*stepped, func() int) {
		c := newNativeClient(newStepped(t, countedServers, countedPartitions, nil, func(*Options) {}))
		c.all(proto.CodePut, countedRecords)
		if code == proto.CodeGet {
			c.all(code, countedRecords)
		}
		return c.stepped, func() int {
			return c.batch(code, inFlight, func() int { return c.random.IntN(countedRecords) })
		}
	}
}

// putsBesideLeases is the load of puts on a table with local reads, whose secondaries all follow
// the committed writes as holders of read leases.
func putsBesideLeases(inFlight int) func(*testing.T) (*stepped, func() int) {
	return func(t *testing.T) (*stepped, func() int) {
		envs := map[string]string{proto.EnvLocalReads: "true"}
		c := newNativeClient(newStepped(t, countedServers, countedPartitions, envs, func(*Options) {}))
		for _, server := range c.paused { // no tick ends a holder while its loop is paused
			for _, p := range server.partitions {
				if p.role == consensus.Secondary {
					p.local.holder = new(leaseHolder)
					p.local.holder.keys.Load(nil)
				}
			}
		}
		c.all(proto.CodePut, countedRecords)
		return c.stepped, func() int {
			return c.batch(proto.CodePut, inFlight, func() int { return c.random.IntN(countedRecords) })
		}
	}
}

// uncachedGets reads compacted files of ten times the size of the caches from the page cache.
func uncachedGets(t *testing.T) (*stepped, func() int) {
	const records, cacheBytes = 24 << 10, 24 << 10 * 130 / 10
	c := newNativeClient(newStepped(t, 1, 2, nil, func(o *Options) {
		o.Shared.BlockCacheBytes, o.Rows = cacheBytes*8/9, cacheBytes/9
	}))
	c.all(proto.CodePut, records)
	c.compact()
	return c.stepped, func() int {
		return c.batch(proto.CodeGet, 64, func() int { return c.random.IntN(records) })
	}
}

// fullScans reads a partition from its memtable, in batches of 100. An operation is one record.
func fullScans(t *testing.T) (*stepped, func() int) {
	c := newNativeClient(newStepped(t, 1, 1, nil, func(*Options) {}))
	c.all(proto.CodePut, countedRecords)
	first := proto.GetScannerRequest{
		Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, StartInclusive: true, BatchSize: 100, FullScan: proto.BoolTrue,
	}
	return c.stepped, func() (records int) {
		var result proto.ScanResponse
		code, args := proto.CodeGetScanner, first.AppendArgs
		for result.Context != proto.ScanCompleted {
			c.add(code, proto.GPID{App: 1}, 0, args)
			c.await(func(body []byte) (proto.StorageStatus, error) {
				err := result.DecodeResult(body)
				return result.Error, err
			})
			records += int(result.KVs.N)
			code, args = proto.CodeScan, func(b []byte) []byte { return proto.AppendScanArgs(b, result.Context) }
		}
		if records != countedRecords {
			t.Fatalf("a scan has %d records, want %d", records, countedRecords)
		}
		return records
	}
}

// redisLoad sends pipelines of 16 commands on four connections to one server. With an ordinary
// table that server forwards two thirds of them. In the commands {n} is a record's number.
// prepare runs once for each record; every reply to command begins with want.
func redisLoad(layout, prepare, command, want string) func(*testing.T) (*stepped, func() int) {
	const connections, depth = 4, 16
	return func(t *testing.T) (*stepped, func() int) {
		var envs map[string]string
		partitions := int32(countedPartitions)
		if layout == proto.LayoutSingle {
			envs, partitions = map[string]string{proto.EnvRedisLayout: layout}, 1
		}
		s := newStepped(t, countedServers, partitions, envs, func(*Options) {})
		address := s.primary(proto.GPID{App: 1}).opts.Redis.Listen
		probe := redistest.Dial(t, address)
		testenv.Eventually(t, "the Redis port knows the table", func() bool { return probe.Do("exists key") == ":0\r\n" })
		var conns []*steppedConn
		for range connections {
			conns = append(conns, s.dial(address))
		}
		random := rand.New(rand.NewPCG(1, 2))
		round := func(format, want string, next func() int) int {
			for i := range connections * depth {
				line := strings.ReplaceAll(format, "{n}", strconv.Itoa(next()))
				line = strings.ReplaceAll(line, "{random}", strconv.Itoa(random.IntN(1e6)))
				words, _ := resp.Split(nil, []byte(line))
				c := conns[i/depth]
				c.out, c.pending = resp.AppendCommand(c.out, words...), c.pending+1
			}
			s.exchange(conns, func(in []byte) int {
				reply, err := resp.Decode(in)
				if err != nil {
					return 0
				}
				if reply.IsError() || !bytes.HasPrefix(in, []byte(want)) {
					t.Fatalf("%s: got %.100q, want %q", format, in, want)
				}
				return resp.Size(in)
			})
			return connections * depth
		}
		// The server accepts the connections, and dials those on which it forwards.
		round("EXISTS key:{n}", ":0", func() int { return random.IntN(countedRecords) })
		s.pause()
		for _, format := range []string{prepare, command} { // the second pass fills the caches
			for i := 0; i < countedRecords; {
				round(format, "", func() int { i++; return i - 1 })
			}
		}
		return s, func() int { return round(command, want, func() int { return random.IntN(countedRecords) }) }
	}
}
