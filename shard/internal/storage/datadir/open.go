package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"pegasus/engine/encryption"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// Opening holds the options of Open.
type Opening struct {
	Logs   string // the directory that has LogsDir in it, or will have
	Server string // the address of the server, for operators who find a directory
	Fresh  func() proto.NodeID
	Logger *zap.Logger
	// Masters unlock the server's data encryption key. With Encrypt, new data is encrypted.
	Masters encryption.Masters
	Encrypt bool
}

// Found is the result of opening a server's directories.
type Found struct {
	Node    proto.NodeID
	Cluster proto.ClusterUUID    // zero until JoinCluster
	Version proto.ClusterVersion // the highest in any directory
	// FormerLogs are folders like LogsDir that had the logs at an earlier start, and may have some
	// still.
	FormerLogs []string
	// Key is the data encryption key, nil if there is none.
	Key *encryption.Key
}

// ErrLogsAway means that the server's logs are missing. Without them any replica may lack
// acknowledged writes.
var ErrLogsAway = errors.New("the logs of this server are missing")

// Open checks the owner of each directory and locks the usable ones. A directory that the server
// has used and that is now missing or unusable is "away": nothing is written to it, and its
// replicas are not discarded. Open fails if another process uses a directory, a directory belongs
// to another server, the logs are away, or no data directory is left.
func (s *Set) Open(o Opening) (f Found, err error) {
	s.locks.mu.Lock()
	defer s.locks.mu.Unlock()
	places := s.places(o.Logs)
	h, err := checkOwnership(places)
	if err != nil {
		return f, err
	}
	if f.FormerLogs, err = s.findLogs(&h, places); err != nil {
		return f, err
	}
	if h.node.IsZero() {
		h.node = o.Fresh()
	}
	f.Node, f.Cluster, f.Version = h.node, h.cluster, h.version
	var errs []error
	for _, p := range places {
		if p.err != nil && !errors.Is(p.err, fs.ErrNotExist) {
			p.away = true // its owner is unknown, so it must not be overwritten
		}
		if !p.away {
			err := s.locks.take(p.path)
			if errors.Is(err, disk.ErrLocked) {
				return f, err
			}
			if err == nil {
				makeStartRoom(p.path)
				continue
			}
			p.away, p.err = true, err
		}
		err := fmt.Errorf("%s: %s", p.path, p.reason())
		if p.dir == nil {
			return f, err
		}
		errs = append(errs, fmt.Errorf("data directory %w", err))
		p.dir.giveUp(p.reason())
		o.Logger.Error("cannot use a data directory; starting without it, and keeping what belongs to its replicas. "+helpAway,
			zap.String("tag", p.dir.Tag), zap.String("dir", p.path), zap.String("reason", p.reason()))
	}
	if len(errs) == len(s.All()) {
		return f, fmt.Errorf("%w\nIf a disk is gone for good, run pegasus-replica --config FILE --disk-gone DIR", errors.Join(errs...))
	}
	if f.Key, err = s.unlock(&h, places, &o); err != nil {
		return f, err
	}
	// Before node.json says that the logs are here, or a crash would leave them looking lost.
	if err := os.MkdirAll(LogDir(o.Logs, 0), 0o755); err != nil {
		return f, err
	}
	s.homes, s.server, s.partial = h, o.Server, h.partial(places)
	return f, s.register(places, o.Logger)
}

const helpAway = "If its disk is gone for good and has been replaced, say so with add_disk"

