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

// Op is the operation of a Step: a fault, a repair, a client's or meta's action, or a wait.
type Op uint8

// The operations. A, B and N are the fields of the Step. opNames has their names in scripts.
const (
	RunFor         Op = iota // N milliseconds pass; disks, messages and meta make progress
	Propose                  // a client writes N mutations at A
	Kill                     // the process of A dies; N of its pending records reach the disk
	Start                    // A starts again
	Reboot                   // A reboots, which resets its clock
	Pause                    // the process of A is paused
	Resume                   // it resumes
	Cut                      // messages from A to B are dropped
	Heal                     // all cuts end
	Delay                    // the next N messages of a kind from A to B are delayed
	Duplicate                // they arrive, and a copy of each is delayed
	DeliverDelayed           // delayed message number N arrives
	DropDelayed              // all delayed messages are lost
	StallLog                 // the log writes of A do not complete
	StallBallot              // the ballot writes of A do not complete
	HealDisks                // the disks of A are no longer stalled or full
	HandOver                 // meta proposes to A that B be primary; if B is A, meta appoints A
	Remove                   // meta proposes to A to remove B
	FailLog                  // a write of A's log fails
	Flush                    // A's store becomes durable, and the log drops the flushed records
	PauseMeta                // meta stops answering
	ResumeMeta               // meta answers again
	RefuseAsk                // meta refuses the next ask
	FalseDeath               // A believes that the process of B is gone
	Invite                   // meta proposes to A that B learn, although the group is complete
	StopDelaying             // the delay rules end; delayed messages stay delayed
	Close                    // A learns that the table was dropped
	UseStore                 // a reader holds the store of A for N ticks
	Move                     // A's replica is to move to another disk, if it is a secondary
	Salvage                  // the log records of A's failed replica are saved
	FillDisk                 // the disk of A is full
	FailTaskStep             // the next step of a driver task on A fails
	Unmount                  // A, which is down, lacks the disk of its replica from now on
	Mount                    // the disk is back
	Discard                  // meta has A discard its replica if that is unneeded
	Snapshot                 // the disks of A are copied, as a crash would leave them
	RollBack                 // A, which is down, gets that copy back
	LoseLog                  // A, which is down, loses its log
	Finalize                 // the cluster version allows checksums from now on, and A learns that
	numOps
)

var opNames = [numOps]string{
	RunFor: "live", Propose: "write", Kill: "kill", Start: "start", Reboot: "boot", Pause: "pause",
	Resume: "resume", Cut: "cut", Heal: "heal", Delay: "catch", Duplicate: "double",
	DeliverDelayed: "release", DropDelayed: "forget", StallLog: "stick-log",
	StallBallot: "stick-ballot", HealDisks: "unstick", HandOver: "hand-over", Remove: "remove",
	FailLog: "log-fails", Flush: "flush", PauseMeta: "deaf", ResumeMeta: "hear",
	RefuseAsk: "refuse", FalseDeath: "miss", Invite: "invite", StopDelaying: "pass", Close: "close",
	UseStore: "use", Move: "move", Salvage: "salvage", FillDisk: "fill", FailTaskStep: "scratch",
	Unmount: "unmount", Mount: "mount", Discard: "discard", Snapshot: "snapshot",
	RollBack: "roll-back", LoseLog: "lose-log", Finalize: "finalize",
}

// Step is an operation with all its arguments, so equal steps give an equal history. A is -1 for
// the current primary, except in Delay and Duplicate, where -1 in A or B matches any endpoint.
type Step struct {
	Op   Op
	A, B int
	Kind Kind
	N    int
}

