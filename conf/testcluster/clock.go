package testcluster

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"pegasus/conf/onebox"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/disk/atomicfile"
	"pegasus/netcore/testenv"
)

// shiftFile is relative, so each server finds its own in its working directory.
const shiftFile = "clock-shift"

func init() {
	if err := os.Setenv(clustertime.EnvShift, shiftFile); err != nil {
		panic(err)
	}
}

// ShiftClock sets the offset of a server's wall clock from the machine's. It lasts over restarts,
// and the server sees it from its next heartbeat on.
func (c *Cluster) ShiftClock(server string, offset time.Duration) {
	c.t.Helper()
	file := filepath.Join(c.Named(server).Dir, shiftFile)
	c.Must(atomicfile.WriteFile(file, []byte(offset.String()), 0o644))
}

// clockMetrics returns a server's pegasus_clock_offset_seconds and pegasus_clock_confirmed.
func clockMetrics(n *onebox.Node) (offset float64, confirmed bool, err error) {
	response, err := http.Get("http://" + n.Address + "/metrics")
	if err != nil {
		return 0, false, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, false, err
	}
	_, rest, _ := strings.Cut(string(text), "\npegasus_clock_offset_seconds ")
	value, _, _ := strings.Cut(rest, "\n")
	offset, err = strconv.ParseFloat(value, 64)
	return offset, strings.Contains(string(text), "\npegasus_clock_confirmed 1\n"), err
}

// AwaitClockOffset waits until a server reports this offset from its cluster time.
func (c *Cluster) AwaitClockOffset(server string, want time.Duration, wantConfirmed bool) {
	c.t.Helper()
	testenv.Succeeds(c.t, "the clock metrics of "+server, func() error {
		offset, confirmed, err := clockMetrics(c.Named(server))
		if err == nil && (math.Abs(offset-want.Seconds()) > 1 || confirmed != wantConfirmed) {
			err = fmt.Errorf("offset %.1f s, confirmed %v; want %v, %v", offset, confirmed, want, wantConfirmed)
		}
		return err
	})
}
