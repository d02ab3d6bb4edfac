package walk

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Op is something that happens to a cluster.
type Op uint8

// The operations. A and B are nodes, N is a number.
const (
	Live        Op = iota // N milliseconds pass, and whatever is not hindered goes on
	Propose               // a client writes N mutations at A
	Kill                  // the process of A dies; N of the records that wait for the disk are on it
	Start                 // A starts again
	Boot                  // A reboots, which resets its clock
	Pause                 // the process of A stands still
	Resume                //
	Cut                   // nothing passes from A to B
	Heal                  // everything passes
	Catch                 // the next N messages of a kind from A to B will be late
	Double                // they will arrive, and once more later
	Release               // late message number N arrives
	Forget                // late messages will never arrive
	StickLog              // the log writes of A do not complete
	StickBallot           // the ballot writes of A do not complete
	Unstick               //
	HandOver              // meta proposes to A that B be primary; if B is A, meta itself exchanges it with the primary
	Remove                // meta proposes to A to remove B
	FailLog               // a write of A's log fails
	Flush                 // A's store is durable, and the log forgets what the store has
	Deaf                  // meta answers nobody
	Hear                  // meta answers again
	Refuse                // meta refuses the next ask
	Miss                  // A believes that the process of B is gone
	Invite                // meta proposes to A that B learn, although the group is complete
	Pass                  // messages are caught no more; what was caught stays late
	Close                 // A hears that the table was dropped
	Use                   // somebody uses the store of A for N times 100 ms
	Move                  // A's replica is to move to another disk, if it is a secondary
	Salvage               // the log records of A's failed replica are saved
	Fill                  // the disk of A is full
	Scratch               // the next thing that A does to a store fails
	Unmount               // A, which is down, lacks the disk of its replica from now on
	Mount                 // the disk is back
	Discard               // meta has A discard its replica if that is unneeded
	Snapshot              // the disks of A are copied, as a crash would leave them
	RollBack              // A, which is down, gets that copy back
	LoseLog               // A, which is down, loses its log
	Finalize              // the cluster version allows checksums from now on, and A hears of it
	ops
)

var opNames = [ops]string{
	"live", "write", "kill", "start", "boot", "pause", "resume", "cut", "heal", "catch", "double", "release", "forget", "stick-log",
	"stick-ballot", "unstick", "hand-over", "remove", "log-fails", "flush", "deaf", "hear", "refuse", "miss", "invite", "pass",
	"close", "use", "move", "salvage", "fill", "scratch", "unmount", "mount", "discard", "snapshot", "roll-back", "lose-log",
	"finalize",
}

// Step is an operation with all its arguments, so equal steps give an equal history. A is -1 for
// the current primary.
type Step struct {
	Op   Op
	A, B int
	Kind Kind
	N    int
}

// String is the step as a command of a script.
func (s Step) String() string {
	name := func(i int) string {
		if i < 0 {
			return "any"
		}
		return string(rune('a' + i))
	}
	switch s.Op {
	case Live:
		return fmt.Sprintf("live d=%dms", s.N)
	case Propose, Kill, Use:
		return fmt.Sprintf("%s %s n=%d", opNames[s.Op], name(s.A), s.N)
	case Catch, Double:
		return fmt.Sprintf("%s from=%s to=%s type=%s n=%d", opNames[s.Op], name(s.A), name(s.B), s.Kind, s.N)
	case Release:
		return fmt.Sprintf("release n=%d", s.N)
	case Cut, HandOver, Remove, Miss, Invite:
		return fmt.Sprintf("%s %s %s", opNames[s.Op], name(s.A), name(s.B))
	case Heal, Forget, Deaf, Hear, Refuse, Pass:
		return opNames[s.Op]
	default:
		return opNames[s.Op] + " " + name(s.A)
	}
}

// String names the kind as scripts do.
func (k Kind) String() string {
	switch k {
	case 0:
		return "any"
	case Ask:
		return "Ask"
	case Tell:
		return "Tell"
	case Beacon:
		return "Beacon"
	case BeaconAck:
		return "BeaconAck"
	case Death:
		return "Death"
	case Data:
		return "Data"
	default:
		return proto.ReplType(k).String()
	}
}

// script formats steps, one per line.
func script(steps []Step) string {
	var b strings.Builder
	for _, s := range steps {
		b.WriteString(s.String())
		b.WriteByte('\n')
	}
	return b.String()
}

