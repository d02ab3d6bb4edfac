package rocks

import (
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// blockDevices is the kernel's list of block devices by number.
const blockDevices = "/sys/dev/block"

// readaheadLimit returns the size of the largest request to a device, in bytes. The kernel may
// silently shorten a longer readahead, and a compaction would then read the remainder block by
// block. A file system without a block device has no limit.
func readaheadLimit(devices string, device uint64) uint64 {
	// A partition has the queue of its disk. The path is not cleaned, because it starts at a link.
	for _, queue := range []string{"queue", "../queue"} {
		text, _ := os.ReadFile(fmt.Sprintf("%s/%d:%d/%s/max_sectors_kb", devices, unix.Major(device), unix.Minor(device), queue))
		if kib, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 32); err == nil && kib > 0 {
			return kib << 10
		}
	}
	return math.MaxUint64
}