// findLogs locates all logs that may still be needed, including those in directories that the
// configuration no longer names.
func (s *Set) findLogs(h *directoryList, places []*place) (former []string, err error) {
	current := places[slices.IndexFunc(places, func(p *place) bool { return p.logs })]
	missing := func(path, why string) error {
		return fmt.Errorf("%w: they are in %s, and %s Nothing was changed. If that disk is gone for good, run pegasus-replica --config FILE --disk-gone %s",
			ErrLogsAway, path, why, path)
	}
	if current.away {
		return nil, missing(current.path, current.reason())
	}
	if h.revision == 0 && !h.node.IsZero() && !exists(filepath.Join(current.path, LogsDir)) && s.anyReplica() {
		// An earlier release has written no list. It had logs, and they were not here.
		return nil, missing(current.path, "there is no folder "+LogsDir+" in it. If you have changed log.dir, or the order of node.data_dirs, move that folder there.")
	}
	if s.logFolderLost(h, current) {
		return nil, missing(current.path, "there is no folder "+LogsDir+" in it, or that is empty.")
	}
	for i := range h.known {
		k := &h.known[i]
		if !k.Logs || k.ID == current.who.Directory {
			continue
		}
		at := place{path: k.Path}
		if j := slices.IndexFunc(places, func(p *place) bool { return p.who.Directory == k.ID }); j >= 0 {
			at = *places[j]
		} else {
			at.look()
			if at.err != nil || at.who.Directory != k.ID {
				at.away = true
			} else if err := s.locks.take(at.path); err != nil {
				return nil, err
			}
		}
		if at.away {
			return nil, missing(at.path, "nothing of them is left there: is its disk mounted?")
		}
		folder := filepath.Join(at.path, LogsDir)
		if left, err := disk.OS().List(folder); err == nil && len(left) > 0 {
			former = append(former, folder)
		} else {
			k.Logs = false
		}
	}
	return former, nil
}

// logFolderLost reports whether a directory has had the logs of the replicas, and has them no more.
func (s *Set) logFolderLost(h *directoryList, p *place) bool {
	hadLogs := slices.ContainsFunc(h.known, func(k knownDirectory) bool { return k.Logs && k.ID == p.who.Directory })
	logs, err := disk.OS().List(filepath.Join(p.path, LogsDir))
	return hadLogs && len(logs) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) && s.anyReplica()
}

// LogDir returns the directory of a shard's log, given the directory that has LogsDir in it.
func LogDir(logs string, shard int) string {
	return filepath.Join(logs, LogsDir, "shard-"+strconv.Itoa(shard))
}

// anyReplica reports whether there is a replica in a directory.
func (s *Set) anyReplica() bool {
	for _, d := range s.All() {
		names, err := disk.OS().List(filepath.Join(d.Path, ReplicasDir))
		if err == nil && slices.ContainsFunc(names, func(n string) bool { _, ok := ParseName(n); return ok }) {
			return true
		}
	}
	return false
}

// register writes the directory list to each usable directory if it has changed. A full disk does
// not prevent the start, because the other directories have the list.
func (s *Set) register(places []*place, logger *zap.Logger) error {
	changed := false
	for _, p := range places {
		if !p.away {
			changed = s.homes.update(p) || changed
		}
	}
	if changed {
		s.homes.revision++
	}
	for _, p := range places {
		if p.away {
			continue
		}
		// The key must be stored before node.json refers to it.
		if err := s.secrets.keep(p.path); err != nil {
			return fmt.Errorf("directory %s: %w", p.path, err)
		}
		if p.err == nil && p.who.Revision == s.homes.revision && p.who.Server == s.server && p.who.Key == s.homes.key &&
			p.who.Cluster == s.homes.cluster && p.who.Version.Version == s.homes.version {
			continue
		}
		switch err := s.homes.writeTo(p.path, p.who.Directory, s.server); {
		case err != nil && p.err != nil:
			return fmt.Errorf("directory %s: %w", p.path, err)
		case err != nil:
			logger.Warn("cannot write the list of directories", zap.String("dir", p.path), zap.Error(err))
		}
	}
	return nil
}

// writeTo writes node.json to a directory.
func (h *directoryList) writeTo(path, id, server string) error {
	who := identity{node: h.node, Cluster: h.cluster, Server: server, Directory: id, Revision: h.revision, Directories: h.known, Key: h.key}
	who.Version = clusterversion.StampOf(h.version)
	return who.write(path)
}

// giveUp marks a directory as failed from the start. Its replicas must not be discarded.
func (d *Dir) giveUp(reason string) {
	d.away.Store(&reason)
	d.failed.Store(true)
}

// Away returns why a previously used directory was missing at the start; "" if it was present.
func (d *Dir) Away() string {
	if why := d.away.Load(); why != nil {
		return *why
	}
	return ""
}

// Missing returns a readable list of the directories that are away; "" if there is none.
func (s *Set) Missing() string {
	var names []string
	for _, d := range s.All() {
		if d.Away() != "" {
			names = append(names, fmt.Sprintf("%s (%s)", d.Tag, d.Path))
		}
	}
	return strings.Join(names, ", ")
}
