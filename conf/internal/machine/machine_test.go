package machine

import (
	"math"
	"os"
	"path/filepath"
	"testing"
)

const (
	v1Mount  = "31 24 0:27 / /sys/fs/cgroup/memory rw,nosuid - cgroup cgroup rw,memory\n"
	v2Mount  = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	machine8 = "MemTotal:        8388608 kB\nMemFree:          123456 kB\n"
)

func TestMemory(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"machine alone": {map[string]string{"proc/meminfo": machine8}, 8 * gib},
		"nothing known": {nil, math.MaxInt64},
		"pod, version 2": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "0::/\n", "proc/self/mountinfo": v2Mount, "sys/fs/cgroup/memory.max": "536870912\n",
		}, gib / 2},
		"no limit, version 2": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "0::/\n", "proc/self/mountinfo": v2Mount, "sys/fs/cgroup/memory.max": "max\n",
			"sys/fs/cgroup/memory.high": "max\n",
		}, 8 * gib},
		"more than there is": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "0::/\n", "proc/self/mountinfo": v2Mount, "sys/fs/cgroup/memory.max": "17179869184\n",
		}, 8 * gib},
		"service in a slice that has the limit": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "0::/pegasus.slice/replica.service\n", "proc/self/mountinfo": v2Mount,
			"sys/fs/cgroup/pegasus.slice/replica.service/memory.max": "max\n", "sys/fs/cgroup/pegasus.slice/memory.max": "2147483648\n",
		}, 2 * gib},
		"soft limit of a service": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "0::/replica.service\n", "proc/self/mountinfo": v2Mount,
			"sys/fs/cgroup/replica.service/memory.max": "4294967296\n", "sys/fs/cgroup/replica.service/memory.high": "3221225472\n",
		}, 3 * gib},
		"container, version 1, with the machine's names": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "5:cpu,cpuacct:/docker/ab\n4:memory:/docker/ab\n0::/docker/ab\n",
			"proc/self/mountinfo":                        "40 39 0:27 /docker/ab /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "1073741824\n",
		}, gib},
		"container that sees a group of others": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "0::/../../elsewhere\n", "proc/self/mountinfo": v2Mount, "sys/fs/cgroup/memory.max": "1073741824\n",
		}, gib},
		"no limit, version 1": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "4:memory:/user.slice\n", "proc/self/mountinfo": v1Mount,
			"sys/fs/cgroup/memory/user.slice/memory.limit_in_bytes": "9223372036854771712\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 8 * gib},
		"both versions, a blank in the name": {map[string]string{
			"proc/meminfo": machine8, "proc/self/cgroup": "4:memory:/my service\n0::/\n",
			"proc/self/mountinfo":                             "31 24 0:27 / /sys/fs/c\\040group rw - cgroup cgroup rw,memory\n32 24 0:28 / /sys/fs/unified rw - cgroup2 cgroup2 rw\n",
			"sys/fs/c group/my service/memory.limit_in_bytes": "1073741824\n",
		}, gib},
		"garbage": {map[string]string{
			"proc/meminfo": "MemTotal: much\n", "proc/self/cgroup": "x\n::\n0::/\n", "proc/self/mountinfo": "a b c\n - \n" + v2Mount, "sys/fs/cgroup/memory.max": "\n",
		}, math.MaxInt64},
	} {
		if got := memory(rootWith(t, c.files)); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
	if got := Memory(); got < 16<<20 || got > 1<<50 {
		t.Errorf("this machine has %d bytes of memory", got)
	}
}

func TestCPUQuota(t *testing.T) {
	v2 := func(slice, service string) map[string]string {
		return map[string]string{
			"proc/self/cgroup": "0::/a.slice/b.service\n", "proc/self/mountinfo": v2Mount,
			"sys/fs/cgroup/a.slice/cpu.max": slice, "sys/fs/cgroup/a.slice/b.service/cpu.max": service,
		}
	}
	v1 := func(quota string) map[string]string {
		return map[string]string{
			"proc/self/cgroup":     "5:cpu,cpuacct:/docker/ab\n4:memory:/docker/ab\n",
			"proc/self/mountinfo":  v1Mount + "40 39 0:28 /docker/ab /cpu ro - cgroup cgroup rw,cpu,cpuacct\n",
			"cpu/cpu.cfs_quota_us": quota, "cpu/cpu.cfs_period_us": "50000\n",
		}
	}
	for name, c := range map[string]struct {
		files map[string]string
		want  float64
	}{
		"no control groups":   {nil, math.Inf(1)},
		"version 2":           {v2("max 100000\n", "250000 100000\n"), 2.5},
		"enclosing group":     {v2("50000 100000\n", "250000 100000\n"), 0.5},
		"no limit, version 2": {v2("max 100000\n", "max 100000\n"), math.Inf(1)},
		"version 1":           {v1("200000\n"), 4},
		"no limit, version 1": {v1("-1\n"), math.Inf(1)},
		"malformed":           {v2("1 0\n", "7\n"), math.Inf(1)},
	} {
		if got := cpuQuota(rootWith(t, c.files)); got != c.want {
			t.Errorf("%s: %v CPUs, want %v", name, got, c.want)
		}
	}
}

func rootWith(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for file, text := range files {
		path := filepath.Join(root, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}
