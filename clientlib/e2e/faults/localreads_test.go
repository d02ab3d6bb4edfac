package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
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

// envLocalReads gives the tables of the checked histories the setting replica.local_reads:
// `make faults LOCAL_READS=yes`.
const envLocalReads = "PEGASUS_FAULTS_LOCAL_READS"

// applyLocalReads gives a table the setting if the run asks for it.
func (w *world) applyLocalReads(table string) {
	w.t.Helper()
	if os.Getenv(envLocalReads) != "" {
		w.enableLocalReads(table)
	}
}

func (w *world) enableLocalReads(table string) {
	w.t.Helper()
	testenv.Succeeds(w.t, "local reads of "+table, func() error {
		return w.client.UpdateAppEnvs(testcluster.Context(w.t), table, map[string]string{proto.EnvLocalReads: "true"})
	})
	w.localTables = append(w.localTables, table)
}

// awaitLocalReads waits until secondaries answer reads of those tables that have the setting.
func (w *world) awaitLocalReads(tables ...string) {
	w.t.Helper()
	for _, table := range tables {
		if slices.Contains(w.localTables, table) {
			w.AwaitSecondaryReads(table)
		}
	}
}

// register sets a key through one host, while Redis clients of all hosts and Go clients read it.
func (l *onceLoad) register(p place, writeAt *netlab.Host) {
	key, history := l.key(p, "register"), newRecorder()
	var callers []*caller
	start := func(c *caller, verb verb, perform func(o *op) error) {
		worker := len(callers)
		c.probes = true
		callers = append(callers, l.start(c, func(n int) (bool, error) {
			// Without gaps, a write would always be in flight, and secondaries would refuse.
			hold(rand.N(5 * time.Millisecond))
			o := &op{worker: worker, verb: verb, value: strconv.Itoa(n), from: history.now()}
			err := perform(o)
			o.maybe = err != nil
			if err == nil || verb == opSet {
				history.add(key, o)
			}
			return true, err
		}))
	}
	writer := l.redisCaller(p, "SET", writeAt)
	start(writer, opSet, func(o *op) error { return last(writer.conn.last([]string{"SET", key, o.value})) })
	for _, h := range l.net.Hosts {
		c := l.redisCaller(p, "GET", h)
		start(c, opGet, func(o *op) error {
			reply, err := c.conn.last([]string{"GET", key})
			o.seen = content{!reply.IsNull(), string(reply.Text)}
			return err
		})
	}
	if p.table != singleTable { // native clients do not find the keys of that layout
		tb := l.openTable(p.table)
		start(&caller{place: p, role: "Get", protocol: native}, opGet, func(o *op) error {
			value, err := tb.Get(l.ctx, []byte(key), nil)
			o.seen = content{value != nil, string(value)}
			return err
		})
	}
	l.endings = append(l.endings, func() {
		awaitCallers(callers...)
		bad, _ := history.check()
		for _, text := range bad {
			l.t.Errorf("%s: the register in %v: %s", l.name, p, text)
		}
	})
}

// listReaders returns a Redis client that reads the lists of a table with local reads, through each
// server in turn. The other Redis reads of a txnLoad are all for primaries.
func (l *txnLoad) listReaders(pace time.Duration) []*txnClient {
	if !slices.Contains(l.site.localTables, table) {
		return nil
	}
	const readsPerServer = 50
	c, reads := l.site.newAppClient(table, 0), 0
	step := func(ctx context.Context, r *rand.Rand) error {
		reads++
		if reads%readsPerServer == 0 {
			c.close()
		}
		key := l.lists.pick(r, 1)[0]
		return l.lists.record(func(o *listOp) error {
			replies, err := c.send(ctx, []string{"GET", string(listKey(key))})
			if err == nil {
				o.Seen = []listState{stateOf(key, replies[0].Text)}
			}
			return err
		})
	}
	return []*txnClient{{name: "Redis gets", pace: pace, close: c.close, step: step}}
}

// With local reads, the median read stays in its client's zone. The scenario local-reads of
// pegasus-bench prints the figures.
func TestMedianReadCrossesNoZone(t *testing.T) {
	const delay, localTable = 5 * time.Millisecond, "local"
	cluster := onebox.Options{Replicas: replicas, MetaExtra: "[cluster]\nprobation = \"no\""}
	onIdleHosts(t, cluster, func(net *netlab.Lab) {
		home := net.Hosts[0]
		w := &world{Cluster: net.Cluster, t: t, client: net.ConnectWith(clientlib.Options{
			Timeout: testcluster.Timeout, ReadFrom: clientlib.ReadFromNearest, Zone: home.Zone,
		})}
		w.Must(last(w.client.CreateTable(testcluster.Context(t), clientlib.TableSpec{
			Name: localTable, Partitions: partitions, Replicas: replicas,
			Envs: map[string]string{proto.EnvLocalReads: "true"},
		})))
		w.Settle()
		for _, name := range []string{table, localTable} {
			for part := range w.Members(name) { // most primaries are in other zones
				w.makePrimary(name, part, net.Hosts[(part+1)%replicas].Replica)
			}
		}
		for _, h := range net.Except(home) {
			net.Impair(netlab.Fault{Delay: delay}, h)
		}
		for _, p := range []protocol{native, redis} {
			with, without := w.medianRead(localTable, p, home), w.medianRead(table, p, home)
			t.Logf("figure: %s: %s clients: %v with local reads, %v without", t.Name(), p, with, without)
			if with >= delay || without < 2*delay {
				t.Errorf("%s clients: other zones are %v away", p, delay)
			}
		}
	})
}

// medianRead measures a client of a host, whose every twentieth operation is a write.
func (w *world) medianRead(table string, p protocol, h *netlab.Host) time.Duration {
	const operations, keys = 300, 1000
	ctx, tb := testcluster.Context(w.t), w.openTable(table)
	conn, err := w.dialRedis(ctx, h.Redis)
	w.Must(err)
	defer conn.Close()
	w.Must(last(conn.do(ctx, "SELECT", table)))
	var times []time.Duration
	for i := range operations {
		key, began := fmt.Sprint("key", rand.N(keys)), time.Now()
		switch {
		case i%20 == 0:
			w.Must(tb.Set(ctx, []byte(key), nil, []byte("value")))
			continue
		case p == native:
			w.Must(last(tb.Get(ctx, []byte(key), nil)))
		default:
			w.Must(last(conn.do(ctx, "GET", key)))
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return quantile(times, 0.5).Round(10 * time.Microsecond)
}
