package journal

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"pegasus/netcore/disk"
	"pegasus/netcore/health/stall"
)

const (
	// probePeriod is short enough for an idle member to detect a common stall before the leader
	// decides about its own.
	probePeriod = 2 * time.Second
	probeFile   = ".probe"
	// A disk counts as full with less than a twentieth of its size free, or lowSpace if that is
	// less.
	lowSpace = 64 << 20
)

// DiskState describes the disk of a member. The zero value is a healthy disk.
type DiskState struct {
	// Stalled: writes do not complete. Withdrawn: the member has left the group to the others.
	Stalled, Withdrawn bool
	// Full and Failed are the errors of a disk without space and of one that does not work.
	Full, Failed error
}

// Disk returns the state of this member's disk. It does not block.
func (j *Journal) Disk() DiskState {
	w := j.disk
	w.mu.Lock()
	defer w.mu.Unlock()
	s := DiskState{Stalled: w.verdict.Alarm, Withdrawn: w.verdict.Withdrawn}
	if err := cmp.Or(w.probing.err, w.storing.err); errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		s.Full = err
	} else if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
		s.Failed = err
	}
	return s
}

// diskWatch times the writes of the log, and probes the disk so that an idle member knows its
// state too.
type diskWatch struct {
	dir         string
	base        time.Time
	beforeWrite func() error
	// successor is the leadership that a withdrawn member has learned from the others.
	successor atomic.Pointer[Status]

	mu               sync.Mutex
	storing, probing operation
	detector         *stall.Detector[string]
	verdict          stall.Verdict
}

// operation is the state of a kind of write, of which one runs at a time.
type operation struct {
	since int64 // 0 while none runs
	err   error // of the last one
}

func newDiskWatch(cfg *Config) *diskWatch {
	return &diskWatch{dir: cfg.Dir, base: time.Now(), beforeWrite: cfg.beforeWrite, detector: stall.NewDetector[string](stall.Majority)}
}

func (w *diskWatch) now() int64 { return int64(time.Since(w.base)) + 1 }

func (w *diskWatch) timed(op *operation, write func() error) (err error) {
	w.mu.Lock()
	op.since = w.now()
	w.mu.Unlock()
	if w.beforeWrite != nil {
		err = w.beforeWrite()
	}
	if err == nil {
		err = write()
	}
	w.mu.Lock()
	*op = operation{err: err}
	w.mu.Unlock()
	return err
}

func (w *diskWatch) observe() stall.Verdict {
	w.mu.Lock()
	defer w.mu.Unlock()
	a, b := w.storing.since, w.probing.since
	w.verdict = w.detector.Observe(w.now(), min(cmp.Or(a, b), cmp.Or(b, a)))
	return w.verdict
}

func (w *diskWatch) lastVerdict() stall.Verdict {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.verdict
}

func (w *diskWatch) heard(id string, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.detector.Heard(id, delay, w.now())
}

func (w *diskWatch) probeUntil(stop <-chan struct{}) {
	tick := time.NewTicker(probePeriod)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = w.timed(&w.probing, w.probe) // Disk reports the error
		case <-stop:
			return
		}
	}
}

// probe overwrites a small file in place, which spares the file system a journal commit.
func (w *diskWatch) probe() error {
	f, err := os.OpenFile(filepath.Join(w.dir, probeFile), os.O_WRONLY|os.O_CREATE|syscall.O_DSYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("probe\n")
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	space, err := disk.OS().Space(w.dir)
	if err == nil && space.Available < min(space.Total/20, lowSpace) {
		return fmt.Errorf("%d KiB are free: %w", space.Available>>10, syscall.ENOSPC)
	}
	return err
}

// timedLog is a log whose writes are watched.
type timedLog struct {
	raft.LogStore
	watch *diskWatch
}

// StoreLogs implements raft.LogStore.
func (s timedLog) StoreLogs(logs []*raft.Log) error {
	return s.watch.timed(&s.watch.storing, func() error { return s.LogStore.StoreLogs(logs) })
}

// StoreLog implements raft.LogStore.
func (s timedLog) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }
