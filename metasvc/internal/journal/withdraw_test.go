package journal

import (
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"pegasus/netcore/testenv"
)

// faultyDisk stalls or fails the writes of a member.
type faultyDisk struct {
	frozen sync.RWMutex
	errno  atomic.Uintptr
}

func (d *faultyDisk) write() error {
	d.frozen.RLock()
	defer d.frozen.RUnlock()
	if errno := d.errno.Load(); errno != 0 {
		return syscall.Errno(errno)
	}
	return nil
}

func (d *faultyDisk) freeze(t *testing.T) (thaw func()) {
	d.frozen.Lock()
	thaw = sync.OnceFunc(d.frozen.Unlock)
	t.Cleanup(thaw)
	return thaw
}

func onFaultyDisks(t *testing.T, n int) (members, map[*member]*faultyDisk) {
	g, disks := newMembers(t, n, 0), map[*member]*faultyDisk{}
	for _, m := range g {
		m.close(t)
		disks[m] = &faultyDisk{}
		m.cfg.beforeWrite = disks[m].write
		m.start(t)
	}
	return g, disks
}

// commitOn proposes an entry until all the given members have it.
func (g members) commitOn(t *testing.T, entry string) {
	t.Helper()
	testenv.Eventually(t, entry+" is applied", func() bool {
		for _, m := range g {
			if _, ok := m.t.ready(); ok && !m.t.has(entry) {
				m.j.Propose([]byte(entry))
			}
		}
		return !slices.ContainsFunc(g, func(m *member) bool { return !m.t.has(entry) })
	})
}

func TestFullAndFailedDisk(t *testing.T) {
	t.Parallel()
	g, disks := onFaultyDisks(t, 1)
	g.leader(t)
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EIO, 0} {
		disks[g[0]].errno.Store(uintptr(errno))
		testenv.Eventually(t, "the state follows "+errno.Error(), func() bool {
			s := g[0].j.Disk()
			return (s.Full != nil) == (errno == syscall.ENOSPC) && (s.Failed != nil) == (errno == syscall.EIO)
		})
	}
}
