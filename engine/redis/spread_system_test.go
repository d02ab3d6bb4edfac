//go:build system

package redis

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// TestSpreadLayoutLikeRedis repeats the comparisons with Redis on a real cluster, in a table with
// the spread layout and 16 partitions, and with keys that have no hash tag.
func TestSpreadLayoutLikeRedis(t *testing.T) {
	testenv.Program(t, "redis-server")
	c := startSpreadCluster(t)
	// Each change of a library waits for the other servers, so this runs beside the others.
	var background sync.WaitGroup
	defer background.Wait()
	apart := *c
	apart.prefix, apart.tables = "functions", map[string]string{}
	background.Go(func() {
		t.Run("functions", func(t *testing.T) {
			compareFunctions(t, func() func(bool, ...string) string { return apart.open(t).withoutLibraries() })
		})
	})
	for _, comparison := range []struct {
		name string
		run  func(*testing.T, targetMaker)
	}{
		{"all types", compareAllTypes}, {"bitfields", compareBitfields}, {"sort", compareSort}, {"hyperloglog", compareHyperLogLog},
		{"field options", compareFieldOptions}, {"msetex", compareMSetEx}, {"delifeq", compareDelIfEq}, {"lcs", compareLCS},
		{"streams", compareStreams}, {"stream deletions", compareStreamDeletions}, {"large keys", compareLargeKeys},
		{"strings in chunks", compareChunks}, {"watch", compareWatch}, {"scripts", compareScripts},
		{"notifications", compareBasicNotifications}, {"notifications of Redis 8", compareRedis8Notifications},
		{"notifications of streams", compareStreamNotifications},
	} {
		t.Run(comparison.name, func(t *testing.T) { comparison.run(t, func(t *testing.T) target { return c.open(t) }) })
	}
	t.Run("sort with tagged patterns", func(t *testing.T) {
		compareSort(t, func(t *testing.T) target {
			s := c.open(t)
			s.tag = benchTag
			return s
		})
	})
	t.Run("pipelines", c.comparePipelines)
	t.Run("every command", c.compareEveryCommand)
}

const (
	// benchTag is the hash tag of the keys in the comparisons. A spreadTable replaces it with
	// noTag, which has the same length, so that encoded commands and replies stay valid.
	benchTag = "{t}"
	noTag    = "<t>"
)

// spreadCluster has a table for each setting of the notifications, so that no test has to wait
// until all partitions know of a change.
type spreadCluster struct {
	*testcluster.Cluster
	client *clientlib.Client
	ports  []string
	prefix string // of the names of tables
	tables map[string]string
}

func startSpreadCluster(t *testing.T) *spreadCluster {
	c := &spreadCluster{prefix: "spread", tables: map[string]string{}, Cluster: testcluster.Start(t, onebox.Options{
		Metas: 1, Shards: 2, Sync: "os", Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}},
	})}
	var err error
	c.client = c.Connect()
	c.ports, err = c.Redis()
	c.Must(err)
	return c
}

// dial connects to a server and selects the table that notifies of some event classes.
func (c *spreadCluster) dial(t *testing.T, server int, events string) *redistest.Conn {
	name := c.tables[events]
	if name == "" {
		name = fmt.Sprint(c.prefix, len(c.tables))
		envs := map[string]string{proto.EnvRedisLayout: proto.LayoutSpread}
		if events != "" {
			envs[EnvNotifications] = events
		}
		_, err := c.client.CreateTable(testcluster.Context(t), clientlib.TableSpec{Name: name, Partitions: 16, Replicas: 1, Envs: envs})
		testenv.Must(t, err)
		testenv.Must(t, c.client.WaitHealthy(testcluster.Context(t), name, 1))
		c.tables[events] = name
	}
	conn := redistest.Dial(t, c.ports[server%len(c.ports)])
	testenv.Eventually(t, "the server knows the table", func() bool {
		return conn.Do("select "+name) == "+OK\r\n" && conn.Do("mget a b c")[0] == '*'
	})
	return conn
}

// spreadTable is a target behind a Redis port. It sends most commands in a transaction that begins
// with another key, so that those with a single key are also evaluated away from their partition.
type spreadTable struct {
	t       *testing.T
	cluster *spreadCluster
	conn    *redistest.Conn
	tag     string // stands for benchTag
	v3      bool
	random  *rand.Rand

	watchers   map[string]*redistest.Conn
	subscriber *redistest.Conn
}

func (c *spreadCluster) open(t *testing.T) *spreadTable {
	s := &spreadTable{t: t, cluster: c, conn: c.dial(t, 0, ""), tag: noTag, random: testenv.Rand(t), watchers: map[string]*redistest.Conn{}}
	s.must(s.conn, "flushdb")
	return s
}

