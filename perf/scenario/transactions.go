package scenario

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
	"pegasus/perf"
)

// The aims of the scenario transactions.
const (
	mostMutations  = 1.01 // per transaction in one partition; idle partitions add a few
	mostTxnLatency = 3.0  // times that of a put
	mostTxnCPU     = 2.5  // times that of two puts
	leastShare     = 0.1  // of the median client's transfers; a client with no more starves
	mostLockedFor  = 1.0  // seconds after a fail-over
)

// Loads whose results are compared. --only selects them by their first words.
const (
	localMutate = "one partition, CheckAndMutate"
	localTxn    = "one partition, Txn"
	pairPut     = "two partitions, a put"
	pairTxn     = "two partitions, Txn"
	manyClients = ", many clients"
)

var costColumns = []column{
	loadName("load"), inFlight("clients"), opsPerSecond, p50us, p99us, serversUS,
	median("mutations/op", 2, mutations), failed,
}

func mutations(m *sample) float64 { return m.perOp(m.Counter("mutations")) }

type call = func(context.Context, *perf.Caller) error

func transactionStages(s *session) []stage {
	return []stage{costStage(s), transferStage(s, true), transferStage(s, false), failOverStage(s)}
}

// costStage compares transactions without conflicts with single writes.
func costStage(s *session) stage {
	value := make([]byte, s.config.Work.ValueSize)
	put := func(ctx context.Context, c *perf.Caller) error {
		key, _ := ownKeys(c, false)
		return c.Table.Set(ctx, key, nil, value)
	}
	pair := func(ctx context.Context, c *perf.Caller) error {
		a, b := ownKeys(c, false)
		_, err := c.Table.Txn().Then(clientlib.OpSet(a, nil, value), clientlib.OpSet(b, nil, value)).Commit(ctx)
		return err
	}
	// Both forms check a record that never exists, and write two records.
	absent, second := []byte("absent"), []byte("second")
	mutate := func(ctx context.Context, c *perf.Caller) error {
		key, _ := ownKeys(c, true)
		_, err := c.Table.CheckAndMutate(ctx, key, absent, clientlib.CheckTypeValueNotExist, nil,
			[]clientlib.Mutation{{Value: value}, {SortKey: second, Value: value}}, nil)
		return err
	}
	local := func(ctx context.Context, c *perf.Caller) error {
		a, b := ownKeys(c, true)
		_, err := c.Table.Txn().If(clientlib.Compare(a, absent, clientlib.CheckTypeValueNotExist, nil)).
			Then(clientlib.OpSet(a, nil, value), clientlib.OpSet(b, nil, value)).Commit(ctx)
		return err
	}
	many := func(name string, f call) load {
		return load{name: name, measure: func(t *target, c perf.Config) *sample { return s.calls(t, c, f) }}
	}
	one := func(name string, f call) load {
		l := many(name, f)
		l.set = func(c *perf.Config) { c.Conns, c.Depth = 1, 1 }
		return l
	}
	return stage{
		contenders: []contender{s.cluster("Pegasus", nil)}, before: watchReplicasOnly,
		loads: []load{
			one(localMutate, mutate), one(localTxn, local), one(pairPut, put), one(pairTxn, pair),
			many(pairPut+manyClients, put), many(pairTxn+manyClients, pair),
		},
		script: func(*target) { judgeCosts(s) },
	}
}

// ownKeys returns two hash keys that no other caller uses, in one partition or in two.
func ownKeys(c *perf.Caller, together bool) (a, b []byte) {
	draw := func() []byte { return fmt.Appendf(nil, "own%04d-%04d", c.Number, rand.N(2000)) }
	for a = draw(); ; {
		b = draw()
		if !slices.Equal(a, b) && together == (partitionOf(c.Table, a) == partitionOf(c.Table, b)) {
			return a, b
		}
	}
}

func partitionOf(table *clientlib.Table, hashKey []byte) int {
	return int(proto.KeyHash(hashKey) % uint64(table.Partitions()))
}

// calls measures a function, and adds the spread of its successes among the callers.
func (s *session) calls(t *target, c perf.Config, f call) *sample {
	m := &sample{extra: values{}}
	if t.etcd != nil {
		leader, err := t.etcd.Leader(s.ctx)
		c.Driver = leader
		if !s.check(err) {
			return m
		}
	}
	r, counts, err := perf.RunCalls(s.ctx, c, f)
	if err == nil && r.Ops == 0 {
		err = fmt.Errorf("%s: %w: %v", t.name, errNothing, r.Errors)
	}
	if s.check(err) {
		m.Report = *r
		m.extra = values{"fewest": slices.Min(counts), "median": perf.MedianOf(counts), "most": slices.Max(counts)}
	}
	return m
}

// measured returns the result of a load on a target, or nil if it has not run.
func (s *session) measured(load, target string) *result {
	for _, r := range s.results {
		if r.load.name == load && r.target.name == target {
			return r
		}
	}
	return nil
}

func (s *session) judge(situation, aim, measured string, holds bool) {
	s.findings = append(s.findings, finding{situation, aim, measured, metIf(holds)})
}

func judgeCosts(s *session) {
	// versus is NaN unless --only has selected both loads.
	versus := func(txn, base string, of figure) float64 {
		if r := s.measured(txn, "Pegasus"); r != nil {
			return r.ratio(s.measured(base, "Pegasus"), of)
		}
		return math.NaN()
	}
	if x := versus(localTxn, localMutate, p50); !math.IsNaN(x) {
		n := perf.MedianOf(s.measured(localTxn, "Pegasus").values(mutations))
		s.judge(localTxn, "one mutation", fmt.Sprintf("%.2f; %.2f times the p50 of CheckAndMutate", n, x), n <= mostMutations)
	}
	if x := versus(pairTxn, pairPut, p50); !math.IsNaN(x) {
		s.judge(pairTxn, fmt.Sprint(mostTxnLatency, " times the p50 of a put"), number(2, x), x <= mostTxnLatency)
	}
	for _, clients := range []string{"", manyClients} {
		if x := versus(pairTxn+clients, pairPut+clients, serverCPU) / 2; !math.IsNaN(x) {
			s.judge(pairTxn+clients, fmt.Sprint(mostTxnCPU, " times the CPU of two puts"), number(2, x), x <= mostTxnCPU)
		}
	}
}
