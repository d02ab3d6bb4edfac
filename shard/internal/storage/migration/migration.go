// Package migration moves a secondary to another data directory of its server while it remains a
// member.
//
// A checkpoint is copied first. Mutations committed meanwhile are applied to the copy from the
// shard log, in ever shorter rounds. The replica pauses for the last round, and resumes with the
// new store.
//
// The new directory is complete under its final name before the old one is renamed. A crash in
// between leaves two directories with the same ballot, and their records say which was moved last.
//
// It does not know how a replica pauses or resumes: package shard does.
package migration

import (
	"errors"
	"fmt"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

const (
	// pauseDecrees is how many decrees may be left for the last round.
	pauseDecrees = 512
	// maxRounds bounds the rounds that try to get there.
	maxRounds = 16
)

// Target checks a request for a replica on the disk with a tag, and returns the directory to move
// it to. The texts are those of Apache Pegasus.
func Target(req *proto.ReplicaDiskMigrateRequest, disks *datadir.Set, tag string) (to *datadir.Dir, code proto.ErrCode, why string) {
	if req.OriginDisk == req.TargetDisk {
		return nil, proto.ErrInvalidParameters, fmt.Sprintf("Invalid disk(origin=%s, target=%s)", req.OriginDisk, req.TargetDisk)
	}
	from, to := disks.ByTag(req.OriginDisk), disks.ByTag(req.TargetDisk)
	switch {
	case to != nil && tag == req.TargetDisk:
		return nil, proto.ErrPathAlreadyExist, fmt.Sprintf("replica(%v) has existed on target disk(%s)", req.PID, req.TargetDisk)
	case from == nil || to == nil:
		return nil, proto.ErrObjectNotFound, fmt.Sprintf("Invalid disk(origin=%s, target=%s), one of them doesn't exist", req.OriginDisk, req.TargetDisk)
	case tag != req.OriginDisk:
		return nil, proto.ErrObjectNotFound, fmt.Sprintf("replica(%v) doesn't exist on disk(%s)", req.PID, req.OriginDisk)
	case to.Status() != datadir.Normal:
		return nil, proto.ErrDiskInsufficient, fmt.Sprintf("disk(%s) is full or has failed", req.TargetDisk)
	}
	return to, proto.ErrOK, ""
}

// Replica is the replica that is being moved. Its methods are called on its loop.
type Replica interface {
	// Movable reports whether it is still the secondary that the move began with.
	Movable() bool
	Committed() proto.Decree
	// Work runs job in a lane while the store stays open, and then done on the loop. If the loop
	// has stopped, dropped is called instead.
	Work(job func() error, done func(error), dropped func())
	// Pause asks the replica to call LastRound or GiveUp once its store has no users.
	Pause()
	// GaveUp ends a move that has failed. remove deletes the copy, and blocks.
	GaveUp(err error, remove func() error)
}

// Move is one migration. It belongs to the replica's loop, and its rounds run one after the other.
type Move struct {
	Replica  Replica
	GPID     proto.GPID
	To       *datadir.Dir
	Log      *mutlog.Log
	PinBytes int64 // how much of the log it may retain

	copy   *diskCopy
	pin    *mutlog.Pin
	rounds int
	ready  bool
}

// Start begins to copy a store, which has applied all committed mutations.
func (m *Move) Start(store engine.Store, o rocks.Options) {
	m.copy = newDiskCopy(m.GPID, m.To, o)
	// Without a pin the log keeps the later records until a flush.
	if pin, err := m.Log.Pin("migration", m.GPID, store.AppliedDecree()+1, m.PinBytes); err == nil {
		m.pin = pin
	}
	m.round(nil, func() error { return m.copy.Begin(store) })
}

// Wanted reports whether the move can still succeed.
func (m *Move) Wanted() bool { return m.Replica.Movable() && m.To.Status() == datadir.Normal }

// Ready reports whether only the last round is left.
func (m *Move) Ready() bool { return m.ready }

func (m *Move) behind() proto.Decree { return m.Replica.Committed() - m.copy.Applied() }

// readLog returns the mutations that the copy lacks.
func (m *Move) readLog() (*mutlog.Reader, error) {
	return m.Log.Read(m.GPID, m.copy.Applied()+1, m.Replica.Committed())
}

// round runs work, which may read r, and then decides on the next round.
func (m *Move) round(r *mutlog.Reader, work func() error) {
	m.Replica.Work(work, func(err error) {
		if r != nil {
			err = errors.Join(err, r.Close())
		}
		switch {
		case err != nil || !m.Wanted():
			m.GiveUp(err)
		case m.behind() <= pauseDecrees || m.rounds == maxRounds:
			m.ready = true
			m.Replica.Pause()
		default:
			m.rounds++
			if next, err := m.readLog(); err != nil {
				m.GiveUp(err)
			} else {
				m.round(next, func() error { return m.copy.CatchUp(next) })
			}
		}
	}, func() { _ = m.copy.Close() }) // the next attempt removes the copy
}

// GiveUp ends the move. No round may be running.
func (m *Move) GiveUp(err error) {
	m.unpin()
	m.Replica.GaveUp(err, m.copy.Remove)
}

func (m *Move) unpin() {
	if m.pin != nil {
		m.pin.Release()
		m.pin = nil
	}
}

// Switch is the last round of a move, for which the replica has given up its store.
type Switch struct {
	Move *Move
	// Store, Dir and Record are the replica's. Run replaces them if it succeeds.
	Store  engine.Store
	Dir    datadir.Replica
	Record datadir.Record
	// Err says why the replica stays where it was.
	Err error
	// Leftover says why the old directory may still have its name after a successful move.
	Leftover error

	reader *mutlog.Reader
}

// LastRound prepares the switch to the copy. The caller then calls Run in a lane, and Finish on the
// loop.
func (m *Move) LastRound(store engine.Store, dir datadir.Replica, record datadir.Record) *Switch {
	s := &Switch{Store: store, Dir: dir, Record: record, Move: m}
	if m.behind() > 0 {
		s.reader, s.Err = m.readLog()
	}
	return s
}

// Run brings the copy up to date and puts it in the place of the replica. The old store is
// unchanged until the new one is open. It blocks.
func (s *Switch) Run() {
	c := s.Move.copy
	if s.reader != nil {
		s.Err = c.CatchUp(s.reader)
	}
	if s.Err != nil {
		s.Err = errors.Join(s.Err, c.Remove())
		return
	}
	record := s.Record
	record.Moved++
	dir, store, err := c.Place(record)
	s.Err = err
	if err == nil {
		s.Leftover = errors.Join(s.Store.Close(), s.Dir.SetAside(datadir.AsOriginal, ""))
		s.Store, s.Dir, s.Record = store, dir, record
	}
}

// Finish releases the log.
func (s *Switch) Finish() {
	s.Move.unpin()
	if s.reader != nil {
		_ = s.reader.Close() // Run has reported its errors
	}
}
