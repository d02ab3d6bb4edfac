package compat

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// Concurrent clients send transactions that begin with INCR of a counter, or GET of it if they only
// read. So the replies state an order. The history is linearizable if that of the counter is, and
// if a real Redis gives the same replies in that order.

// In these commands @ is a prefix or hash tag, # a small number, and WIDE 20,000 members: so many
// that evaluation and apply leave the event loop.
var (
	concurrentWrites = []string{
		"set @s #", "append @s #", "bitfield @b overflow sat incrby u8 # 100", "pfadd @p# #", "pfmerge @p0 @p#", "del @p#",
		"sadd @a #", "smove @a @c #", "smove @c @a #", "sort @a desc store @l", "rpush @l #", "lpop @l", "zadd @z # m#", "zpopmin @z",
		"xadd @x 1-* f #", "xtrim @x maxlen 5", "xgroup create @x g 0 mkstream", "xreadgroup group g c# count 2 streams @x >", "xack @x g 1-#",
		`eval "return redis.call('zincrby', KEYS[1], redis.call('llen', KEYS[2]), ARGV[1])" 2 @z @l m#`,
		`eval "for i = 1, 200000 do end return redis.call('rpoplpush', KEYS[1], KEYS[1])" 1 @l`,
	}
	concurrentWide  = []string{"sadd @wide WIDE", "srem @wide WIDE"}
	concurrentReads = []string{
		"get @s", "bitfield_ro @b get i16 #", "pfcount @p0 @p#", "sintercard 2 @a @c", "scard @c", "sort_ro @a", "lrange @l 0 -1",
		"zrange @z 0 -1 withscores", "xrange @x - +", "xpending @x g", `eval_ro "return redis.call('scard', KEYS[1])" 1 @a`,
		"sintercard 1 @wide", "scard @wide",
	}
)

// redisTransaction is a transaction as its client saw it.
type redisTransaction struct {
	lines    []string
	write    bool
	reply    string
	counter  int // its value after the transaction
	from, to int64
}

func newRedisTransaction(r *rand.Rand, tag string, wide bool) *redisTransaction {
	tx := &redisTransaction{write: wide || r.IntN(2) == 0, lines: []string{"get @n"}}
	choices := concurrentReads
	if tx.write {
		tx.lines[0], choices = "incr @n", concurrentWrites
	}
	for range 3 {
		tx.lines = append(tx.lines, choices[r.IntN(len(choices))])
	}
	if wide {
		tx.lines[1] = concurrentWide[r.IntN(len(concurrentWide))]
	}
	for i, line := range tx.lines {
		for strings.Contains(line, "#") {
			line = strings.Replace(line, "#", strconv.Itoa(r.IntN(6)), 1)
		}
		tx.lines[i] = strings.ReplaceAll(line, "@", tag)
	}
	return tx
}

// send returns the reply to EXEC.
func (tx *redisTransaction) send(conn *redistest.Conn) (reply string) {
	var out []byte
	for _, line := range slices.Concat([]string{"multi"}, tx.lines, []string{"exec"}) {
		line, wide := strings.CutSuffix(line, " WIDE")
		words, _ := resp.Split(nil, []byte(line))
		for i := 0; wide && i < 20_000; i++ {
			words = append(words, strconv.AppendInt([]byte("m"), int64(i), 10))
		}
		out = resp.AppendCommand(out, words...)
	}
	conn.Send(out)
	for range len(tx.lines) + 2 {
		reply = conn.Reply()
	}
	return reply
}

var counterModel = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, _ any) (bool, any) {
		tx, n := input.(*redisTransaction), state.(int)
		if tx.write {
			n++
		}
		return tx.counter == n, n
	},
}

// concurrentHistory returns the transactions of six clients, or an error reply if one failed.
func concurrentHistory(t *testing.T, ports []string, table, tag string) (history []*redisTransaction, failure string) {
	var mu sync.Mutex
	var clients sync.WaitGroup
	start := time.Now()
	for client := range 6 {
		conn, r := redistest.Dial(t, ports[client%len(ports)]), rand.New(rand.NewPCG(1, uint64(client)))
		testenv.Eventually(t, "the server knows the table", func() bool { return conn.Do("select "+table) == "+OK\r\n" })
		clients.Go(func() {
			for i := range 60 {
				tx := newRedisTransaction(r, tag, client == 0 && i%12 == 0)
				tx.from = int64(time.Since(start))
				tx.reply = tx.send(conn)
				tx.to = int64(time.Since(start))
				mu.Lock()
				history = append(history, tx)
				if tx.reply[0] == '-' {
					failure = tx.reply
				}
				failed := failure != ""
				mu.Unlock()
				if failed {
					return
				}
			}
		})
	}
	clients.Wait()
	return history, failure
}

func redisConcurrentClients(t *testing.T, c *testcluster.Cluster) {
	checkConcurrentClients(t, c, "r", "{concurrent%d}")
}

func redisConcurrentSpread(t *testing.T, c *testcluster.Cluster) {
	c.Shell().Succeeds(t, "pegasus-shell create spread -p 16 -r 1 -e redis.layout=spread")
	checkConcurrentClients(t, c, "spread", "concurrent%d:")
}

// checkConcurrentClients takes the prefix of the keys from a format, with the number of an attempt.
func checkConcurrentClients(t *testing.T, c *testcluster.Cluster, table, prefix string) {
	original := redistest.Dial(t, redistest.Start(t))
	ports, err := c.Redis()
	if err != nil {
		t.Fatal(err)
	}
	var history []*redisTransaction
	for attempt, failure := 0, "none"; failure != ""; attempt++ { // a timeout leaves a gap in the history
		if attempt == 10 {
			t.Fatalf("every attempt failed, the last with %q", failure)
		}
		history, failure = concurrentHistory(t, ports, table, fmt.Sprintf(prefix, attempt))
	}
	var operations []porcupine.Operation
	for _, tx := range history {
		switch lines := strings.Split(tx.reply, "\r\n"); {
		case tx.write:
			tx.counter, err = strconv.Atoi(lines[1][1:])
		case lines[1] != "$-1":
			tx.counter, err = strconv.Atoi(lines[2])
		}
		if err != nil {
			t.Fatalf("%q: %q", tx.lines, tx.reply)
		}
		operations = append(operations, porcupine.Operation{Input: tx, Call: tx.from, Return: tx.to})
	}
	if !porcupine.CheckOperations(counterModel, operations) {
		t.Error("the order of the transactions contradicts their times")
	}
	writesFirst := map[bool]int{false: 1}
	slices.SortFunc(history, func(a, b *redisTransaction) int {
		return cmp.Or(a.counter-b.counter, writesFirst[a.write]-writesFirst[b.write])
	})
	for _, tx := range history {
		if want := tx.send(original); tx.reply != want {
			t.Fatalf("at %d, %q\n got %q\nwant %q", tx.counter, tx.lines, tx.reply, want)
		}
	}
}
