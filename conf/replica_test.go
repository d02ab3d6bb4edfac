package conf

import (
	"math"
	"runtime"
	"testing"
)

// Caches and memtables default to fractions of the memory; configured sizes are used unchanged.
func TestStoreFitsTheMemory(t *testing.T) {
	sizes := func(block, row, buffer, total Size) Store {
		return Store{BlockCache: block, RowCache: row, WriteBuffer: buffer, WriteBufferTotal: total}
	}
	auto := sizes(Auto, Auto, Auto, Auto)
	for _, c := range []struct {
		memory     Size
		said, want Store
	}{
		{64 * GiB, auto, sizes(16*GiB, 2*GiB, 64*MiB, GiB)},
		{512 * MiB, auto, sizes(128*MiB, 16*MiB, 32*MiB, 128*MiB)},
		{1 * MiB, auto, sizes(MiB, MiB, MiB, MiB)},
		{512 * MiB, sizes(2*GiB, 0, 256*MiB, Auto), sizes(2*GiB, 0, 256*MiB, 256*MiB)},
		{64 * GiB, sizes(Auto, Auto, Auto, 16*MiB), sizes(16*GiB, 2*GiB, 16*MiB, 16*MiB)},
	} {
		got := c.said
		got.fit(c.memory)
		if got != c.want {
			t.Errorf("with %v and %+v in the file: %+v, want %+v", c.memory, c.said, got, c.want)
		}
	}
	c, err := LoadReplica(write(t, "[store]\nrow_cache = \"auto\"\nblock_cache = \"3MiB\""))
	if err != nil {
		t.Fatal(err)
	}
	if _, row := Caches(1); c.Store.BlockCache != 3*MiB || c.Store.RowCache != row || row < MiB {
		t.Errorf("loaded %+v, want a row cache of %v", c.Store, row)
	}
	if _, err := LoadReplica(write(t, "[store]\nmax_background_jobs = \"auto\"\ncompaction_rate_limit = \"auto\"")); err == nil {
		t.Error("what has no automatic value took one")
	}
}

func TestBackgroundJobsFollowProcessorsAndDisks(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	setCPUQuota(t, math.Inf(1))
	const threeDisks = "[node]\ndata_dirs = [\"a\", \"b\", \"c\"]\n"
	for _, c := range []struct {
		cpus, want int
		file       string
	}{
		{2, 4, ""}, {6, 6, ""}, {64, 8, ""},
		{2, 6, threeDisks}, {16, 16, threeDisks}, {64, 24, threeDisks},
		{64, 2, threeDisks + "[store]\nmax_background_jobs = 2"},
	} {
		runtime.GOMAXPROCS(c.cpus)
		got, err := LoadReplica(write(t, c.file))
		if err != nil {
			t.Fatal(err)
		}
		if got.Store.MaxBackgroundJobs != c.want {
			t.Errorf("%d CPUs and %q: %d threads, want %d", c.cpus, c.file, got.Store.MaxBackgroundJobs, c.want)
		}
	}
	if _, err := LoadReplica(write(t, "[store]\nmax_background_jobs = 1")); err == nil {
		t.Error("a single thread was accepted")
	}
}

func setCPUQuota(t *testing.T, cpus float64) {
	before := cpuQuota
	cpuQuota = func() float64 { return cpus }
	t.Cleanup(func() { cpuQuota = before })
}

func TestBackgroundJobsLeaveHalfOfACPUQuota(t *testing.T) {
	for quota, want := range map[float64]int{0.5: 2, 2: 2, 5: 2, 8: 4, 16: 8, 24: 8, 32: 8, math.Inf(1): 8} {
		if got := jobsWithinQuota(8, quota, 32); got != want {
			t.Errorf("a quota of %v CPUs: %d threads, want %d", quota, got, want)
		}
	}
	if got := jobsWithinQuota(4, 2, 2); got != 4 {
		t.Errorf("a quota that the host cannot reach: %d threads, want 4", got)
	}
	setCPUQuota(t, 0.5)
	for file, want := range map[string]int{"": 2, "[store]\nmax_background_jobs = 6": 6} {
		if c, err := LoadReplica(write(t, file)); err != nil || c.Store.MaxBackgroundJobs != want {
			t.Errorf("%q: %v, %v, want %d threads", file, c, err, want)
		}
	}
}

// There is one loop for each CPU that the container may use, however many the host has.
func TestLoopsFollowTheProcessors(t *testing.T) {
	before := runtime.GOMAXPROCS(3)
	defer runtime.GOMAXPROCS(before)
	if c, err := LoadReplica(write(t, "")); err != nil || c.Node.Shards != 3 {
		t.Errorf("node.shards %v, %v, want 3", c, err)
	}
	if c, err := LoadReplica(write(t, "[node]\nshards = 5")); err != nil || c.Node.Shards != 5 {
		t.Errorf("node.shards %v, %v, want 5 as the file says", c, err)
	}
}

// The total for replies is a fraction of the memory, and always enough for the largest reply.
func TestMaxReplies(t *testing.T) {
	for _, c := range []struct{ given, memory, largest, want Size }{
		{Auto, 24 * GiB, 30 * MiB, 768 * MiB},
		{Auto, 512 * MiB, 30 * MiB, 64 * MiB},
		{Auto, 512 * MiB, 100 * MiB, 200 * MiB},
		{80 * MiB, 24 * GiB, 30 * MiB, 80 * MiB},
	} {
		l := Limits{MaxMemory: Auto, MaxReplies: c.given}
		l.fit(c.memory, c.largest)
		if l.MaxReplies != c.want {
			t.Errorf("%v of %v with replies of %v: %v, want %v", c.given, c.memory, c.largest, l.MaxReplies, c.want)
		}
	}
}

// With automatic sizes, the memory outside the Go heap and the heap's limit fit into the memory of
// the server, and the heap has room for twice the budget of clients.
func TestAutomaticSizesAddUp(t *testing.T) {
	for _, memory := range []Size{GiB, 2 * GiB, 16 * GiB, 512 * GiB} {
		c := DefaultReplica()
		c.Store.fit(memory)
		c.Limits.fit(memory, c.Requests.MultiGetMaxIterationSize)
		heap := c.HeapLimit(memory)
		if sum := c.Store.BlockCache + c.Store.RowCache + c.Store.WriteBufferTotal + heap; sum > memory-memory/16 {
			t.Errorf("%v of %v are given away", sum, memory)
		}
		if heap < 2*c.Limits.MaxMemory {
			t.Errorf("of %v the heap has %v for a budget of %v", memory, heap, c.Limits.MaxMemory)
		}
	}
}

func TestExplicitMaxMemoryLimitsReplies(t *testing.T) {
	l := Limits{MaxMemory: 256 * MiB, MaxReplies: Auto}
	l.fit(64*GiB, 30*MiB)
	if l.MaxReplies != 128*MiB || l.MaxMemory != 256*MiB {
		t.Errorf("replies have %v of %v", l.MaxReplies, l.MaxMemory)
	}
}
