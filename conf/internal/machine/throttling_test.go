package machine

import (
	"os"
	"testing"
	"testing/fstest"
	"time"
)

func TestThrottlingSumsTheEnclosingGroups(t *testing.T) {
	for want, files := range map[time.Duration]map[string]string{
		0: nil,
		3 * time.Millisecond: {
			"proc/self/cgroup": "0::/pod/server\n", "proc/self/mountinfo": v2Mount, "sys/fs/cgroup/cpu.stat": "usage_usec 9\n",
			"sys/fs/cgroup/pod/cpu.stat":        "nr_throttled 4\nthrottled_usec 1000\n",
			"sys/fs/cgroup/pod/server/cpu.stat": "usage_usec 9\nthrottled_usec 2000\n",
		},
		5 * time.Microsecond: {
			"proc/self/cgroup": "5:cpu,cpuacct:/ab\n4:memory:/ab\n", "sys/fs/cgroup/cpu/cpu.stat": "nr_periods 7\nthrottled_time 5000\n",
			"proc/self/mountinfo": v1Mount + "40 39 0:28 /ab /sys/fs/cgroup/cpu ro - cgroup cgroup rw,cpu,cpuacct\n",
		},
	} {
		root, tree := t.TempDir(), fstest.MapFS{}
		for name, text := range files {
			tree[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if err := os.CopyFS(root, tree); err != nil {
			t.Fatal(err)
		}
		if got := throttling(root)(); got != want {
			t.Errorf("throttled for %v, want %v", got, want)
		}
	}
}
