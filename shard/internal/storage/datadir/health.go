package datadir

import (
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// Health monitors the disks of the data directories and of the shard logs for free space and
// failures. It also tracks which other servers report a full disk.
//
// Replicas on a full disk reject writes with ERR_DISK_INSUFFICIENT. Reads continue, nothing is
// quarantined, and writes resume when there is space. (Reads stop if a store ran out of space
// before the watermark was noticed and writes had been acknowledged before they were applied; see
// package apply.) Deletes need space before they free any, so they may use the reserve, down to a
// floor that is kept for the log and for compactions.
//
// Three mechanisms provide this. First, the watermark: free space is checked every second, and
// below the watermark replicas reject writes while there is still room for the accepted ones.
// Second, a write needs all members, so every lease message says whether a disk that holds group
// members is full, and primaries reject writes for members on that server. (Acknowledgements cannot
// carry this: a full member receives nothing to acknowledge, and must be able to revoke the report.
// The price is that one full disk counts for all disks of its server until its members have left
// their groups.) Third, an operation that still gets ENOSPC waits and is retried: log writes,
// committed mutations, records and files.
//
// So one full server blocks writes in all its groups. The meta leader sees all disks, and after a
// while removes such a member if enough healthy members remain, handing over a primary first. The
// member returns when there is space. Until then its replica is kept, because copies matter now,
// unless the others have shrunk by deletes that it has missed.
//
// A probe detects failed disks: a small file is written, synced and removed every few seconds, and
// at once after a store got an I/O error. The replicas on a disk that fails its probe are marked
// failed; the others continue. Package watchdog detects a probe that hangs (Dir.Waiting).
type Health struct {
	// OnFailure is called when a data directory fails, once for each, and OnChange when the status
	// of one changes; both from any goroutine. They are set before anything is watched.
	OnFailure func(d *Dir, cause error)
	OnChange  func()

	fs      disk.FS
	reserve int64 // bytes; 0 = no watermark
	set     *Set
	logs    *Dir
	logger  *zap.Logger

	worst    atomic.Uint32 // the Shortage among the working disks of this server
	alert    atomic.Bool   // see ProbeOften
	degraded atomic.Bool   // a disk of this or of another server is full

	mu    sync.Mutex
	nodes map[proto.NodeID]Shortage // others that are full
}

const (
	// watchInterval is how often free space is checked.
	watchInterval = time.Second
	// probeEvery is the number of checks per probe.
	probeEvery = 10
	probeFile  = ".probe"
	// floorShare is the part of the reserve that deletes leave free.
	floorShare = 4
)

// NewHealth returns a monitor for the directories of set and the log directory. It keeps reserve
// bytes free on each.
func NewHealth(fsys disk.FS, reserve int64, set *Set, logs string, logger *zap.Logger) *Health {
	return &Health{
		fs: fsys, reserve: reserve, set: set, logs: newDir(Spec{Path: logs}), logger: logger,
		OnFailure: func(*Dir, error) {}, OnChange: func() {}, nodes: map[proto.NodeID]Shortage{},
	}
}

// Dirs returns the data directories, followed by the log directory.
func (h *Health) Dirs() []*Dir { return append(slices.Clone(h.set.All()), h.logs) }

// LogsApart reports whether the logs are on a disk without a data directory. It blocks.
func (h *Health) LogsApart() bool {
	var logs, data syscall.Stat_t
	if syscall.Stat(h.logs.Path, &logs) != nil {
		return false
	}
	return !slices.ContainsFunc(h.set.All(), func(d *Dir) bool { return syscall.Stat(d.Path, &data) == nil && data.Dev == logs.Dev })
}

// Watch monitors a directory until stop is closed. Each directory has its own goroutine, so that a
// hung disk does not stop the monitoring of the others.
func (h *Health) Watch(d *Dir, stop <-chan struct{}) {
	t := time.NewTicker(watchInterval)
	defer t.Stop()
	ownDisk := d != h.logs || h.LogsApart()
	for looks := 1; ; looks++ {
		began := time.Now()
		d.busy.Store(&began)
		h.Look(d)
		h.keepReserve(d)
		if d != h.logs && h.nearlyFull(d) {
			select {
			case h.set.nearlyFull <- d:
			default: // the Cleaner is busy, and the next look tries again
			}
		}
		if ownDisk && (looks%probeEvery == 0 || d.suspect.Swap(false) || h.alert.Load()) {
			h.probe(d)
		}
		d.busy.Store(nil)
		select {
		case <-t.C:
		case <-stop:
			return
		}
	}
}

// ProbeOften sets whether every look includes a probe, so that the speed of idle disks is known.
func (h *Health) ProbeOften(on bool) { h.alert.Store(on) }

// LookAll updates the free space of every directory.
func (h *Health) LookAll() {
	for _, d := range h.Dirs() {
		h.Look(d)
	}
}

// Look updates the free space of a directory. After an error the old values stay. It blocks.
func (h *Health) Look(d *Dir) {
	if d.failed.Load() {
		return
	}
	have, err := h.fs.Space(d.Path)
	if err != nil {
		h.logger.Warn("cannot read the free space of a disk", zap.String("dir", d.Path), zap.Error(err))
		d.suspect.Store(true)
		return
	}
	d.capacity.Store(have.Total)
	d.available.Store(have.Available)
	shortage, log, message := Ample, h.logger.Error, ""
	switch reserve := h.watermark(have.Total); {
	case have.Available < reserve/floorShare:
		shortage, message = Exhausted, "disk is full: rejecting writes, also deletes; limits.min_free_disk sets the reserve"
	case have.Available < reserve:
		shortage, message = InReserve, "disk is full: rejecting writes other than deletes; limits.min_free_disk sets the reserve"
	default:
		log, message = h.logger.Info, "disk has free space again: accepting writes"
	}
	if d.shortage.Swap(uint32(shortage)) == uint32(shortage) {
		return
	}
	log(message, zap.String("dir", d.Path), zap.Int64("available", have.Available))
	h.update()
	h.OnChange()
}

// watermark is the free space below which a disk of that size counts as full.
func (h *Health) watermark(total int64) int64 { return min(total/10, h.reserve) }

// nearlyFull reports whether a disk is full or has less than twice its reserve. Space is saved from
// then on, so that writes that have resumed do not stop again at once.
func (h *Health) nearlyFull(d *Dir) bool {
	return d.Shortage() > Ample || d.Available() < 2*h.watermark(d.Capacity())
}

// LogsNearlyFull is nearlyFull for the disk of the logs.
func (h *Health) LogsNearlyFull() bool { return h.nearlyFull(h.logs) }

// probe writes to a directory to check that it works. For the logs only the duration counts: their
// errors show in their own writes.
func (h *Health) probe(d *Dir) {
	if d.failed.Load() {
		return
	}
	name := filepath.Join(d.Path, probeFile)
	err := disk.WriteFile(h.fs, name, []byte("probe\n"))
	if err == nil {
		err = h.fs.Remove(name)
	}
	if err != nil && !Transient(err) && d != h.logs {
		h.Fail(d, err)
	}
}

// Fail marks a data directory as failed until the process ends.
func (h *Health) Fail(d *Dir, err error) {
	if d.failed.Swap(true) {
		return
	}
	h.logger.Error("disk failed: its replicas are closed, and copied again on other servers or disks", zap.String("dir", d.Path), zap.Error(err))
	h.update()
	h.OnFailure(d, err)
	h.OnChange()
}

// Suspect has a directory probed soon.
func (h *Health) Suspect(tag string) {
	if d := h.set.ByTag(tag); d != nil {
		d.suspect.Store(true)
	}
}

// MetNoSpace records an ENOSPC in the data directory with that tag, or in the log directory for "".
// The disk counts as exhausted until the next check.
func (h *Health) MetNoSpace(tag string) {
	for _, d := range h.Dirs() {
		if d.Tag == tag {
			d.shortage.Store(uint32(Exhausted))
		}
	}
	h.update()
}

func (h *Health) update() {
	h.mu.Lock()
	defer h.mu.Unlock()
	worst := Ample
	for _, d := range h.Dirs() {
		if !d.failed.Load() {
			worst = max(worst, d.Shortage())
		}
	}
	h.worst.Store(uint32(worst))
	h.degraded.Store(worst > Ample || len(h.nodes) > 0)
}

// Heard records whether another server reports a full disk, and whether that takes deletes.
func (h *Health) Heard(node proto.NodeID, full, takesDeletes bool) {
	if !full && !h.degraded.Load() {
		return
	}
	h.mu.Lock()
	if full && takesDeletes {
		h.nodes[node] = InReserve
	} else if full {
		h.nodes[node] = Exhausted
	} else {
		delete(h.nodes, node)
	}
	h.mu.Unlock()
	h.update()
}

// Degraded reports whether a disk is full, here or on another server. Normally the write path
// checks nothing else.
func (h *Health) Degraded() bool { return h.degraded.Load() }

// Full reports whether any disk of this server is full.
func (h *Health) Full() bool { return h.Worst() > Ample }

// Worst returns the worst shortage among the disks of this server.
func (h *Health) Worst() Shortage { return Shortage(h.worst.Load()) }

// LogsShortage returns the shortage of the disk of the logs.
func (h *Health) LogsShortage() Shortage { return h.logs.Shortage() }

// SpareReserve returns the bytes that background work may write to any disk: half of the least free
// space above the floor.
func (h *Health) SpareReserve() int64 {
	least := int64(math.MaxInt64)
	for _, d := range h.Dirs() {
		if !d.failed.Load() {
			least = min(least, d.Available()-h.watermark(d.Capacity())/floorShare)
		}
	}
	return least / 2
}

// FullFor reports whether replicas in the data directory with that tag lack space: there, or for
// the logs.
func (h *Health) FullFor(tag string) bool { return h.ShortageFor(tag) > Ample }

// ShortageFor returns the worse shortage of the data directory with that tag and of the logs.
func (h *Health) ShortageFor(tag string) Shortage {
	if !h.Full() {
		return Ample
	}
	if d := h.set.ByTag(tag); d != nil {
		return max(d.Shortage(), h.logs.Shortage())
	}
	return h.logs.Shortage()
}

// ShortageOf returns the worst shortage that one of these servers has reported.
func (h *Health) ShortageOf(nodes []proto.NodeID) (worst Shortage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, n := range nodes {
		worst = max(worst, h.nodes[n])
	}
	return worst
}

// Report describes the data directories to the meta servers, and with logs also that of the logs.
func (h *Health) Report(logs bool) (list []proto.DiskStatus) {
	dirs := h.set.All()
	if logs {
		dirs = h.Dirs()
	}
	for _, d := range dirs {
		list = append(list, proto.DiskStatus{
			Tag: d.Name(), Dir: d.Path, CapacityMB: d.Capacity() >> 20, AvailableMB: d.Available() >> 20, Status: int32(d.Status()),
		})
	}
	return list
}
