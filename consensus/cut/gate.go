// Package cut is a primary's part of the write barrier that makes a backup one moment of its table.
// It is pure. The meta leader's part is in metasvc/core/backup.
//
// # Protocol
//
//  1. The leader orders every primary of the table to hold its writes. A write that arrives from
//     then on waits; earlier writes continue.
//  2. Once all have confirmed, the leader releases them. A primary's part of the cut is its
//     committed decree at the release.
//  3. The cut is valid if every primary reports that its hold was unbroken and that it had its
//     lease at the release. Otherwise the leader tries again.
//
// All holds of a valid cut overlap at the moment when the leader sends the release. Every write in
// the cut arrived before that moment, and every write that was acknowledged or read before that
// moment is in the cut. So if the cut has a write, it has every write that was acknowledged before
// that write began. No wall clock is involved.
//
// # Pauses
//
// A primary does not rely on the leader to end a hold. It breaks the hold when a write has waited
// for MaxWait, and accepts no other until Rest has passed.
package cut

import (
	"errors"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// TickEvery is the interval at which the driver calls Tick, until Idle.
	TickEvery = 10 * time.Millisecond
	// MaxWait leaves a tick and some scheduling delay below the promised pause of 100 ms.
	MaxWait = 70 * time.Millisecond
	// MaxHold ends a hold that no write has met. An idle table can thus be cut over slow links.
	MaxHold = 3 * time.Second
	// Rest separates two holds, so that a write never waits for both.
	Rest = 100 * time.Millisecond
)

// The reasons for which a primary spoils a cut.
var (
	ErrNotPrimary = errors.New("the primary has changed or lacks its lease")
	ErrBusy       = errors.New("another write barrier has just used the partition")
	ErrBroken     = errors.New("the write barrier took too long for the waiting writes")
)

// View is the state of the replica that a Gate depends on.
type View struct {
	Now       int64 // monotonic nanoseconds
	Reign     int   // changes whenever the replica stops being the primary
	Leased    bool  // it is the primary and may answer reads
	Committed proto.Decree
	Waiting   bool // a write waits
}

// Gate holds the writes of a partition for one barrier at a time. The zero value is open.
type Gate struct {
	cut       int64 // 0: open
	reign     int
	began     int64
	quiet     int64 // when no write was last seen waiting
	restUntil int64
}

// Holding reports whether new writes must wait.
func (g *Gate) Holding() bool { return g.cut != 0 && !plantedbug.Is(AdmitDuringHold) }

// Idle reports whether the gate is like a new one, so that the driver may forget it.
func (g *Gate) Idle(now int64) bool { return g.cut == 0 && now >= g.restUntil }

// Hold begins the hold of a cut, whose ID is not 0.
func (g *Gate) Hold(cut int64, v View) error {
	switch {
	case !v.Leased:
		return ErrNotPrimary
	case !g.Idle(v.Now):
		return ErrBusy
	}
	*g = Gate{cut: cut, reign: v.Reign, began: v.Now, quiet: v.Now}
	return nil
}

// Tick breaks a hold that has lasted too long.
func (g *Gate) Tick(v View) {
	if !v.Waiting {
		g.quiet = v.Now
	}
	if v.Now-g.quiet >= int64(MaxWait) && !plantedbug.Is(WaitForRelease) || v.Now-g.began >= int64(MaxHold) {
		g.Break(v.Now)
	}
}

// Break ends the hold, if there is one, and so spoils its cut.
func (g *Gate) Break(now int64) {
	if g.cut != 0 {
		*g = Gate{restUntil: now + int64(Rest)}
	}
}

// Release ends the hold of a cut, and returns the partition's last decree in it.
func (g *Gate) Release(cut int64, v View) (proto.Decree, error) {
	if g.cut != cut {
		if plantedbug.Is(AcceptBrokenHold) && v.Leased {
			return v.Committed, nil
		}
		return 0, ErrBroken
	}
	sameReign := g.reign == v.Reign
	g.Break(v.Now)
	if !sameReign || !v.Leased {
		return 0, ErrNotPrimary
	}
	return v.Committed, nil
}
