package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// The directory of a retired replica is renamed with the time in unix microseconds and a suffix,
// and removed only after days: it is the last protection against data loss by an operator's
// mistake. The suffixes are those of Apache Pegasus. The time in the name is by the local clock and
// only makes it unique; see stampFile.

// Aside says why a directory was set aside.
type Aside string

const (
	AsFailed   Aside = ".err"              // with the reason inside
	AsGarbage  Aside = ".gar"              // discarded by the meta leader
	AsOriginal Aside = ".disk.migrate.ori" // the replica has moved to another disk
	// AsExpendable is garbage that is deleted before its retention ends if its disk is nearly full.
	AsExpendable Aside = ".expendable.gar"
	// AsQuarantined marks a replica that may hold data which no other has. It has the reason
	// inside, and only an operator deletes it.
	AsQuarantined Aside = ".quarantined"
	// AsUndecided marks log records that a replica had to give up, see Replica.Undecided.
	AsUndecided Aside = ".undecided"
	// AsDamagedLog marks the copy of a damaged log, see Replica.KeepLogCopy.
	AsDamagedLog Aside = ".damaged-log"
)

// suffixMoving marks a copy that is being made for a move to another disk.
const suffixMoving = ".disk.migrate.tmp"

// Copy returns the temporary location of a replica that is moving to r.
func (r Replica) Copy() Replica {
	return Replica{Path: r.Path + suffixMoving, Tag: r.Tag, files: r.files}
}

// SetAside renames the directory so that it is not taken for a replica, and writes the reason, if
// any, into it.
func (r Replica) SetAside(why Aside, reason string) error {
	if reason != "" {
		if err := writeReason(r.Path, reason); err != nil {
			return err
		}
	}
	if err := removeStamp(r.Path); err != nil {
		return err
	}
	name := fmt.Sprintf("%s.%d%s", r.Path, time.Now().UnixMicro(), why)
	return errors.Join(os.Rename(r.Path, name), disk.OS().SyncDir(filepath.Dir(r.Path)))
}

func writeReason(dir, reason string) error {
	return os.WriteFile(filepath.Join(dir, "reason.txt"), []byte(reason+"\n"), 0o644)
}

// Undecided creates a directory beside the replica for some of its log records, with the reason
// inside. Only an operator deletes it. The name has the first decree and the time of the last
// record, so a repeated attempt reuses it. It lacks ".pegasus", which would mean that the replica
// itself was set aside; see Set.Explains.
func (r Replica) Undecided(first proto.Decree, timestamp int64, reason string) (path string, err error) {
	path = fmt.Sprintf("%s.%d.%d%s", strings.TrimSuffix(r.Path, replicaSuffix), first, timestamp, AsUndecided)
	if err := os.Mkdir(path, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return path, err
	}
	return path, errors.Join(writeReason(path, reason), disk.OS().SyncDir(filepath.Dir(path)))
}

// IsAside reports whether name is that of a failed, discarded, quarantined or undecided directory,
// or of the copy of a damaged log.
func IsAside(name string) bool {
	return strings.HasSuffix(name, string(AsFailed)) || strings.HasSuffix(name, string(AsGarbage)) ||
		strings.HasSuffix(name, string(AsQuarantined)) || strings.HasSuffix(name, string(AsUndecided)) ||
		strings.HasSuffix(name, string(AsDamagedLog))
}

// setAsideAs reports whether name is one that SetAside gives for that reason.
func setAsideAs(name string, why Aside) bool {
	base, ok := strings.CutSuffix(strings.TrimPrefix(name, emptiedPrefix), string(why))
	dot := strings.LastIndexByte(base, '.')
	if !ok || dot < 0 {
		return false
	}
	_, ok = ParseName(strings.Replace(base[:dot], standInSuffix, replicaSuffix, 1))
	_, err := strconv.ParseInt(base[dot+1:], 10, 64)
	return ok && err == nil
}

// Retention is how long directories that were set aside are kept; 0 means forever.
type Retention struct{ Failed, Garbage, Originals time.Duration }

// cleanInterval is the longest time between two scans for expired directories.
const cleanInterval = 10 * time.Minute

// interval returns the time between scans, short enough that no directory stays much past its
// retention.
func (r Retention) interval() time.Duration {
	every := cleanInterval
	for _, keep := range []time.Duration{r.Failed, r.Garbage, r.Originals} {
		if keep > 0 {
			every = min(every, keep)
		}
	}
	return max(every, time.Second)
}

