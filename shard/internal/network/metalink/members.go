package metalink

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"pegasus/netcore/disk/atomicfile"
	"pegasus/netcore/proto"
)

// MembersFile is the file in each data directory that has the last known meta group.
const MembersFile = "metas.json"

// maxMetas bounds the members that a server remembers.
const maxMetas = 16

// Members is a replica server's list of the meta servers. It follows the membership of the group,
// which may have changed since the configuration was written. It is safe for concurrent use.
type Members struct {
	Configured []string
	Dirs       func() []string // the usable data directories
	Logger     *zap.Logger

	learned atomic.Pointer[membersRecord]
	writing sync.Mutex
	stored  *membersRecord // the last one that every directory has; guarded by writing
}

// membersRecord is the content of MembersFile. It is immutable.
type membersRecord struct {
	Cluster    string   `json:"cluster"`
	Configured []string `json:"configured"`
	Metas      []string `json:"metas"`
}

// Current returns the meta servers of this cluster. A configured address that has left the group is
// omitted, because it may belong to another cluster by now.
func (m *Members) Current() []string {
	if r := m.learned.Load(); r != nil {
		return r.Metas
	}
	return m.Configured
}

// All adds the configured addresses to Current, for a caller that verifies the cluster.
func (m *Members) All() []string { return union(m.Current(), m.Configured) }

func union(first, second []string) []string {
	all := slices.Clone(first)
	for _, address := range second {
		if !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// learn takes the group from the leader at an address, and reports whether Current has changed.
func (m *Members) learn(cluster proto.ClusterUUID, leader string, group []string) (changed bool) {
	if len(group) == 0 || len(group) > maxMetas {
		return false
	}
	if slices.Contains(m.Configured, leader) && !slices.Contains(group, leader) {
		group = union(group, m.Configured) // the advertised addresses may be unreachable from here
	}
	old := m.learned.Load()
	changed = !slices.Equal(m.Current(), group)
	if old == nil || changed || old.Cluster != cluster.String() {
		m.learned.Store(&membersRecord{cluster.String(), m.Configured, group})
	}
	return changed
}

// Write stores the members in all data directories, unless those have them. It blocks.
func (m *Members) Write() {
	m.writing.Lock()
	defer m.writing.Unlock()
	record := m.learned.Load()
	if record == m.stored {
		return
	}
	m.stored = record
	text, _ := json.Marshal(record) // strings only
	for _, dir := range m.Dirs() {
		path := filepath.Join(dir, MembersFile)
		err := atomicfile.Replace(atomicfile.Local{Perm: 0o644}, path, path+".tmp", func(f *os.File) error {
			_, err := f.Write(text)
			return err
		})
		if err != nil {
			m.stored = nil
			m.Logger.Warn("cannot store the list of meta servers", zap.String("file", path), zap.Error(err))
		}
	}
}

// Restore reads the members of the last start. It ignores them if the configuration has gained an
// address that was no member: the operator may have pointed a copy of this disk at another cluster.
func (m *Members) Restore(cluster proto.ClusterUUID) {
	var metas []string
	for _, dir := range m.Dirs() {
		var r membersRecord
		path := filepath.Join(dir, MembersFile)
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, &r)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.Logger.Warn("cannot read the list of meta servers", zap.String("file", path), zap.Error(err))
		}
		unknown := func(a string) bool { return !slices.Contains(r.Configured, a) && !slices.Contains(r.Metas, a) }
		if err == nil && r.Cluster == cluster.String() && !slices.ContainsFunc(m.Configured, unknown) {
			metas = union(metas, slices.DeleteFunc(r.Metas, notAddress))
		}
	}
	if len(metas) > 0 {
		m.learned.Store(&membersRecord{cluster.String(), m.Configured, metas})
	}
}

func notAddress(text string) bool {
	_, ok := proto.ParseAddress(text)
	return !ok
}
