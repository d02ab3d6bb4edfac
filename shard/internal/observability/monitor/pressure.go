package monitor

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/limits/overload"
)

// maxQueuesReported bounds the tables whose queues are in a status report.
const maxQueuesReported = 64

// Account is a shard's snapshot of a table's account.
type Account struct {
	Table string
	fairshare.Stats
	Restricted bool
}

// add merges the account of the same table on another loop.
func (a *Account) add(o *Account) {
	a.LoopTime += o.LoopTime
	a.LaneTime += o.LaneTime
	a.Queued += o.Queued
	a.Waits += o.Waits
	a.Waited += o.Waited
	a.LongestWait = max(a.LongestWait, o.LongestWait)
	a.Restricted = a.Restricted || o.Restricted
	for why, n := range o.Shed {
		a.Shed[why] += n
	}
}

func (a *Account) counters() overload.Counters {
	c := overload.Counters{
		Used: a.LoopTime + a.LaneTime, Queued: a.Queued, Waits: a.Waits, Waited: a.Waited,
		Late: a.Shed[fairshare.Expired] + a.Shed[fairshare.QueueFull],
	}
	for _, n := range a.Shed {
		c.Shed += n
	}
	return c
}

func (a *Account) families(f *export.Families, table string) {
	for place, used := range map[string]time.Duration{"loop": a.LoopTime, "lane": a.LaneTime} {
		f.Counter("pegasus_table_busy_seconds_total", "Time that requests of the table have used on event loops and in lanes.",
			used.Seconds(), "table", table, "place", place)
	}
	f.Gauge("pegasus_table_requests_queued", "Requests of the table that wait for their turn.", float64(a.Queued), "table", table)
	f.Counter("pegasus_table_queue_waits_total", "Waits of the table's requests in a queue that have ended.", float64(a.Waits), "table", table)
	f.Counter("pegasus_table_queue_delay_seconds_total", "Total length of the waits in pegasus_table_queue_waits_total.",
		a.Waited.Seconds(), "table", table)
	f.Gauge("pegasus_table_queue_delay_longest_seconds", "Longest wait in a queue that ended in the last one to two seconds.",
		a.LongestWait.Seconds(), "table", table)
	for why, n := range a.Shed {
		f.Counter("pegasus_table_requests_shed_total", "Requests that were not executed: expired, abandoned by the client, queue_full or no_memory.",
			float64(n), "table", table, "reason", fairshare.Reason(why).String())
	}
	restricted := 0.0
	if a.Restricted {
		restricted = 1
	}
	f.Gauge("pegasus_table_restricted", "1 while the table's expensive requests give way to those of other tables.", restricted, "table", table)
}

// entity returns the figures that the shell's app_stat and server_stat read.
func (a *Account) entity(id int32) export.Entity {
	table, c := strconv.Itoa(int(id)), a.counters()
	return export.Entity{Type: "queue", ID: "queue@" + table, Attributes: map[string]string{"table_id": table}, Metrics: []export.Metric{
		{Name: "request_time_us", Type: counter, Unit: "MicroSeconds", Desc: "The time used by requests", Value: c.Used.Microseconds()},
		{Name: "dequeued_requests", Type: counter, Unit: "Requests", Desc: "The number of requests that left a queue", Value: int64(c.Waits)},
		{Name: "queue_delay_us", Type: counter, Unit: "MicroSeconds", Desc: "The time that requests spent in queues", Value: c.Waited.Microseconds()},
		{Name: "shed_requests", Type: counter, Unit: "Requests", Desc: "The number of shed requests", Value: int64(c.Shed)},
	}}
}

// sumAccounts merges the accounts of all loops by a key. The caller holds the collector's lock.
func sumAccounts[K comparable](snapshots []*Snapshot, keyOf func(id int32, table string) K) map[K]*Account {
	sums := map[K]*Account{}
	for _, s := range snapshots {
		if s == nil {
			continue
		}
		for id, a := range s.Accounts {
			key := keyOf(id, a.Table)
			if sums[key] == nil {
				sums[key] = &Account{}
			}
			sums[key].add(&a)
		}
	}
	return sums
}

