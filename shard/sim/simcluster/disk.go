package simcluster

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// diskSize is small, because a server allocates a twentieth of it as its reserve. The checkpoint of
// the largest replica must fit.
const diskSize = 8 << 20

// DiskTags name the data directories of a replica server.
var DiskTags = []string{"data", "second"}

// Disk is the storage of a replica server. Its logs are in a disk.Mem, which models a power loss. The
// other files are replaced atomically, and are in a real directory.
type Disk struct {
	dir       string
	tags      []string
	logs      *disk.Mem
	syncTime  time.Duration // the mean
	coldShare float64

	mu      sync.Mutex
	rand    *rand.Rand
	delay   time.Duration // of every access
	stores  []*mem.Store  // of the running server
	fills   int
	crowded int64 // see Crowd: the size of the replicas at which half of the reserve is free
}

func newDisk(dir string, seed uint64, o *Options) *Disk {
	d := &Disk{dir: dir, logs: disk.NewMem(seed), rand: rand.New(rand.NewPCG(seed, 0)), syncTime: o.SyncTime, coldShare: o.ColdShare}
	d.tags = DiskTags[:1]
	if o.TwoDisks {
		d.tags = DiskTags
	}
	// A server creates the directory of the logs in the real one. Neither call fails without a fault.
	logs := d.logsDir()
	_ = d.logs.MkdirAll(logs)
	for ; logs != "/"; logs = filepath.Dir(logs) {
		_ = d.logs.SyncDir(filepath.Dir(logs))
	}
	return d
}

// Slow lengthens every sync and cold read until the returned function is called.
func (d *Disk) Slow(by time.Duration) (heal func()) {
	d.locked(func() { d.delay += by })
	return func() { d.locked(func() { d.delay -= by }) }
}

// Fill leaves no space for new files until the returned function is called.
func (d *Disk) Fill() (heal func()) {
	d.locked(func() { d.fills++ })
	return func() { d.locked(func() { d.fills-- }) }
}

// Crowd has other data take all free space and half of the reserve, until the returned function is
// called. The space that replicas give up meanwhile is free.
func (d *Disk) Crowd() (heal func()) {
	size := d.ReplicaBytes()
	d.locked(func() { d.crowded = size + 1 })
	return func() { d.locked(func() { d.crowded = 0 }) }
}

// ReplicaBytes returns the size of the files of all replicas, also of discarded ones.
func (d *Disk) ReplicaBytes() (size int64) {
	files, _ := filepath.Glob(filepath.Join(d.dir, "*", datadir.ReplicasDir, "*", "*", "*")) // the pattern is valid
	for _, name := range files {
		if info, err := os.Stat(name); err == nil {
			size += info.Size()
		}
	}
	return size
}

// StallStores makes the open stores refuse writes, as when compactions lag behind, until the returned
// function is called.
func (d *Disk) StallStores() (heal func()) {
	var stalled []*mem.Store
	d.locked(func() { stalled = d.stores })
	for _, s := range stalled {
		s.Stall()
	}
	return func() {
		for _, s := range stalled {
			s.Resume()
		}
	}
}

// CompactStores makes the open stores drop their expired records. No store may be closing.
func (d *Disk) CompactStores() (err error) {
	var stores []*mem.Store
	d.locked(func() { stores = d.stores })
	for _, s := range stores {
		err = errors.Join(err, s.Compact(engine.CompactOptions{}))
	}
	return err
}

