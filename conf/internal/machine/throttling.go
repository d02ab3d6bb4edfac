package machine

import (
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Throttling returns a function that reads for how long CPU quotas have stopped this process,
// summed over the processors.
func Throttling() func() time.Duration { return throttling("/") }

func throttling(root string) func() time.Duration {
	var files []string
	// An enclosing group counts the throttling by its own quota, as a pod's does.
	for _, dir := range groups(root, "cpu") {
		if name := filepath.Join(dir, "cpu.stat"); lines(root, name) != nil {
			files = append(files, name)
		}
	}
	units := map[string]time.Duration{"throttled_usec": time.Microsecond, "throttled_time": time.Nanosecond}
	return func() (sum time.Duration) {
		for _, name := range files {
			for _, l := range lines(root, name) {
				key, value, _ := strings.Cut(l, " ")
				n, _ := strconv.ParseInt(value, 10, 64)
				sum += time.Duration(n) * units[key]
			}
		}
		return sum
	}
}