func (s *spreadTable) must(conn *redistest.Conn, line string) {
	s.t.Helper()
	if reply := conn.Do(strings.ReplaceAll(line, benchTag, s.tag)); reply[0] == '-' {
		s.t.Fatalf("%s: %q", line, reply)
	}
}

// otherKey returns a key that does not exist, in any partition.
func (s *spreadTable) otherKey() string { return fmt.Sprint("other", s.random.IntN(64)) }

func (s *spreadTable) run(req *proto.RedisRequest) string {
	if req.V3 != s.v3 {
		s.v3 = req.V3
		s.must(s.conn, map[bool]string{false: "hello 2", true: "hello 3"}[s.v3])
	}
	commands, reply := bytes.ReplaceAll(req.Commands, []byte(benchTag), []byte(s.tag)), ""
	switch {
	case req.Together:
		reply = transact(s.conn, commands)
	case s.random.IntN(4) == 0:
		s.conn.Send(commands)
		reply = s.conn.Reply()
	default:
		reply = transact(s.conn, append(request(s.t, false, "exists "+s.otherKey()).Commands, commands...))
		reply = strings.TrimPrefix(reply, "*2\r\n:0\r\n")
	}
	return strings.ReplaceAll(reply, s.tag, benchTag)
}

// transact returns the reply to EXEC, or the error for a command that was not queued.
func transact(conn *redistest.Conn, commands []byte) (reply string) {
	conn.Send(slices.Concat([]byte("multi\r\n"), commands, []byte("exec\r\n")))
	conn.Reply()
	refusal := ""
	for rest := commands; len(rest) > 0; rest = rest[resp.Size(rest):] {
		if reply = conn.Reply(); reply[0] == '-' {
			refusal = reply
		}
	}
	if reply = conn.Reply(); strings.HasPrefix(reply, "-EXECABORT") {
		return refusal
	}
	return reply
}

func (s *spreadTable) rounds(n int) int     { return min(n/4, 1500) }
func (s *spreadTable) mayBeUnchanged() bool { return true }

func (s *spreadTable) watch(name string) []byte {
	if s.watchers[name] == nil {
		s.watchers[name] = s.cluster.dial(s.t, len(s.watchers), "")
	}
	s.must(s.watchers[name], "watch "+name)
	return []byte(name)
}

func (s *spreadTable) commits(name string, _ []byte) bool {
	command := []string{"exists ", "del "}[s.random.IntN(2)] + s.otherKey()
	reply := transact(s.watchers[name], request(s.t, false, command).Commands)
	if reply != "*1\r\n:0\r\n" && reply != "*-1\r\n" {
		s.t.Fatalf("%s with a watch of %s: %q", command, name, reply)
	}
	return reply != "*-1\r\n"
}

func (s *spreadTable) notifyOf(letters string) {
	s.conn, s.subscriber = s.cluster.dial(s.t, 0, letters), s.cluster.dial(s.t, 1, letters)
	s.must(s.conn, "flushdb")
	s.must(s.subscriber, "psubscribe __keyevent@*")
}

// notificationsOf leaves a surplus notification for the next command.
func (s *spreadTable) notificationsOf(line string, expected int) string {
	s.run(request(s.t, false, line))
	var list []string
	for range expected {
		s.subscriber.Send(nil) // renews the deadline
		message, _ := resp.Decode([]byte(s.subscriber.Reply()))
		_, event, _ := strings.Cut(string(message.At(2).Text), ":")
		list = append(list, event+" "+string(message.At(3).Text))
	}
	return strings.Join(list, ", ")
}

// withoutLibraries is newLibraryBench for the table.
func (s *spreadTable) withoutLibraries() func(v3 bool, words ...string) string {
	s.must(s.conn, "function flush")
	return func(v3 bool, words ...string) string {
		return s.run(&proto.RedisRequest{Commands: evalCommand(words[0], words[1], words[2:]...), V3: v3})
	}
}

// compareChunks is TestStringsInChunksLikeRedis without its inspection of the records.
func compareChunks(t *testing.T, newTarget targetMaker) {
	original, s, r := redistest.Dial(t, redistest.Start(t)), newTarget(t), testenv.Rand(t)
	history := []string{"strings in chunks"}
	for range s.rounds(4000) {
		line := fillStringTemplate(stringTemplates[r.IntN(len(stringTemplates))], r, 3*keystore.ChunkAbove)
		compareStringCommand(t, s, original, line, &history)
	}
}
