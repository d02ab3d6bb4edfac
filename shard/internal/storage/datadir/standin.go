package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// A replica whose directory is missing may have a stand-in on another disk: a directory for its log
// records, which the shard log cannot retain indefinitely. The stand-in is merged into the
// replica's directory when that returns.
const standInSuffix = ".away"

// StandIn returns the location of a missing replica's stand-in. It creates nothing.
func (s *Set) StandIn(g proto.GPID) Replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at, ok := s.traces.StandIns[g]; ok {
		return at
	}
	for _, d := range s.dirs {
		if !d.failed.Load() {
			return d.standIn(g)
		}
	}
	return s.dirs[0].standIn(g)
}

func (d *Dir) standIn(g proto.GPID) Replica {
	return Replica{Path: filepath.Join(d.Path, ReplicasDir, g.String()+standInSuffix), files: d.files}
}

// IsStandIn reports whether r is a stand-in rather than a replica.
func (r Replica) IsStandIn() bool { return strings.HasSuffix(r.Path, standInSuffix) }

// Replace moves a stand-in's records into the replica's returned directory, and removes the
// stand-in. It reports whether the directory then has a salvage file.
func (r Replica) Replace(standIn Replica) (salvaged bool, err error) {
	if !exists(standIn.Path) {
		return exists(r.Salvage()), nil
	}
	if !exists(r.Salvage()) {
		if err := copyFile(standIn.Salvage(), r.Salvage()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	if err := os.RemoveAll(standIn.Path); err != nil {
		return false, err
	}
	return exists(r.Salvage()), disk.OS().SyncDir(filepath.Dir(standIn.Path))
}

// copyFile copies a file to another disk, durably: it is there as a whole or not at all.
func copyFile(from, to string) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return disk.WriteFile(disk.OS(), to, b)
}

// traces are the entries other than replicas that a scan has found.
type traces struct {
	StandIns map[proto.GPID]Replica
	Aside    map[proto.GPID]bool // a directory of the replica was set aside
}

func newTraces() traces {
	return traces{StandIns: map[proto.GPID]Replica{}, Aside: map[proto.GPID]bool{}}
}

// note records a directory entry that is not a replica.
func (t *traces) note(d *Dir, dir, name string) {
	if id, ok := strings.CutSuffix(name, standInSuffix); ok {
		if g, ok := ParseGPID(id); ok {
			t.StandIns[g] = Replica{Path: filepath.Join(dir, name), files: d.files}
		}
		return
	}
	if id, _, ok := strings.Cut(strings.TrimPrefix(name, emptiedPrefix), replicaSuffix+"."); ok {
		if g, ok := ParseGPID(id); ok {
			t.Aside[g] = true
		}
	}
}

// StandIns returns the stand-ins that the last scan found.
func (s *Set) StandIns() map[proto.GPID]Replica { return s.traces.StandIns }

// Explains reports whether the replica was set aside on this server, which explains log records
// without a directory. That is inconclusive while one of the server's directories is out of use.
func (s *Set) Explains(g proto.GPID) bool {
	return s.traces.Aside[g] && !s.partial && s.Missing() == ""
}
