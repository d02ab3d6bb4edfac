package testcluster

import (
	"os"
	"path/filepath"
	"time"

	"pegasus/netcore/clustertime"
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
	c.Must(os.WriteFile(file+".new", []byte(offset.String()), 0o644))
	c.Must(os.Rename(file+".new", file))
}