// DeleteReplicas deletes about half of the replicas of a server that is not running.
func (d *Disk) DeleteReplicas(r *rand.Rand) error {
	replicas, err := filepath.Glob(filepath.Join(d.dir, "*", datadir.ReplicasDir, "*"))
	for _, dir := range replicas {
		if r.IntN(2) == 0 {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}

func (d *Disk) dataDirs() (dirs []datadir.Spec) {
	for _, tag := range d.tags {
		dirs = append(dirs, datadir.Spec{Tag: tag, Path: filepath.Join(d.dir, tag)})
	}
	return dirs
}

func (d *Disk) logsDir() string { return d.dir + "/" + DiskTags[0] + "/" + datadir.LogsDir }

func (d *Disk) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *Disk) full() (full bool) {
	d.locked(func() { full = d.fills > 0 })
	return full
}

// readsPerSync is the ratio of their times.
const readsPerSync = 10

// access waits for the device, for about a usual time.
func (d *Disk) access(usual time.Duration) {
	var took time.Duration
	d.locked(func() { took = (usual+d.delay)/2 + time.Duration(d.rand.Int64N(int64(usual+d.delay)+1)) })
	time.Sleep(took)
}

func (d *Disk) cold([]byte) (cold bool) {
	d.locked(func() { cold = d.rand.Float64() < d.coldShare })
	return cold
}

// mount is the view that one run of a server has of its disk. It implements disk.FS. After the
// crash of that run every call fails, so that its goroutines change the logs no more.
type mount struct {
	*Disk
	crashed bool        // guarded by Disk.mu, as is locks
	locks   []io.Closer // of the logs
}

func (m *mount) crash() {
	m.locked(func() {
		m.crashed = true
		for _, s := range m.stores {
			s.Resume() // or the lanes that wait for it would never end
		}
		m.stores = nil
		for _, l := range m.locks {
			_ = l.Close() // it may be closed already
		}
	})
}

// check returns the error of a call. grows says that the call needs space.
func (m *mount) check(grows bool) (err error) {
	m.locked(func() {
		if m.crashed {
			err = syscall.EIO
		} else if grows && m.fills > 0 {
			err = syscall.ENOSPC
		}
	})
	return err
}

// on calls f with the file system that has a name.
func on[T any](m *mount, name string, grows bool, f func(disk.FS, string) (T, error)) (result T, err error) {
	if err := m.check(grows); err != nil {
		return result, &fs.PathError{Op: "access", Path: name, Err: err}
	}
	if strings.HasPrefix(name, m.logsDir()) {
		return f(m.logs, name)
	}
	return f(disk.OS(), name)
}

func (m *mount) do(name string, f func(disk.FS, string) error) error {
	_, err := on(m, name, false, func(fsys disk.FS, name string) (any, error) { return nil, f(fsys, name) })
	return err
}

func (m *mount) open(name string, grows bool, f func(disk.FS, string) (disk.File, error)) (disk.File, error) {
	opened, err := on(m, name, grows, f)
	if err != nil {
		return nil, err
	}
	return file{opened, m}, nil
}

func (m *mount) Open(name string) (disk.File, error)   { return m.open(name, false, disk.FS.Open) }
func (m *mount) OpenRW(name string) (disk.File, error) { return m.open(name, false, disk.FS.OpenRW) }
func (m *mount) Create(name string) (disk.File, error) { return m.open(name, true, disk.FS.Create) }
func (m *mount) List(dir string) ([]string, error)     { return on(m, dir, false, disk.FS.List) }
func (m *mount) Stat(name string) (disk.Info, error)   { return on(m, name, false, disk.FS.Stat) }
func (m *mount) Remove(name string) error              { return m.do(name, disk.FS.Remove) }
func (m *mount) MkdirAll(dir string) error             { return m.do(dir, disk.FS.MkdirAll) }
func (m *mount) SyncDir(dir string) error              { return m.do(dir, disk.FS.SyncDir) }

func (m *mount) Rename(from, to string) error {
	return m.do(from, func(fsys disk.FS, from string) error { return fsys.Rename(from, to) })
}

func (m *mount) Lock(dir string) (io.Closer, error) {
	l, err := on(m, dir, false, disk.FS.Lock)
	if err == nil {
		m.locked(func() { m.locks = append(m.locks, l) })
	}
	return l, err
}

func (m *mount) Space(string) (disk.Space, error) {
	if m.full() {
		return disk.Space{Total: diskSize}, nil
	}
	var crowded int64
	m.locked(func() { crowded = m.crowded })
	if crowded > 0 {
		return disk.Space{Total: diskSize, Available: diskSize/20 + max(crowded-m.ReplicaBytes(), 0)}, nil
	}
	return disk.Space{Total: diskSize, Available: diskSize}, nil
}

// file is an open file of a mount.
type file struct {
	disk.File
	mount *mount
}

func (f file) do(grows bool, call func() error) error {
	if err := f.mount.check(grows); err != nil {
		return err
	}
	return call()
}

func (f file) WriteAt(p []byte, off int64) (int, error) {
	if err := f.mount.check(false); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f file) WriteBlocks(p []byte, off int64) error {
	_, err := f.WriteAt(p, off)
	return err
}

func (f file) Datasync() error {
	f.mount.access(f.mount.syncTime)
	return f.do(false, f.File.Datasync)
}

func (f file) Sync() error { return f.Datasync() }

func (f file) Preallocate(size int64) error {
	return f.do(true, func() error { return f.File.Preallocate(size) })
}

func (f file) Truncate(size int64) error {
	return f.do(false, func() error { return f.File.Truncate(size) })
}

// openStore implements rocks.Options.Substitute.
func (m *mount) openStore(dir string, o rocks.Options) (engine.Store, error) {
	entries, _ := os.ReadDir(dir) // mem.Open reports an error
	if o.MustExist && len(entries) == 0 {
		return nil, engine.ErrNotStore
	}
	s, err := mem.Open(dir, mem.Options{Table: o.Table, WouldBlock: m.cold, Fail: func(op mem.Op) error {
		if op != mem.OpGet && op != mem.OpScan && m.full() {
			return errors.Join(engine.ErrNoSpace, engine.ErrIO)
		}
		return nil
	}})
	if err != nil {
		return nil, err
	}
	m.locked(func() { m.stores = append(m.stores, s) })
	return store{s, m.Disk}, nil
}

// store makes the calls that may block take time.
type store struct {
	*mem.Store
	disk *Disk
}

func (s store) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	s.Store.MultiGet(b, tier)
	if tier == engine.TierAll {
		s.disk.access(s.disk.syncTime / readsPerSync)
	}
}

func (s store) Flush() (proto.Decree, error) {
	s.disk.access(s.disk.syncTime)
	return s.Store.Flush()
}

// These methods implement engine.Scrubbable, without which check_replicas leaves a replica out.

func (store) TableFiles() ([]engine.TableFile, error)                                 { return nil, nil }
func (store) VerifyFile(context.Context, engine.TableFile, engine.ScrubOptions) error { return nil }
func (store) UnreadableKeys(engine.TableFile) engine.KeyRange                         { return engine.KeyRange{} }
func (store) VerifyManifest() error                                                   { return nil }
func (store) CompactionFoundCorruption() bool                                         { return false }
func (store) SuspendCompactions(bool) error                                           { return nil }