// String formats the step as a command of a script.
func (s Step) String() string {
	name := func(i int) string {
		if i < 0 {
			return "any"
		}
		return string(rune('a' + i))
	}
	switch s.Op {
	case RunFor:
		return fmt.Sprintf("live d=%dms", s.N)
	case Propose, Kill, UseStore:
		return fmt.Sprintf("%s %s n=%d", opNames[s.Op], name(s.A), s.N)
	case Delay, Duplicate:
		return fmt.Sprintf("%s from=%s to=%s type=%s n=%d", opNames[s.Op], name(s.A), name(s.B), s.Kind, s.N)
	case DeliverDelayed:
		return fmt.Sprintf("release n=%d", s.N)
	case Cut, HandOver, Remove, FalseDeath, Invite:
		return fmt.Sprintf("%s %s %s", opNames[s.Op], name(s.A), name(s.B))
	case Heal, DropDelayed, PauseMeta, ResumeMeta, RefuseAsk, StopDelaying:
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
	case MetaReply:
		return "Tell"
	case Beacon:
		return "Beacon"
	case BeaconAck:
		return "BeaconAck"
	case DeathNotice:
		return "Death"
	case NonLease:
		return "Data"
	default:
		return proto.ReplType(k).String()
	}
}

// formatScript formats steps, one per line.
func formatScript(steps []Step) string {
	var b strings.Builder
	for _, s := range steps {
		b.WriteString(s.String())
		b.WriteByte('\n')
	}
	return b.String()
}

// Do executes one step. A step that does not apply in the current state does nothing, so that
// Shrink can remove any part of a history.
func (c *Cluster) Do(s Step) {
	if s.Op == RunFor {
		c.runFor(time.Duration(s.N) * time.Millisecond)
		return
	}
	if s.A < 0 && s.Op != Delay && s.Op != Duplicate {
		s.A = nodeIndex(c.register.Primary)
	}
	n := c.nodes[max(0, min(s.A, MaxNodes-1))]
	if n == nil {
		return
	}
	switch s.Op {
	case Propose, Flush, UseStore, Move, Snapshot, RollBack, LoseLog, Finalize:
	case Kill, Start, Reboot, Pause, Resume, StallLog, StallBallot, HealDisks, FailLog, Close, Salvage, FillDisk, FailTaskStep, Unmount, Mount, Discard:
		n.lastFault = c.now
	default:
		c.lastFault = c.now
	}
	switch s.Op {
	case Propose:
		for range s.N {
			n.proposeWrite()
		}
	case Kill:
		n.kill(s.N)
	case Start, Reboot:
		if n.down {
			if s.Op == Reboot {
				n.clockOffset += 1 - n.clock()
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
		c.cut = [MaxNodes + 1][MaxNodes + 1]bool{}
	case Delay, Duplicate:
		c.delayRules = append(c.delayRules, DelayRule{From: s.A, To: s.B, Kind: s.Kind, Remaining: s.N, Duplicate: s.Op == Duplicate})
	case DeliverDelayed:
		c.deliverDelayed(s.N)
	case DropDelayed:
		c.delayed = c.delayed[:0]
	case StallLog:
		n.logStalled = true
	case StallBallot:
		n.ballotStalled = true
	case HealDisks:
		n.logStalled, n.ballotStalled, n.diskFull = false, false, false
	case HandOver:
		if s.A == s.B {
			c.swapPrimary(n)
			return
		}
		n.handleEvent(&consensus.Event{Kind: consensus.EventHandOver, Node: nodeID(s.B)})
	case Remove:
		n.handleEvent(&consensus.Event{Kind: consensus.EventRemove, Node: nodeID(s.B)})
	case FailLog:
		n.failLog()
	case Flush:
		n.flush()
	case PauseMeta, ResumeMeta:
		c.metaPaused = s.Op == PauseMeta
	case RefuseAsk:
		c.asksToRefuse++
	case FalseDeath:
		n.gotFalseDeath = true
		n.handleDeathNotice(s.B)
	case Invite:
		n.handleEvent(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.B)})
	case StopDelaying:
		c.delayRules = nil
	case Snapshot:
		n.lastSnapshot = n.snapshot()
	case RollBack:
		n.rollBack(n.lastSnapshot)
	case Finalize:
		c.checksumsAllowed = true
		n.updateClusterVersion()
	case LoseLog:
		n.loseLog()
	default:
		if !n.paused && (n.down == (s.Op == Unmount) || s.Op == Mount) {
			n.applyLifecycleOp(s)
		}
	}
}

