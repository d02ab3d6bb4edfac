package serversim

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv/simnet"
	"pegasus/shard"
	"pegasus/shard/sim/simcluster"
)

// random is the generator of one goroutine, so that its choices do not depend on the others.
type random struct{ *rand.Rand }

func newRandom(seed, stream uint64) random { return random{rand.New(rand.NewPCG(seed, stream))} }

func (r random) oneIn(n int) bool { return r.IntN(n) == 0 }

func (r random) between(from, to time.Duration) time.Duration {
	return from + time.Duration(r.Int64N(int64(to-from)+1))
}

func pick[T any](r random, choices ...T) T { return choices[r.IntN(len(choices))] }

// some returns n distinct choices.
func some[T any](r random, n int, choices []T) (chosen []T) {
	for _, i := range r.Perm(len(choices))[:n] {
		chosen = append(chosen, choices[i])
	}
	return chosen
}

// settings are all that a seed decides before the cluster starts. Each run enables only some of the
// features and faults, because a rare combination needs many chances to meet.
type settings struct {
	cluster simcluster.Options
	shards  int
	rows    uint64 // bytes of the row cache
	// small says that a limit below is set, so that the servers may shed requests at any time.
	small    bool
	limits   shard.Limits
	smallLog bool // forces flushes
	window   int  // of uncommitted mutations; 0: the default

	storm      time.Duration
	think      time.Duration // the longest pause of a client
	layouts    [tableCount]string
	partitions [tableCount]int32
	workloads  []func(*world)
	faults     []func(*injector)
	operations []func(*operator)
	local      *localReads // nil if only primaries answer reads
}

// otherWorkloads may run beside the pipelines.
var otherWorkloads = []func(*world){
	startGoClients, startBank, startQueue, startWalker, startCache, startSubscriber,
	startCollections, startLeaseHolders, startDialogues, startRecords,
}

const none = "none" // the layout

func drawSettings(seed uint64, o Options) *settings {
	r := newRandom(seed, 0)
	const ms, us = time.Millisecond, time.Microsecond
	s := &settings{
		cluster: simcluster.Options{
			Seed: seed, MetaCount: pick(r, 1, 1, 1, 3), ReplicaCount: pick(r, 3, 3, 3, 4),
			Links:    simnet.Options{Latency: pick(r, 200*us, ms, 3*ms), Turn: pick(r, 20*us, 300*us), Window: pick(r, 2<<10, 64<<10, 1<<20)},
			SyncTime: pick(r, ms, 5*ms, 15*ms), ColdShare: pick(r, 0, 0.02, 0.3), LargeCount: pick(r, 10, 10, 1024),
			TwoDisks: true, Names: r.oneIn(4), Logins: r.oneIn(3),
		},
		shards: pick(r, 1, 2, 2, 3), rows: pick[uint64](r, 0, 4<<20),
		storm: r.between(5*time.Second, 12*time.Second), think: pick(r, 40*ms, 100*ms, 200*ms),
	}
	if r.oneIn(3) {
		s.drawSmallLimits(r)
	}
	for i := range s.layouts {
		s.layouts[i] = drawLayout(r, i)
		s.partitions[i] = drawPartitions(r, s.layouts[i])
	}
	s.workloads = append([]func(*world){startPipelines}, some(r, 1+r.IntN(5), otherWorkloads)...)
	// The writes of so few partitions queue behind the transfers, so slow disks would mean overload.
	if s.partitions[nativeTable] <= 2 {
		s.cluster.SyncTime = min(s.cluster.SyncTime, 5*ms)
	}
	if !r.oneIn(4) {
		s.faults = some(r, 1+r.IntN(3), allFaults)
	}
	if len(s.faults) == 0 || r.oneIn(2) {
		s.operations = some(r, 1+r.IntN(3), allOperations)
	}
	if r.oneIn(5) { // rarer than the other workloads, because its replies are large
		s.workloads = append(s.workloads, startAmplifier)
	}
	if s.cluster.Names && len(s.faults) > 1 && r.oneIn(2) {
		s.faults = append(s.faults, (*injector).silenceNames)
	}
	if s.cluster.MetaCount == 3 && len(s.faults) > 0 && r.oneIn(2) {
		s.faults = append(s.faults, (*injector).replaceMeta)
	}
	if !o.OnlyPrimaries {
		s.drawLocalReads(newRandom(seed, localReadStream))
	}
	return s
}

