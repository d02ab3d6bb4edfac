package monitor

import (
	"maps"
	"time"

	"pegasus/netcore/metric"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/request/secondaryread"
)

// totalsRetention is how long the totals of a table or replica outlast its presence on the server.
// Prometheus has ended their series by then, so one that returns may start from zero.
const totalsRetention = 5 * time.Minute

// totals keeps exported counters from falling. The loops count by replica, and a sum over the
// present replicas would fall when one moves, is reopened, or changes its table's name. Prometheus
// would take that for a restart, and the remainder for new requests. So totals adds up the growth
// between a shard's snapshots instead.
type totals struct {
	tables   expiring[string, tableTotal]            // by label
	accounts expiring[int32, fairshare.Stats]        // by the table's ID
	earlier  expiring[proto.GPID, Replica]           // the counters of a replica's earlier openings
	counted  expiring[shardAccount, fairshare.Stats] // an account may outlive its shard's replicas
	expired  int64                                   // when
}

type tableTotal struct {
	kinds        meter.Meter
	account      fairshare.Stats
	transactions meter.Transactions
	// secondaryReads is nil unless the table has had local reads.
	secondaryReads *secondaryread.Counts
}

type shardAccount struct {
	shard int
	table int32
}

// unopened has the counters with which a replica starts.
var unopened Replica

// advance adds the growth between two snapshots of a shard. before is nil for the first.
// It calls grown with the present and the earlier counters of each replica.
func (t *totals) advance(before, now *Snapshot, grown func(table int32, now, base *meter.Meter)) {
	var previous map[proto.GPID]*Replica
	if before != nil {
		previous = before.Replicas
	}
	for g, old := range previous {
		if now.Replicas[g] == nil {
			t.earlier.touch(g, now.At).addCounters(old)
		}
	}
	for g, r := range now.Replicas {
		base := &unopened
		switch old := previous[g]; {
		case old != nil && r.continues(old):
			base = old
		case old != nil:
			t.earlier.touch(g, now.At).addCounters(old)
		}
		if t.earlier[g] != nil {
			t.earlier.touch(g, now.At)
		}
		table := t.tables.touch(label(r.Table), now.At)
		addRequests(&table.kinds, &r.Kinds, &base.Kinds)
		grown(g.App, &r.Kinds, &base.Kinds)
		table.transactions.AddGrowth(r.Transactions, base.Transactions)
		table.addSecondaryReads(r, base)
	}
	for id, a := range now.Accounts {
		base := t.counted.touch(shardAccount{now.shard, id}, now.At)
		if !accountContinues(&a.Stats, base) {
			*base = fairshare.Stats{}
		}
		addAccount(&t.tables.touch(label(a.Table), now.At).account, &a.Stats, base)
		addAccount(t.accounts.touch(id, now.At), &a.Stats, base)
		*base = a.Stats
	}
}

// expire forgets the tables and replicas that the newest snapshots have long been without. It goes
// by the oldest of those, because the snapshot of a loop that hangs stays in use.
func (t *totals) expire(newest []*Snapshot) {
	var now int64
	for _, s := range newest {
		if s != nil && (now == 0 || s.At < now) {
			now = s.At
		}
	}
	if now-t.expired < int64(time.Minute) {
		return
	}
	t.expired = now
	t.tables.expire(now)
	t.accounts.expire(now)
	t.earlier.expire(now)
	t.counted.expire(now)
}

// lifetime returns a replica with the counters of its earlier openings added.
func (t *totals) lifetime(r *Replica) *Replica {
	earlier := t.earlier[r.GPID]
	if earlier == nil {
		return r
	}
	sum := *r
	sum.Kinds, sum.ThrottledReads, sum.ThrottledWrites = meter.Meter{}, meter.Throttled{}, meter.Throttled{}
	sum.addCounters(r)
	sum.addCounters(&earlier.value)
	return &sum
}