// proposeWrite proposes one mutation of a client.
func (n *node) proposeWrite() {
	if !n.isServing() || !n.logHasRoom(nil) {
		return
	}
	c := n.c
	c.lastToken++
	batch := fmt.Appendf(nil, "v%d", c.lastToken)
	c.pendingWrites[c.lastToken] = batch
	few := 1+len(n.replica.State().Config.Secondaries) < c.minMembers
	n.handleEvent(&consensus.Event{
		Kind: consensus.EventPropose, Timestamp: max(n.clock(), n.replica.Timestamp()+1), Batch: batch, Tokens: []uint64{c.lastToken},
	})
	if few && c.pendingWrites[c.lastToken] != nil {
		c.fail("few", "%s takes a write in a group of fewer than %d members", n.name(), c.minMembers)
	}
}

// kill ends a process. Part of its pending writes reach the disk, and its clients get no answer.
func (n *node) kill(records int) {
	if n.down {
		return
	}
	if n.wal != nil {
		n.crashWAL(records)
	} else {
		n.persistRecords(min(records, len(n.pending)))
	}
	if records > 0 && !n.ballotStalled {
		n.completeBallotWrite()
	}
	n.down, n.paused = true, false
	n.replicaState = replicaState{}
	n.requeueInbox()
	n.c.eachNode(func(m *node) {
		if m != n && !n.c.cut[m.id][n.id] {
			n.c.post(&envelope{from: n.id, to: m.id, kind: DeathNotice})
		}
	})
}

// restart starts a new process. Replica.lead assumes that the node of a table with one replica does
// not restart twice within a lease, so such a restart waits.
func (n *node) restart() {
	if c := n.c; c.wantMembers == 1 && c.now < n.restartedAt+int64(timing.Lease)*6/5 {
		c.runFor(timing.Lease * 6 / 5)
	}
	n.restartedAt = n.c.now
	n.start()
}

func (n *node) pause() {
	if !n.down && !n.paused {
		n.paused, n.pausedAt = true, n.c.now
	}
}

// resume ends a pause. The beacons come first, so that the leases detect the pause.
func (n *node) resume() {
	if n.paused {
		n.paused = false
		n.requeueInbox()
		if plantedbug.Is(consensus.ClockSleeps) {
			n.clockOffset -= n.c.now - n.pausedAt
		}
		n.sendBeacons()
	}
}

// applyLifecycleOp applies an operation on the disk or the lifecycle of a replica.
func (n *node) applyLifecycleOp(s Step) {
	switch s.Op {
	case Close:
		n.close()
	case UseStore:
		n.beginUse(s.N)
		n.scanning = n.isServing()
	case Move:
		n.beginMove()
	case Salvage:
		if n.hasFailed() {
			n.beginTask(driver.Salvage)
		}
	case FillDisk:
		n.diskFull = true
	case FailTaskStep:
		n.failNextStep = true
	case Unmount:
		if n.hasFiles && n.unmounted == nil {
			old := n.files
			old.applied = old.applied[:old.flushed]
			n.files, n.unmounted, n.logMayMismatch = files{}, &old, false
		}
	case Mount:
		n.mountPending = true
	case Discard:
		n.discard()
	}
}

// deliverDelayed delivers a delayed message. By now the link may be cut, or the receiver restarted.
func (c *Cluster) deliverDelayed(i int) {
	if len(c.delayed) == 0 {
		return
	}
	i %= len(c.delayed)
	e := c.delayed[i]
	c.delayed = slices.Delete(c.delayed, i, i+1)
	c.deliverIfRunning(&e)
}

func (c *Cluster) deliverIfRunning(e *envelope) {
	if e.to == meta || !c.nodes[e.to].down && !c.nodes[e.to].paused {
		c.deliver(e)
	}
}
