package health

import (
	"sync/atomic"
	"time"

	"pegasus/netcore/loop"
	"pegasus/shard/internal/storage/recovery"
)

// filesInterval is how often a server counts its open files. The meta servers refuse tables that
// would exceed the server's limit.
const filesInterval = 3 * time.Second

// Files counts the open files of the process. The zero value is ready for Run.
type Files struct{ last atomic.Pointer[fileCount] }

type fileCount struct{ limit, more int64 }

// Run counts until stop is closed. Counting is slow on old kernels, so no loop does it.
func (f *Files) Run(stop <-chan struct{}) {
	t := time.NewTicker(filesInterval)
	defer t.Stop()
	for {
		if limit, err := loop.FileLimit(); err == nil {
			f.last.Store(&fileCount{limit: int64(limit), more: int64(recovery.Room(limit, loop.OpenFiles()))})
		}
		select {
		case <-t.C:
		case <-stop:
			return
		}
	}
}

// Room returns the open file limit and how many more replicas it allows, or zeros if unknown.
func (f *Files) Room() (limit, moreReplicas int64) {
	if c := f.last.Load(); c != nil {
		return c.limit, c.more
	}
	return 0, 0
}
