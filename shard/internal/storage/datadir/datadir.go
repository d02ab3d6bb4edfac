// Package datadir manages the data directories of a replica server: which replica lies where, what
// a replica's directory holds besides its store, how much room there is, which disks have failed,
// and what was set aside and for how long it stays.
//
// It knows nothing of loops, consensus or open stores. Event loops ask it when a replica is
// created, moved or removed; on the data path they read an atomic flag of Health.
package datadir

import (
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// Spec names a data directory. The tag is what metas and operators call it.
type Spec struct{ Tag, Path string }

// WithTags gives tags to directories that have none: disk1, disk2 and so on, by their place in the
// list.
func WithTags(specs ...Spec) []Spec {
	tagged := slices.Clone(specs)
	for i := range tagged {
		if tagged[i].Tag == "" {
			tagged[i].Tag = "disk" + strconv.Itoa(i+1)
		}
	}
	return tagged
}

// Status is disk_status of the Apache protocol.
type Status int32

const (
	Normal Status = 0
	Full   Status = 1 // SPACE_INSUFFICIENT
	Failed Status = 2 // IO_ERROR
)

// Dir is a data directory or, with an empty tag, the directory of the shard logs, which all
// replicas need.
type Dir struct {
	Path string
	Tag  string

	replicas map[proto.GPID]struct{} // guarded by Set.mu
	files    disk.FS                 // nil: none is encrypted

	shortage  atomic.Uint32
	failed    atomic.Bool // until the process ends, unless the directory was missing and returns
	away      atomic.Pointer[string]
	suspect   atomic.Bool               // a store on it failed: probe it soon
	busy      atomic.Pointer[time.Time] // start of the look or probe under way
	capacity  atomic.Int64
	available atomic.Int64
	reserved  atomic.Int64 // size of ReserveFile
}

func newDir(spec Spec) *Dir {
	return &Dir{Path: spec.Path, Tag: spec.Tag, replicas: map[proto.GPID]struct{}{}}
}

// logsTag names the directory of the logs to metas and in metrics. No data directory can have that
// tag.
const logsTag = "(log)"

// Name is the tag, also of the directory of the logs.
func (d *Dir) Name() string {
	if d.Tag == "" {
		return logsTag
	}
	return d.Tag
}

// Status is the present state of the directory's disk.
func (d *Dir) Status() Status {
	switch {
	case d.failed.Load():
		return Failed
	case d.Shortage() > Ample:
		return Full
	}
	return Normal
}

// Shortage says which writes a disk still takes. The values ascend by severity.
type Shortage uint32

const (
	Ample     Shortage = iota // all writes
	InReserve                 // the disk is full, but deletes may use its reserve
	Exhausted                 // no writes
)

// Shortage returns the result of the last check.
func (d *Dir) Shortage() Shortage { return Shortage(d.shortage.Load()) }

// Waiting returns how long the current check or probe of the disk has taken; 0 without one.
func (d *Dir) Waiting() time.Duration {
	if since := d.busy.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

// Capacity is the size of the disk in bytes, as last seen.
func (d *Dir) Capacity() int64 { return d.capacity.Load() }

// Available is the number of bytes that were free on the disk at the last check.
func (d *Dir) Available() int64 { return d.available.Load() }

// Replica is the place of a replica in this directory, whether it is there or not.
func (d *Dir) Replica(g proto.GPID) Replica {
	return Replica{Path: filepath.Join(d.Path, ReplicasDir, g.String()+replicaSuffix), Tag: d.Tag, files: d.files}
}

// Set is the data directories of a server and the replicas in each. It may be used from any
// goroutine. A directory never leaves it while the server runs.
type Set struct {
	// FS is the file system below the encryption. It may be replaced before Open.
	FS disk.FS

	mu     sync.Mutex
	dirs   []*Dir // replaced whole when one is added
	locks  locks
	tables map[proto.GPID]proto.TableIdentity // see FoundTable

	// The merged content of the node.json files, and the server's address; guarded by locks.mu.
	homes  directoryList
	server string

	secrets secrets

	nearlyFull chan *Dir // from Health.Watch to the Cleaner

	// Findings of the start, which are read only then.
	partial bool // a data directory that the server has used is not in its configuration
	traces  traces
}

// NewSet makes a set of directories, of which nothing is known yet; see Open and Scan.
func NewSet(specs []Spec) *Set {
	s := &Set{FS: disk.OS(), tables: map[proto.GPID]proto.TableIdentity{}, nearlyFull: make(chan *Dir)}
	for _, spec := range WithTags(specs...) {
		s.dirs = append(s.dirs, newDir(spec))
	}
	return s
}

// All returns the directories; the slice must not be changed.
func (s *Set) All() []*Dir {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dirs
}

// ByTag returns the directory with that tag, or nil.
func (s *Set) ByTag(tag string) *Dir {
	for _, d := range s.All() {
		if d.Tag == tag {
			return d
		}
	}
	return nil
}

// Place chooses the directory for a new replica. It keeps the choice of an earlier attempt;
// otherwise it takes the healthy directory with the fewest replicas of the table, then the fewest
// replicas overall, then the most space. ok is false if there is none.
func (s *Set) Place(g proto.GPID) (at Replica, ok bool) {
	if at, ok := s.Find(g); ok {
		return at, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var best *Dir
	bestOfTable := 0
	for _, d := range s.dirs {
		if d.Status() != Normal {
			continue
		}
		ofTable := 0
		for other := range d.replicas {
			if other.App == g.App {
				ofTable++
			}
		}
		if best == nil || ofTable < bestOfTable || ofTable == bestOfTable && (len(d.replicas) < len(best.replicas) ||
			len(d.replicas) == len(best.replicas) && d.Available() > best.Available()) {
			best, bestOfTable = d, ofTable
		}
	}
	if best == nil {
		return Replica{}, false
	}
	best.replicas[g] = struct{}{}
	return best.Replica(g), true
}

// CanPlace reports whether a new replica would find a place.
func (s *Set) CanPlace() bool {
	return slices.ContainsFunc(s.All(), func(d *Dir) bool { return d.Status() == Normal })
}

// Find returns where the files of a replica are.
func (s *Set) Find(g proto.GPID) (Replica, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.dirs {
		if _, ok := d.replicas[g]; ok {
			return d.Replica(g), true
		}
	}
	return Replica{}, false
}

// Moved records that the files of a replica are in the directory with that tag, and nowhere else.
func (s *Set) Moved(g proto.GPID, tag string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.dirs {
		delete(d.replicas, g)
		if d.Tag == tag {
			d.replicas[g] = struct{}{}
		}
	}
}

// Removed records that the files of a replica are gone.
func (s *Set) Removed(g proto.GPID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.tables, g)
	for _, d := range s.dirs {
		delete(d.replicas, g)
	}
}

// In lists the replicas in a directory.
func (s *Set) In(d *Dir) []proto.GPID {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]proto.GPID, 0, len(d.replicas))
	for g := range d.replicas {
		list = append(list, g)
	}
	return list
}
