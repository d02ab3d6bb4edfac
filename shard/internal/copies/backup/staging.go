package backup

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// A restore is staged next to the replica's directory, under a name that is not taken for a
// replica. The files survive a restart, so that they need not be downloaded again. Abandoned
// staging directories are removed.

const (
	stagingSuffix = ".restoring"
	keepStaging   = time.Hour
	sweepEvery    = 10 * time.Minute
)

func stagingDirs(d *datadir.Dir) []string {
	names, err := filepath.Glob(filepath.Join(d.Path, datadir.ReplicasDir, "*"+stagingSuffix))
	if err != nil {
		return nil // only a pattern can be wrong
	}
	return names
}

func stagedReplica(dir string) (proto.GPID, bool) {
	return datadir.ParseName(strings.TrimSuffix(filepath.Base(dir), stagingSuffix))
}

// findBegun finds the staging directories of an earlier process.
func findBegun(dirs *datadir.Set) map[proto.GPID]string {
	begun := map[proto.GPID]string{}
	for _, d := range dirs.All() {
		for _, dir := range stagingDirs(d) {
			if g, ok := stagedReplica(dir); ok {
				begun[g] = d.Tag
			}
		}
	}
	return begun
}

// Begun returns the tag of the data directory that holds the staged files of a replica.
func (s *Server) Begun(g proto.GPID) (tag string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tag, ok = s.begun[g]
	return tag, ok
}

// Place chooses the directory of a replica that is to be restored, preferring one where an earlier
// run began its download.
func (s *Server) Place(g proto.GPID) (datadir.Replica, bool) {
	dirs := s.o.Dirs
	if tag, ok := s.Begun(g); ok {
		if _, taken := dirs.Find(g); !taken && dirs.ByTag(tag) != nil && dirs.ByTag(tag).Status() == datadir.Normal {
			dirs.Moved(g, tag)
		}
	}
	return dirs.Place(g)
}

// restoring marks the staged files of a replica as in use or not.
func (s *Server) restoring(g proto.GPID, active bool) {
	s.staging.Lock()
	defer s.staging.Unlock()
	s.active[g] = active
	if !active {
		delete(s.active, g)
	}
}

// ended records which disk holds the staged files for the next attempt. tag is empty if there are
// none.
func (s *Server) ended(g proto.GPID, tag string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun[g] = tag
	if tag == "" {
		delete(s.begun, g)
	}
}

// sweep periodically removes abandoned staging directories. Their age is counted in sweeps, since
// the times of files come from a clock that may be wrong.
func (s *Server) sweep() {
	var unused map[string]time.Duration
	ticker := time.NewTicker(sweepEvery)
	defer ticker.Stop()
	for {
		select {
		case <-s.life.Done():
			return
		case <-ticker.C:
			unused = s.sweepOnce(unused)
		}
	}
}

// sweepOnce takes and returns for how long each staging directory has been seen unused.
func (s *Server) sweepOnce(before map[string]time.Duration) map[string]time.Duration {
	unused := map[string]time.Duration{}
	for _, d := range s.o.Dirs.All() {
		for _, dir := range stagingDirs(d) {
			g, ok := stagedReplica(dir)
			// Under the lock, so that no restore begins in it meanwhile.
			s.staging.Lock()
			if ok && !s.active[g] {
				unused[dir] = before[dir] + sweepEvery
			}
			if unused[dir] > keepStaging {
				s.ended(g, "")
				if err := os.RemoveAll(dir); err != nil {
					s.o.Logger.Warn("cannot remove the files of an abandoned restore", zap.String("dir", dir), zap.Error(err))
				}
			}
			s.staging.Unlock()
		}
	}
	return unused
}