// clean removes the expired directories. It blocks.
func (c *Cleaner) clean(now clustertime.Time, r Retention) (removed int, err error) {
	if !now.Confirmed {
		return 0, nil
	}
	var errs []error
	for _, d := range c.set.All() {
		if d.failed.Load() {
			continue
		}
		dir := filepath.Join(d.Path, ReplicasDir)
		entries, err := os.ReadDir(dir)
		errs = append(errs, err)
		for _, e := range entries {
			for why, keep := range map[Aside]time.Duration{AsFailed: r.Failed, AsOriginal: r.Originals, AsGarbage: r.Garbage, AsExpendable: r.Garbage} {
				// Stamped also if it is kept forever, because the retention may change.
				path := filepath.Join(dir, e.Name())
				if !setAsideAs(e.Name(), why) || !c.ages.expired(path, keep, now) || keep == 0 {
					continue
				}
				errs = append(errs, os.RemoveAll(path))
				delete(c.ages, path)
				removed++
			}
		}
	}
	return removed, errors.Join(errs...)
}

// emptiedPrefix marks an expendable directory whose files are deleted. It stays for its retention,
// because the log may still have records of the replica; see Set.Explains.
const emptiedPrefix = "emptied-"

// relieve empties the expendable directories of a disk that is nearly full. It blocks. After an
// error the next call tries again.
func (c *Cleaner) relieve(d *Dir) {
	dir := filepath.Join(d.Path, ReplicasDir)
	entries, _ := os.ReadDir(dir) // clean reports an error
	for _, e := range entries {
		if !setAsideAs(e.Name(), AsExpendable) {
			continue
		}
		path, emptied := filepath.Join(dir, e.Name()), filepath.Join(dir, emptiedPrefix+strings.TrimPrefix(e.Name(), emptiedPrefix))
		if path != emptied && os.Rename(path, emptied) == nil {
			delete(c.ages, path)
			c.logger.Info("deleting a discarded replica early, because its disk is nearly full", zap.String("dir", path))
		}
		files, _ := os.ReadDir(emptied)
		for _, f := range files {
			if f.Name() != stampFile {
				_ = os.RemoveAll(filepath.Join(emptied, f.Name()))
			}
		}
	}
}

// Cleaner removes expired directories. The retention may be changed at run time, from any
// goroutine.
type Cleaner struct {
	set    *Set
	clock  *clustertime.Clock
	ages   ages // of Run
	logger *zap.Logger

	mu        sync.Mutex
	retention Retention
	changed   chan struct{} // has room for one
}

// NewCleaner makes a cleaner; Run does the work.
func NewCleaner(set *Set, r Retention, clock *clustertime.Clock, logger *zap.Logger) *Cleaner {
	return &Cleaner{set: set, clock: clock, ages: ages{}, logger: logger, retention: r, changed: make(chan struct{}, 1)}
}

// Retention returns the current retention.
func (c *Cleaner) Retention() Retention {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.retention
}

// Change changes the retention. Directories that have expired under the new one are removed soon.
func (c *Cleaner) Change(change func(*Retention)) {
	c.mu.Lock()
	change(&c.retention)
	c.mu.Unlock()
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// Run removes expired directories until stop is closed.
func (c *Cleaner) Run(stop <-chan struct{}) {
	for {
		r, now := c.Retention(), c.clock.Read()
		switch removed, err := c.clean(now, r); {
		case err != nil:
			c.logger.Warn("cannot delete expired replica directories (*.err, *.gar)", zap.Error(err))
		case removed > 0:
			c.logger.Info("deleted expired replica directories (*.err, *.gar)", zap.Int("count", removed))
		}
		wait := r.interval()
		if !now.Confirmed { // or a server that restarts often would never clean
			wait = time.Second
		}
		if !c.await(time.After(wait), stop) {
			return
		}
	}
}

// await relieves nearly full disks until the next scan is due. It returns false after a stop.
func (c *Cleaner) await(due <-chan time.Time, stop <-chan struct{}) bool {
	for {
		select {
		case d := <-c.set.nearlyFull:
			c.relieve(d)
		case <-due:
			return true
		case <-c.changed:
			return true
		case <-stop:
			return false
		}
	}
}