func memoryFamilies(f *export.Families, b *membudget.Budget) {
	f.Gauge("pegasus_memory_budget_bytes", "Bytes that the server may hold for clients, limits.max_memory.", float64(b.Limit()))
	for k := range membudget.Kinds {
		u := b.Usage(k)
		f.Gauge("pegasus_memory_held_bytes", "Bytes of the memory budget in use, by kind.", float64(u.Held), "kind", k.String())
		f.Gauge("pegasus_memory_limit_bytes", "Bytes of the memory budget that one kind may use.", float64(u.Limit), "kind", k.String())
		f.Counter("pegasus_memory_refused_total", "Reservations that the memory budget has refused, by kind.", float64(u.Refused), "kind", k.String())
	}
}

// Pressure applies the rules of package overload to the collector's snapshots, and keeps the result
// for the status reports.
type Pressure struct {
	queues overload.Queues
	memory overload.Memory
	last   atomic.Pointer[assessment]
}

type assessment struct {
	queues   []proto.TableQueue
	problems []proto.Problem
}

func (p *Pressure) current() *assessment { return cmp.Or(p.last.Load(), &assessment{}) }

// Problems returns the current problems, which must not be changed. It never blocks.
func (p *Pressure) Problems() []proto.Problem { return p.current().problems }

// Queues returns the queues for a status report, which must not be changed. It never blocks.
func (p *Pressure) Queues() []proto.TableQueue { return p.current().queues }

// observe ends a round, and reports whether a problem has begun or ended.
func (p *Pressure) observe(snapshots []*Snapshot, budget *membudget.Budget, logger *zap.Logger) (changed bool) {
	samples := make([]overload.Sample, len(snapshots))
	for i, s := range snapshots {
		if s == nil {
			continue
		}
		samples[i].At = time.Duration(s.At)
		for id, a := range s.Accounts {
			samples[i].Tables = append(samples[i].Tables, overload.Table{ID: id, Name: a.Table, Counters: a.counters()})
		}
	}
	loads, problems := p.queues.Observe(samples)
	var usage [membudget.Kinds]overload.Usage
	for k := range membudget.Kinds {
		u := budget.Usage(k)
		usage[k] = overload.Usage{Kind: k.String(), Held: u.Held, Limit: u.Limit, Waiting: u.Waiting, Refused: u.Refused}
		usage[k].HeaviestOwner = func() (string, int64) { return heaviestOwner(snapshots, budget, k) }
	}
	usage[membudget.Replies].Backpressure = true
	problems = append(problems, p.memory.Observe(usage[:])...)

	before := p.Problems()
	p.last.Store(&assessment{queues: reported(loads), problems: problems})
	began, ended := missing(problems, before), missing(before, problems)
	for _, e := range began {
		logger.Warn("overload has begun", zap.String("problem", e.Name), zap.String("subject", e.Subject), zap.String("detail", e.Detail))
	}
	for _, e := range ended {
		logger.Info("overload has ended", zap.String("problem", e.Name), zap.String("subject", e.Subject))
	}
	return len(began)+len(ended) > 0
}

// missing returns the problems of a list that another list lacks.
func missing(list, other []proto.Problem) []proto.Problem {
	return slices.DeleteFunc(slices.Clone(list), func(p proto.Problem) bool {
		return slices.ContainsFunc(other, func(o proto.Problem) bool { return problem.KeyOf(&o) == problem.KeyOf(&p) })
	})
}

// reported returns the queues that are worth a report: those that shed, then the busiest. Nearly
// idle tables are left out, so that the reports of an idle server do not change.
func reported(loads []overload.Load) (list []proto.TableQueue) {
	for _, l := range loads {
		q := proto.TableQueue{
			AppID: l.ID, Delay: l.Delay.Microseconds(), Queued: int64(l.Queued),
			ShedPerSec: int64(math.Ceil(l.ShedPerSec)), BusyPercent: int64(100 * l.Busy),
		}
		if q.ShedPerSec > 0 || q.BusyPercent > 0 || l.Delay >= time.Millisecond {
			list = append(list, q)
		}
	}
	slices.SortStableFunc(list, func(a, b proto.TableQueue) int {
		return cmp.Or(cmp.Compare(b.ShedPerSec, a.ShedPerSec), cmp.Compare(b.BusyPercent, a.BusyPercent), cmp.Compare(b.Delay, a.Delay))
	})
	return list[:min(len(list), maxQueuesReported)]
}