// Do makes one step. What makes no sense in the present state does nothing, so that any part of a
// history can be left out.
func (c *Cluster) Do(s Step) {
	if s.Op == Live {
		c.live(time.Duration(s.N) * time.Millisecond)
		return
	}
	if s.A < 0 && s.Op != Catch && s.Op != Double {
		s.A = index(c.reg.Primary)
	}
	n := c.nodes[max(0, min(s.A, Size-1))]
	if n == nil {
		return
	}
	switch s.Op {
	case Propose, Flush, Use, Move, Snapshot, RollBack, LoseLog, Finalize:
	case Kill, Start, Boot, Pause, Resume, StickLog, StickBallot, Unstick, FailLog, Close, Salvage, Fill, Scratch, Unmount, Mount, Discard:
		n.trouble = c.now
	default:
		c.trouble = c.now
	}
	switch s.Op {
	case Propose:
		for range s.N {
			n.write1()
		}
	case Kill:
		n.kill(s.N)
	case Start, Boot:
		if n.down {
			if s.Op == Boot {
				n.base += 1 - n.clock()
			}
			n.restart()
		}
	case Pause:
		n.pause()
	case Resume:
		n.resume()
	case Cut:
		c.cut[s.A][s.B] = true
	case Heal:
		c.cut = [Size + 1][Size + 1]bool{}
	case Catch, Double:
		c.nets = append(c.nets, Net{From: s.A, To: s.B, Kind: s.Kind, Left: s.N, Copy: s.Op == Double})
	case Release:
		c.release(s.N)
	case Forget:
		c.late = c.late[:0]
	case StickLog:
		n.stuckLog = true
	case StickBallot:
		n.stuckBallot = true
	case Unstick:
		n.stuckLog, n.stuckBallot, n.full = false, false, false
	case HandOver:
		if s.A == s.B {
			c.exchange(n)
			return
		}
		n.step(&consensus.Event{Kind: consensus.EventHandOver, Node: nodeID(s.B)})
	case Remove:
		n.step(&consensus.Event{Kind: consensus.EventRemove, Node: nodeID(s.B)})
	case FailLog:
		n.failLog()
	case Flush:
		n.flush()
	case Deaf, Hear:
		c.deaf = s.Op == Deaf
	case Refuse:
		c.reject++
	case Miss:
		n.misled = true
		n.missed(s.B)
	case Invite:
		n.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.B)})
	case Pass:
		c.nets = nil
	case Snapshot:
		n.image = n.snapshot()
	case RollBack:
		n.rollBack(n.image)
	case Finalize:
		c.finalized = true
		n.hearVersion()
	case LoseLog:
		n.loseLog()
	default:
		if !n.paused && (n.down == (s.Op == Unmount) || s.Op == Mount) {
			n.handle(s)
		}
	}
}

// write1 proposes one mutation of a client.
func (n *node) write1() {
	if !n.serves() || !n.room(nil) {
		return
	}
	c := n.c
	c.serial++
	batch := fmt.Appendf(nil, "v%d", c.serial)
	c.tokens[c.serial] = batch
	few := 1+len(n.replica.State().Config.Secondaries) < c.min
	n.step(&consensus.Event{
		Kind: consensus.EventPropose, Timestamp: max(n.clock(), n.replica.Timestamp()+1), Batch: batch, Tokens: []uint64{c.serial},
	})
	if few && c.tokens[c.serial] != nil {
		c.fail("few", "%s takes a write in a group of fewer than %d members", n.name(), c.min)
	}
}

// kill ends a process. Part of its pending writes reach the disk, and its clients get no answer.
func (n *node) kill(records int) {
	if n.down {
		return
	}
	if n.wal != nil {
		n.crash(records)
	} else {
		n.write(min(records, len(n.pending)))
	}
	if records > 0 && !n.stuckBallot {
		n.storeRecord()
	}
	n.down, n.paused = true, false
	n.partition = partition{}
	n.unbuffer()
	n.c.each(func(m *node) {
		if m != n && !n.c.cut[m.id][n.id] {
			n.c.post(&envelope{from: n.id, to: m.id, kind: Death})
		}
	})
}

// restart restarts a node. A table with one replica relies on no node restarting twice within a lease,
// see Replica.lead.
func (n *node) restart() {
	if c := n.c; c.want == 1 && c.now < n.risen+int64(timing.Lease)*6/5 {
		c.live(timing.Lease * 6 / 5)
	}
	n.risen = n.c.now
	n.start()
}

func (n *node) pause() {
	if !n.down && !n.paused {
		n.paused, n.since = true, n.c.now
	}
}

// resume lets the process go on. Its beacons come first, so that its leases know that it stood
// still.
func (n *node) resume() {
	if n.paused {
		n.paused = false
		n.unbuffer()
		if plantedbug.Is(consensus.ClockSleeps) {
			n.base -= n.c.now - n.since
		}
		n.beacon()
	}
}

// handle applies an operation that package driver decides about.
func (n *node) handle(s Step) {
	switch s.Op {
	case Close:
		n.close()
	case Use:
		n.enter(s.N)
		n.scanning = n.serves()
	case Move:
		n.move()
	case Salvage:
		if n.failed() {
			n.give(driver.Salvage)
		}
	case Fill:
		n.full = true
	case Scratch:
		n.scratch = true
	case Unmount:
		if n.there && n.lost == nil {
			old := n.files
			old.applied = old.applied[:old.flushed]
			n.files, n.lost, n.mixed = files{}, &old, false
		}
	case Mount:
		n.mounts = true
	case Discard:
		n.discard()
	}
}

// release lets a late message arrive. The network may be cut by now, and the process another one.
func (c *Cluster) release(i int) {
	if len(c.late) == 0 {
		return
	}
	i %= len(c.late)
	e := c.late[i]
	c.late = slices.Delete(c.late, i, i+1)
	c.arriveLate(&e)
}

func (c *Cluster) arriveLate(e *envelope) {
	if e.to == meta || !c.nodes[e.to].down && !c.nodes[e.to].paused {
		c.arrive(e)
	}
}
