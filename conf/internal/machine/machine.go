// Package machine determines how much memory and CPU time this process may use: that of the
// machine, or less if a control group limits it, as in a container.
package machine

import (
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Memory returns the bytes that this process may use, or math.MaxInt64 if unknown.
func Memory() int64 { return memory("/") }

// memory reads the kernel's files below root.
func memory(root string) int64 {
	least := int64(math.MaxInt64)
	bound := func(n int64, ok bool) {
		if ok && n > 0 {
			least = min(least, n)
		}
	}
	for _, l := range lines(root, "proc/meminfo") {
		if text, ok := strings.CutPrefix(l, "MemTotal:"); ok {
			kib, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(text), " kB"), 10, 53)
			bound(kib<<10, err == nil)
		}
	}
	for _, dir := range groups(root, "memory") {
		for _, name := range memoryLimits {
			for _, l := range lines(root, filepath.Join(dir, name)) {
				n, err := strconv.ParseInt(l, 10, 64)
				bound(n, err == nil) // "max" means no limit
			}
		}
	}
	return least
}

// The limits of both versions of control groups. Above memory.high a process is throttled until it
// hardly runs.
var memoryLimits = []string{"memory.limit_in_bytes", "memory.max", "memory.high"}

// CPUQuota returns the number of CPUs whose time this process may use before the kernel throttles
// all its threads, or +Inf if there is no such limit.
func CPUQuota() float64 { return cpuQuota("/") }

func cpuQuota(root string) float64 {
	least := math.Inf(1)
	for _, dir := range groups(root, "cpu") {
		// Version 2 has the quota and its period in one file, version 1 in two.
		var fields []string
		for _, name := range []string{"cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"} {
			for _, l := range lines(root, filepath.Join(dir, name)) {
				fields = append(fields, strings.Fields(l)...)
			}
		}
		if len(fields) != 2 {
			continue
		}
		quota, _ := strconv.ParseInt(fields[0], 10, 64) // "max" and -1 mean no limit
		period, _ := strconv.ParseInt(fields[1], 10, 64)
		if quota > 0 && period > 0 {
			least = min(least, float64(quota)/float64(period))
		}
	}
	return least
}

// groups returns the directories of the control groups that can limit this process by a controller:
// /proc/self/cgroup has their names, /proc/self/mountinfo the mount point of each hierarchy.
func groups(root, controller string) (dirs []string) {
	names := map[bool]string{} // by whether it is version 2
	for _, l := range lines(root, "proc/self/cgroup") {
		if f := strings.SplitN(l, ":", 3); len(f) == 3 {
			if f[0] == "0" && f[1] == "" {
				names[true] = f[2]
			} else if slices.Contains(strings.Split(f[1], ","), controller) {
				names[false] = f[2]
			}
		}
	}
	for _, l := range lines(root, "proc/self/mountinfo") {
		// id, parent, device, directory of the hierarchy, mount point, ... - type, source, options
		where, what, ok := strings.Cut(l, " - ")
		at, kind := strings.Fields(where), strings.Fields(what)
		if !ok || len(at) < 5 || len(kind) < 3 {
			continue
		}
		second := kind[0] == "cgroup2"
		name, in := names[second]
		if !in || !second && (kind[0] != "cgroup" || !slices.Contains(strings.Split(kind[2], ","), controller)) {
			continue
		}
		top := filepath.Clean(unescape.Replace(at[4]))
		// A path outside the mounted directory belongs to the host; the container sees its own
		// group at the top.
		dir := top
		if below, err := filepath.Rel(unescape.Replace(at[3]), name); err == nil && filepath.IsLocal(below) {
			dir = filepath.Join(top, below)
		}
		// The limits of enclosing groups apply too. If they are hidden, the first group is that of
		// the container.
		for ; dir != top; dir = filepath.Dir(dir) {
			dirs = append(dirs, dir)
		}
		dirs = append(dirs, top)
	}
	return dirs
}

// unescape reverts the kernel's escaping of spaces and backslashes in directory names.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// lines returns the lines of a file, none if it cannot be read.
func lines(root, name string) []string {
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return nil
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}
