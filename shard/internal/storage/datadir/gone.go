package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"pegasus/netcore/proto"
)

// HelpMissing is the remedy for a missing data directory whose replicas must be marked. Without the
// mark they would serve when the disk returns, although they may lack acknowledged writes.
const HelpMissing = "mount its disk, or remove it from node.data_dirs if the disk is gone for good"

// GiveUp declares the disk of a directory permanently lost. The server must not be running. The
// next start continues without the directory, or treats whatever is at its path as a new directory.
// If the logs were there, every replica may lack acknowledged writes: each is marked in its record
// and is copied again from the other members. GiveUp returns the number of marked replicas.
func (s *Set) GiveUp(path, logs string) (replicas int, err error) {
	s.locks.mu.Lock()
	defer s.locks.mu.Unlock()
	path = filepath.Clean(path)
	places := s.places(logs)
	h, err := checkOwnership(places)
	if err != nil {
		return 0, err
	}
	lost := slices.IndexFunc(h.known, func(k knownDirectory) bool { return k.Path == path })
	who, err := readIdentity(path)
	present := err == nil && who.node == h.node
	switch {
	case present && !s.logFolderLost(&h, &place{path: path, who: who}):
		return 0, fmt.Errorf("%s is there, and belongs to this server", path)
	case lost < 0:
		return 0, fmt.Errorf("%s was never used by this server", path)
	}
	for _, p := range places {
		if p.err != nil {
			continue
		}
		if err := s.locks.take(p.path); err != nil {
			return 0, err // the server runs: add_disk is for that
		}
	}
	if h.known[lost].Logs {
		if i := slices.IndexFunc(places, func(p *place) bool { return p.away && p.dir != nil && p.path != path }); i >= 0 {
			return 0, fmt.Errorf("the loss of the logs cannot be recorded in %s, which is missing: %s", places[i].path, HelpMissing)
		}
		if replicas, err = s.markLogLost(path); err != nil {
			return replicas, err
		}
	}
	if present { // only its log folder is gone
		h.known[lost].Logs = false
	} else {
		h.forget(path)
	}
	h.revision++
	s.homes = h
	return replicas, s.writeDirectoryList()
}

// markLogLost marks the record of every replica as having lost its log.
func (s *Set) markLogLost(logs string) (n int, err error) {
	for _, d := range s.All() {
		others := newTraces()
		here := map[proto.GPID]Replica{}
		if exists(filepath.Join(d.Path, ReplicasDir)) {
			if here, err = d.list(&others); err != nil {
				return n, err
			}
		}
		for _, at := range here {
			record, err := at.ReadRecord()
			if err != nil {
				continue // it cannot be opened anyway
			}
			record.LogLost = logs
			if err := at.WriteRecord(record); err != nil {
				return n, errors.Join(fmt.Errorf("%d replicas are marked, others are not", n), err)
			}
			n++
		}
	}
	return n, nil
}
