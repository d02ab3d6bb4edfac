package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// JoinCluster writes the UUID and version of the cluster into every data and log directory.
// It blocks.
func (s *Set) JoinCluster(id proto.ClusterUUID, v proto.ClusterVersion) error {
	s.locks.mu.Lock()
	defer s.locks.mu.Unlock()
	s.homes.cluster, s.homes.version = id, max(s.homes.version, v)
	err := s.writeDirectoryList()
	if NoSpace(err) { // replicas wait for this write, as for that of their records
		for _, k := range s.homes.known {
			makeRoom(k.Path, recordRoom)
		}
		err = s.writeDirectoryList()
	}
	return err
}

// WriteNote writes FlushedFile or SalvagedFile, if the replica's data directory has cluster version
// 7. A missing note claims nothing, so it is not synced and an error is ignored. It blocks.
func (r Replica) WriteNote(name string, text []byte) {
	who, _ := readIdentity(filepath.Dir(filepath.Dir(r.Path))) // Open has reported any error
	if who.Version.Version >= clusterversion.StoreNotes {
		_ = os.WriteFile(filepath.Join(r.Store(), name), text, 0o644)
	}
}

// TableIdentity identifies the table that the record's replica belongs to.
func (r *Record) TableIdentity() proto.TableIdentity {
	return proto.TableIdentity{AppID: r.AppID, UUID: r.Table, Created: r.CreateSecond}
}

// TableIdentity reads the identity of the replica's table. It is zero if the record cannot be read,
// and then the replica cannot be opened either.
func (r Replica) TableIdentity() proto.TableIdentity {
	record, err := r.ReadRecord()
	if err != nil {
		return proto.TableIdentity{}
	}
	return record.TableIdentity()
}

// noteTables remembers the tables of replicas that were found on a disk.
func (s *Set) noteTables(found map[proto.GPID]Replica) {
	for g, at := range found {
		table := at.TableIdentity()
		s.mu.Lock()
		s.tables[g] = table
		s.mu.Unlock()
	}
}

// FoundTable identifies the table of a replica as Scan or Return found it. It is zero for a replica
// that was made since.
func (s *Set) FoundTable(g proto.GPID) proto.TableIdentity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tables[g]
}

// Present returns the paths of the data directories that are not Away.
func (s *Set) Present() (paths []string) {
	for _, d := range s.All() {
		if d.Away() == "" {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// Quarantined lists the directories that were set aside AsQuarantined. It blocks.
func (s *Set) Quarantined() (paths []string) {
	for _, d := range s.All() {
		if d.failed.Load() {
			continue
		}
		dir := filepath.Join(d.Path, ReplicasDir)
		entries, _ := os.ReadDir(dir) // Health reports a disk that cannot be read
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), string(AsQuarantined)) {
				paths = append(paths, filepath.Join(dir, e.Name()))
			}
		}
	}
	return paths
}

// QuarantineWatch keeps the list of quarantined directories current. Its methods may be called from
// any goroutine.
type QuarantineWatch struct {
	set     *Set
	changed func()
	paths   atomic.Pointer[[]string]
	rescan  chan struct{} // has room for one
}

// NewQuarantineWatch returns a watch that calls changed when the list has changed.
func NewQuarantineWatch(set *Set, changed func()) *QuarantineWatch {
	w := &QuarantineWatch{set: set, changed: changed, rescan: make(chan struct{}, 1)}
	w.paths.Store(new([]string))
	return w
}

// Paths returns the directories as they were last found.
func (w *QuarantineWatch) Paths() []string { return *w.paths.Load() }

// Rescan has the disks read again, because a replica may have gone.
func (w *QuarantineWatch) Rescan() {
	select {
	case w.rescan <- struct{}{}:
	default:
	}
}

// Run reads the disks after Rescan, and regularly while there are quarantined directories, because
// operators delete them by hand.
func (w *QuarantineWatch) Run(stop <-chan struct{}) {
	const pause = time.Second
	for {
		paths := w.set.Quarantined()
		if old := w.paths.Swap(&paths); !slices.Equal(*old, paths) {
			w.changed()
		}
		select {
		case <-time.After(pause):
		case <-stop:
			return
		}
		if len(paths) > 0 {
			continue
		}
		select {
		case <-w.rescan:
		case <-stop:
			return
		}
	}
}
