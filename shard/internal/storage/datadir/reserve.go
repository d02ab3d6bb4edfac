package datadir

import (
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"pegasus/netcore/disk"
)

// Serving reads takes a little space: a store writes a few files when it opens, and a replica must
// record every new ballot. So each data directory keeps a reserve file, and gives up pieces of it
// when something else has filled the disk. It grows back when the disk has space again.
const (
	// ReserveFile holds no data and may be deleted.
	ReserveFile = ".reserve"

	// The reserve lasts for several restarts. It takes at most a twentieth of the disk.
	reserveBase       = 8 << 20
	reservePerReplica = 128 << 10

	// Free space for a start, for opening one store, and for writing one record.
	startRoom           = 2 << 20
	startRoomPerReplica = 64 << 10
	storeRoom           = 512 << 10
	recordRoom          = 64 << 10
)

// reserveMu serializes the releases, so that concurrent ones do not undo each other.
var reserveMu sync.Mutex

// makeRoom shrinks the reserve file of a data directory until want bytes are free or it is empty.
// Errors are ignored: the write that needs the space reports its own.
func makeRoom(dir string, want int64) {
	if space, err := disk.OS().Space(dir); err != nil || space.Available >= want {
		return
	}
	reserveMu.Lock()
	defer reserveMu.Unlock()
	space, err := disk.OS().Space(dir)
	if err != nil || space.Available >= want {
		return
	}
	f, err := os.OpenFile(filepath.Join(dir, ReserveFile), os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && f.Truncate(max(info.Size()-(want-space.Available), 0)) == nil {
		_ = f.Sync() // journaling file systems reuse blocks only after a commit
	}
}

// makeStartRoom frees the space that a start needs in a data directory.
func makeStartRoom(dir string) {
	replicas, _ := disk.OS().List(filepath.Join(dir, ReplicasDir)) // there are none in a new directory
	makeRoom(dir, startRoom+int64(len(replicas))*startRoomPerReplica)
}

// MakeRoom frees the space for opening the replica's store if the disk is full. It blocks.
func (r Replica) MakeRoom() { makeRoom(r.dataDir(), storeRoom) }

func (r Replica) dataDir() string { return filepath.Dir(filepath.Dir(r.Path)) }

// CanOpenStore reports whether the directory has, or can make, the space for opening a store.
func (d *Dir) CanOpenStore() bool { return d.Available()+d.reserved.Load() >= storeRoom }

// keepReserve grows the reserve file to its size, unless that would make the disk count as full.
func (h *Health) keepReserve(d *Dir) {
	if d == h.logs || d.failed.Load() {
		return
	}
	name, size := filepath.Join(d.Path, ReserveFile), int64(0)
	if info, err := os.Stat(name); err == nil {
		size = info.Size()
	}
	d.reserved.Store(size)
	h.set.mu.Lock()
	replicas := int64(len(d.replicas))
	h.set.mu.Unlock()
	want := min(reserveBase+replicas*reservePerReplica, d.Capacity()/20)
	if size >= want || d.Shortage() > Ample || d.Available() < h.watermark(d.Capacity())+2*want {
		return
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return
	}
	defer f.Close()
	_ = syscall.Fallocate(int(f.Fd()), 0, 0, want) // not all file systems can reserve space
}