func drawLayout(r random, table int) string {
	if table != walkedTable && r.oneIn(12) { // in this layout a walk covers only one server
		return proto.LayoutSlots
	}
	return pick(r, proto.LayoutSpread, proto.LayoutSpread, proto.LayoutSpread, proto.LayoutSingle, none)
}

func drawPartitions(r random, layout string) int32 {
	if layout == proto.LayoutSingle {
		return 1
	}
	return pick[int32](r, 1, 2, 4, 4, 8)
}

func (s *settings) drawSmallLimits(r random) {
	l := &s.limits
	s.small = true
	for _, lower := range some(r, 1+r.IntN(3), []func(){
		func() { l.MaxInFlight = pick(r, 4, 16) },
		func() { l.MaxQueuedWrites = pick(r, 2, 8) },
		func() { l.MaxMutation, s.window = 512, pick(r, 2, 8) },
		func() { l.ReadWorkers, l.ReadQueue = 1, pick(r, 1, 4) },
		func() { s.smallLog = true },
		func() { l.MaxReceipts = pick(r, 4<<10, 32<<10) },
		func() { l.MaxRedisWrite = maxPadding / 2 },
		func() {
			l.MaxReplies = pick(r, 8<<10, 32<<10, 256<<10)
			l.MaxMemory = l.MaxReplies + pick(r, 48<<10, 256<<10)
		},
	}) {
		lower()
	}
}

// configure changes the options of a replica server.
func (s *settings) configure(o *shard.Options) {
	l, base := s.limits, o.Limits
	l.MaxFrame, l.MaxWrite, l.MaxSessions, l.MaxInbound, l.MaxOutbound = base.MaxFrame, base.MaxWrite, base.MaxSessions, base.MaxInbound, base.MaxOutbound
	l.ScannerExpiry = restTime / 2
	o.Limits, o.Shards, o.Rows, o.Redis.Tables = l, s.shards, s.rows, tableNames[:]
	o.SlowAfter = 100 * time.Millisecond
	if s.smallLog {
		useSmallLog(o)
	}
	if s.window != 0 {
		o.Window.Mutations = s.window
	}
}

// useSmallLog gives each loop the fewest segments that a log may have.
func useSmallLog(o *shard.Options) { o.Log.SegmentSize, o.Log.TotalSize = 192<<10, 3*192<<10 }

func (s *settings) String() string {
	c := &s.cluster
	var limits []string
	for field, value := range reflect.ValueOf(s.limits).Fields() {
		if field.IsExported() && !value.IsZero() {
			limits = append(limits, fmt.Sprint(field.Name, "=", value))
		}
	}
	return fmt.Sprintf("%d metas, %d servers of %d loops, links %+v, sync %v, cold %v, large at %d, names %v, logins %v, limits %v, window %d, small log %v\n"+
		"layouts %v, partitions %v, storm %v, think %v\nworkloads %s; faults %s; operations %s\nlocal reads %v",
		c.MetaCount, c.ReplicaCount, s.shards, c.Links, c.SyncTime, c.ColdShare, c.LargeCount, c.Names, c.Logins, limits, s.window, s.smallLog,
		s.layouts, s.partitions, s.storm.Round(time.Millisecond), s.think, namesOf(s.workloads), namesOf(s.faults), namesOf(s.operations), s.local)
}

func namesOf[F any](functions []F) (names []string) {
	for _, f := range functions {
		name := runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name()
		names = append(names, name[strings.LastIndexByte(name, '.')+1:])
	}
	return names
}
