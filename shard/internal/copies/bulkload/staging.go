package bulkload

import (
	"os"
	"path/filepath"
	"strconv"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Files are staged in their replica's data directory, in a folder next to the replicas. They
// survive a restart. Abandoned files are removed.
const (
	stagingFolder = "loading"
	keepStaging   = time.Hour
	sweepEvery    = 10 * time.Minute
)

func stagingDir(d *datadir.Dir, g proto.GPID) string {
	return filepath.Join(d.Path, stagingFolder, g.String())
}

// sweep periodically removes abandoned files. Their expiry restarts with the server, so it needs
// only the monotonic clock.
func (s *Server) sweep() {
	ticker := time.NewTicker(sweepEvery)
	defer ticker.Stop()
	for {
		select {
		case <-s.life.Done():
			return
		case now := <-ticker.C:
			s.sweepOnce(now)
		}
	}
}

func (s *Server) staged(do func(dir string, g proto.GPID)) {
	for _, d := range s.o.Dirs.All() {
		entries, err := os.ReadDir(filepath.Join(d.Path, stagingFolder))
		if err != nil {
			continue // nothing was ever loaded there, or the disk has failed
		}
		for _, e := range entries {
			if g, ok := datadir.ParseGPID(e.Name()); ok {
				do(stagingDir(d, g), g)
			}
		}
	}
}

// sweepOnce removes the files that sweeps have found unused for keepStaging.
func (s *Server) sweepOnce(now time.Time) {
	s.staged(func(dir string, g proto.GPID) {
		if s.unusedFor(g, now) >= keepStaging {
			s.discard(dir, g)
		}
	})
}

// unusedFor returns the time since a sweep first found the files of a replica without a member.
func (s *Server) unusedFor(g proto.GPID, now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.unused[g]; !known || s.members[g] != nil {
		s.unused[g] = now
	}
	return now.Sub(s.unused[g])
}

// makeRoom removes the unused files of other loads, such as those of a dropped table, before they
// expire.
func (s *Server) makeRoom(load int64) {
	s.staged(func(dir string, g proto.GPID) {
		if _, err := os.Stat(filepath.Join(dir, strconv.FormatInt(load, 10))); err != nil {
			s.discard(dir, g)
		}
	})
}

// discard removes the files of a replica unless a member is using them.
func (s *Server) discard(dir string, g proto.GPID) {
	s.mu.Lock() // so that no member starts using them meanwhile
	defer s.mu.Unlock()
	if s.members[g] != nil {
		return
	}
	s.room.giveUp(g)
	delete(s.unused, g)
	if err := os.RemoveAll(dir); err != nil {
		s.o.Logger.Warn("cannot remove the files of an abandoned bulk load", zap.String("dir", dir), zap.Error(err))
	}
}
