package datadir

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// An unmounted disk looks like an empty directory. Treating it as new would abandon every replica
// on it. So a directory without node.json is new only if no other directory of the server lists its
// path.

// place is a configured directory as found at the start.
type place struct {
	path string
	dir  *Dir // nil: it holds only logs
	logs bool // the logs of this run go there
	who  identity
	err  error // from reading node.json; fs.ErrNotExist: there is none
	away bool  // the server has used it, but its content is missing
}

// directoryList is the server's identity, merged from the node.json files of all its directories.
type directoryList struct {
	node     proto.NodeID // zero: the server is new
	cluster  proto.ClusterUUID
	version  proto.ClusterVersion
	known    []knownDirectory // from the list with the highest revision
	key      string           // ID of the data encryption key; "": there is none
	revision int
}

// ErrForeignDirectory means that a directory belongs to another server.
var ErrForeignDirectory = errors.New("a directory of another server")

// checkOwnership checks the owner of each directory, detects missing directories, and assigns IDs
// to directories that have none.
func checkOwnership(places []*place) (h directoryList, err error) {
	var first *place
	for _, p := range places {
		if errors.Is(p.err, errIdentity) || errors.Is(p.err, clusterversion.ErrProgramTooOld) {
			return h, p.err
		}
		if p.err != nil {
			continue
		}
		if first == nil {
			first, h.node = p, p.who.node
		}
		if p.who.node != h.node {
			return h, fmt.Errorf("%w: %s is of %s, %s of %s", ErrForeignDirectory, first.path, first.who.owner(), p.path, p.who.owner())
		}
		if p.who.Cluster.Conflicts(h.cluster) {
			return h, fmt.Errorf("%w: %s is of cluster %v, others of cluster %v", ErrForeignDirectory, p.path, p.who.Cluster, h.cluster)
		}
		h.cluster, h.version = cmp.Or(h.cluster, p.who.Cluster), max(h.version, p.who.Version.Version)
		if p.who.Key != "" {
			h.key = p.who.Key
		}
		if p.who.Revision >= h.revision {
			h.revision, h.known = p.who.Revision, slices.Clone(p.who.Directories)
		}
	}
	here := map[string]string{}
	for _, p := range places {
		id := p.who.Directory
		if other := here[id]; id != "" && other != "" {
			return h, fmt.Errorf("%s and %s are the same directory, or one is a copy of the other: leave one out", other, p.path)
		}
		here[id] = p.path
	}
	for _, p := range places {
		if p.who.Directory != "" {
			continue
		}
		// Releases without directory IDs also wrote node.json, so its presence proves that the
		// directory is mounted.
		if i := h.at(p.path, here); i >= 0 {
			p.who.Directory, p.away = h.known[i].ID, p.err != nil
		} else {
			p.who.Directory = newDirectoryID()
		}
		here[p.who.Directory] = p.path
	}
	return h, nil
}

// at returns the index of the directory that was last at a path and is nowhere else now, or -1.
func (h *directoryList) at(path string, here map[string]string) int {
	return slices.IndexFunc(h.known, func(k knownDirectory) bool { return k.Path == path && here[k.ID] == "" })
}

func newDirectoryID() string {
	var id [8]byte
	rand.Read(id[:])
	return hex.EncodeToString(id[:])
}

// update enters a place into the list and reports whether that changed it.
func (h *directoryList) update(p *place) bool {
	now := knownDirectory{ID: p.who.Directory, Path: p.path, Data: p.dir != nil, Logs: p.logs}
	i := slices.IndexFunc(h.known, func(k knownDirectory) bool { return k.ID == now.ID })
	if i < 0 {
		h.known = append(h.known, now)
		slices.SortFunc(h.known, func(a, b knownDirectory) int { return cmp.Compare(a.Path, b.Path) })
		return true
	}
	now.Data, now.Logs = now.Data || h.known[i].Data, now.Logs || h.known[i].Logs
	changed := h.known[i] != now
	h.known[i] = now
	return changed
}

// partial reports whether a directory that has had replicas is not among the places.
func (h *directoryList) partial(places []*place) bool {
	return slices.ContainsFunc(h.known, func(k knownDirectory) bool {
		return k.Data && !slices.ContainsFunc(places, func(p *place) bool { return p.dir != nil && p.who.Directory == k.ID })
	})
}

// forget removes the directory that was last at a path from the list.
func (h *directoryList) forget(path string) {
	h.known = slices.DeleteFunc(h.known, func(k knownDirectory) bool { return k.Path == path })
}

// look reads the directory's node.json. It creates nothing.
func (p *place) look() {
	p.who, p.err = readIdentity(p.path)
	if p.err != nil && !errors.Is(p.err, errIdentity) {
		p.who = identity{}
	}
}

// sameDirectory reports whether two paths lead to one directory.
func sameDirectory(a, b string) bool {
	if a == b {
		return true
	}
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// reason explains why a missing directory cannot be used.
func (p *place) reason() string {
	if errors.Is(p.err, fs.ErrNotExist) {
		return "nothing is left there of what this server had: is its disk mounted?"
	}
	return p.err.Error()
}

// places returns the data directories and the log directory.
func (s *Set) places(logs string) []*place {
	var list []*place
	logs = filepath.Clean(logs)
	for _, d := range s.All() {
		path := filepath.Clean(d.Path)
		list = append(list, &place{path: path, dir: d, logs: sameDirectory(path, logs)})
	}
	if !slices.ContainsFunc(list, func(p *place) bool { return p.logs }) {
		list = append(list, &place{path: logs, logs: true})
	}
	for _, p := range list {
		p.look()
	}
	return list
}