// continues reports whether a replica's counters have only grown. Otherwise it was reopened.
func (r *Replica) continues(old *Replica) bool {
	for k, then := range old.Kinds {
		m := r.Kinds[k]
		if then != nil && (m == nil || m.Bytes < then.Bytes || m.Units < then.Units || !m.Latency.Includes(&then.Latency)) {
			return false
		}
	}
	for outcome, then := range old.SecondaryReads {
		if r.SecondaryReads[outcome] < then {
			return false
		}
	}
	grown := func(now, then meter.Throttled) bool {
		return now.Delayed >= then.Delayed && now.Rejected >= then.Rejected
	}
	return grown(r.ThrottledReads, old.ThrottledReads) && grown(r.ThrottledWrites, old.ThrottledWrites) &&
		r.Transactions.Includes(old.Transactions)
}

func (r *Replica) addCounters(o *Replica) {
	addRequests(&r.Kinds, &o.Kinds, &meter.Meter{})
	r.ThrottledReads.Delayed += o.ThrottledReads.Delayed
	r.ThrottledReads.Rejected += o.ThrottledReads.Rejected
	r.ThrottledWrites.Delayed += o.ThrottledWrites.Delayed
	r.ThrottledWrites.Rejected += o.ThrottledWrites.Rejected
}

// addRequests adds the growth from base to now.
func addRequests(sum, now, base *meter.Meter) {
	var grown metric.Histogram
	for k, m := range now {
		if m == nil {
			continue
		}
		then := base[k]
		if then == nil {
			then = &noneCounted
		}
		if sum[k] == nil {
			sum[k] = new(meter.Requests)
		}
		sum[k].Bytes += m.Bytes - then.Bytes
		sum[k].Units += m.Units - then.Units
		if m.Latency.Count() != then.Latency.Count() {
			grown.Since(&m.Latency, &then.Latency)
			sum[k].Latency.Merge(&grown)
		}
	}
}

func accountContinues(now, then *fairshare.Stats) bool {
	for why, n := range then.Shed {
		if now.Shed[why] < n {
			return false
		}
	}
	return now.LoopTime >= then.LoopTime && now.LaneTime >= then.LaneTime && now.Waits >= then.Waits && now.Waited >= then.Waited
}

// addAccount adds the growth of the counters from base to now.
func addAccount(sum, now, base *fairshare.Stats) {
	sum.LoopTime += now.LoopTime - base.LoopTime
	sum.LaneTime += now.LaneTime - base.LaneTime
	sum.Waits += now.Waits - base.Waits
	sum.Waited += now.Waited - base.Waited
	for why, n := range now.Shed {
		sum.Shed[why] += n - base.Shed[why]
	}
}

// withCounters returns the account's gauges with the given counters.
func (a *Account) withCounters(total fairshare.Stats) *Account {
	total.Queued, total.LongestWait = a.Queued, a.LongestWait
	return &Account{Table: a.Table, Stats: total, Restricted: a.Restricted}
}

// expiring is a map whose entries last for totalsRetention after their last use.
type expiring[K comparable, V any] map[K]*expiringEntry[V]

type expiringEntry[V any] struct {
	value V
	used  int64
}

// touch returns the value of a key, which it creates if necessary, and renews it.
func (m *expiring[K, V]) touch(key K, now int64) *V {
	e := (*m)[key]
	if e == nil {
		e = new(expiringEntry[V])
		if *m == nil {
			*m = expiring[K, V]{}
		}
		(*m)[key] = e
	}
	e.used = max(e.used, now)
	return &e.value
}

// get returns the value of a key that is in one of the newest snapshots.
func (m expiring[K, V]) get(key K) *V { return &m[key].value }

func (m expiring[K, V]) expire(now int64) {
	maps.DeleteFunc(m, func(_ K, e *expiringEntry[V]) bool { return now-e.used > int64(totalsRetention) })
}
