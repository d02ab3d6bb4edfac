// Package machine determines how much memory this process may use: that of the machine, or less if
// a control group limits it, as in a container. For CPUs the Go runtime does the same
// (runtime.GOMAXPROCS), so only their throttling is read here.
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
	for _, g := range groups(root, "memory") {
		// The limits of enclosing groups apply too. If they are hidden, the first group is that of
		// the container.
		for dir := g.dir; ; dir = filepath.Dir(dir) {
			for _, name := range g.limits {
				for _, l := range lines(root, filepath.Join(dir, name)) {
					n, err := strconv.ParseInt(l, 10, 64)
					bound(n, err == nil) // "max" means no limit
				}
			}
			if dir == g.top {
				break
			}
		}
	}
	return least
}

// group is a control group of this process.
type group struct {
	dir, top string   // its directory, and that of the outermost visible group
	limits   []string // files with a memory limit in bytes
}

// The limits of both versions of control groups. Above memory.high a process is throttled until it
// hardly runs.
var (
	limitsV1 = []string{"memory.limit_in_bytes"}
	limitsV2 = []string{"memory.max", "memory.high"}
)

// groups finds the control groups of this process that may have a controller: /proc/self/cgroup has
// their names, /proc/self/mountinfo the mount point of each hierarchy.
func groups(root, controller string) (found []group) {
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
		g := group{top: unescape.Replace(at[4]), limits: limitsV1}
		if second {
			g.limits = limitsV2
		}
		// A path outside the mounted directory belongs to the host; the container sees its own
		// group at the top.
		g.dir = g.top
		if below, err := filepath.Rel(unescape.Replace(at[3]), name); err == nil && filepath.IsLocal(below) {
			g.dir = filepath.Join(g.top, below)
		}
		found = append(found, g)
	}
	return found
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
