package walk

import "pegasus/netcore/proto"

// situations are sequences of events that rarely occur by chance, and that exercise most rules of
// the protocol. They are drawn at random, with other steps in between.
var situations = []func(*Explorer, *Cluster) []Step{
	(*Explorer).primaryStops, (*Explorer).onlyLeasesArrive, (*Explorer).partialWrite, (*Explorer).lateWrite, (*Explorer).lateAsk, (*Explorer).quickRestart,
	(*Explorer).slowBallot, (*Explorer).lateLease, (*Explorer).lateConfig, (*Explorer).deliverSomeDelayed,
	(*Explorer).forgottenAsk, (*Explorer).refusedHandOver, (*Explorer).oldLease, (*Explorer).recreatedLearner, (*Explorer).handOverDuringLearning, (*Explorer).replacedWrite, (*Explorer).isolatedPrimary, (*Explorer).slowLearner,
	(*Explorer).lateCheckpoint, (*Explorer).primaryAwaitsPredecessor, (*Explorer).lateAcknowledgement, (*Explorer).failedReplacement, (*Explorer).moveToOtherNode,
	(*Explorer).moveToOtherDisk, (*Explorer).droppedTable, (*Explorer).salvagedLog, (*Explorer).missingOrFullDisk, (*Explorer).discardedLearner,
	(*Explorer).forgottenAskOnSlowDisk, (*Explorer).forgottenAskAndReopen, (*Explorer).slowLogForget, (*Explorer).twoPrimariesInvite, (*Explorer).messagesForPredecessor,
}

func (e *Explorer) between(lo, hi int) int { return lo + e.rng.IntN(hi-lo+1) }

// waitForFailover lets time pass for the other nodes to act, usually more than a grace period.
func (e *Explorer) waitForFailover() Step { return Step{Op: RunFor, N: e.between(1800, 4500)} }

// primaryStops pauses or kills the primary, so that the others replace it.
func (e *Explorer) primaryStops(c *Cluster) []Step {
	p := nodeIndex(c.register.Primary)
	switch e.rng.IntN(3) {
	case 0:
		return []Step{{Op: Kill, A: p, N: e.rng.IntN(3)}, e.waitForFailover(), {Op: Start, A: p}}
	case 1:
		return []Step{{Op: Kill, A: p, N: e.rng.IntN(3)}, e.waitForFailover()}
	default:
		return []Step{{Op: Pause, A: p}, e.waitForFailover(), {Op: Resume, A: p}}
	}
}

// onlyLeasesArrive is a node that gets only lease messages, from one peer or from all.
func (e *Explorer) onlyLeasesArrive(c *Cluster) []Step {
	from := -1
	if e.rng.IntN(3) == 0 {
		from = e.drawNode(c)
	}
	return []Step{{Op: Delay, A: from, B: e.drawNode(c), Kind: NonLease, N: 1000}}
}

// partialWrite is a write that reaches some members only.
func (e *Explorer) partialWrite(c *Cluster) []Step {
	p, n := nodeIndex(c.register.Primary), e.between(1, 3)
	return []Step{{Op: Delay, A: p, B: e.drawNode(c), Kind: Kind(proto.ReplPrepare), N: 1000}, {Op: Propose, A: p, N: n}, {Op: RunFor}}
}

// lateWrite is a write whose prepares are all delayed.
func (e *Explorer) lateWrite(c *Cluster) []Step {
	p, n := nodeIndex(c.register.Primary), e.between(1, 3)
	return []Step{{Op: Delay, A: p, B: -1, Kind: Kind(proto.ReplPrepare), N: 1000}, {Op: Propose, A: p, N: n}, {Op: RunFor}}
}

// lateAsk is a secondary that requests a take-over, and a primary that wakes up before meta gets
// the request.
func (e *Explorer) lateAsk(c *Cluster) []Step {
	p := nodeIndex(c.register.Primary)
	steps := []Step{{Op: Delay, A: -1, B: meta, Kind: Ask, N: e.between(1, 6)}, {Op: Pause, A: p}, e.waitForFailover(), {Op: Resume, A: p}}
	if e.rng.IntN(2) == 0 {
		steps = append(steps, Step{Op: RunFor, N: e.between(0, 600)})
	}
	return steps
}

// quickRestart is a node that restarts at once.
func (e *Explorer) quickRestart(c *Cluster) []Step {
	n := e.drawNode(c)
	return []Step{{Op: Kill, A: n, N: e.rng.IntN(3)}, {Op: Start + Op(e.rng.IntN(2)), A: n}, {Op: RunFor, N: e.between(0, 900)}}
}

// slowBallot is a node that learns of a new ballot and takes long to persist it.
func (e *Explorer) slowBallot(c *Cluster) []Step {
	return append([]Step{{Op: StallBallot, A: e.drawNode(c)}}, e.primaryStops(c)...)
}

// lateLease is a lease that arrives when it has nearly ended, after which none follows.
func (e *Explorer) lateLease(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawNode(c)
	return []Step{
		{Op: Delay, A: s, B: p, Kind: BeaconAck, N: e.between(1, 5)}, {Op: RunFor, N: e.between(600, 1500)}, {Op: Cut, A: p, B: s}, e.deliverSomeDelayed(c)[0],
		{Op: RunFor, N: e.between(500, 1500)},
	}
}

// lateConfig is a change of the register that does not reach the primary.
func (e *Explorer) lateConfig(c *Cluster) []Step {
	p := nodeIndex(c.register.Primary)
	return []Step{{Op: Delay, A: meta, B: p, Kind: MetaReply, N: 1000}, {Op: Remove, A: p, B: e.drawNode(c)}, {Op: RunFor, N: e.between(0, 900)}}
}

// forgottenAsk is a take-over request that reaches meta after its sender has restarted and follows
// its old primary again. That primary does not hear of its successor.
func (e *Explorer) forgottenAsk(c *Cluster) []Step { return e.forgottenAskOf(c, e.drawSecondary(c)) }

// forgottenAskOnSlowDisk is forgottenAsk for a member with a slow disk, which has stored nothing
// before its last restart.
func (e *Explorer) forgottenAskOnSlowDisk(c *Cluster) []Step {
	s := e.drawSecondary(c)
	steps := append([]Step{{Op: StallBallot, A: s}, {Op: RunFor, N: e.between(100, 500)}}, e.forgottenAskOf(c, s)...)
	return append(steps, Step{Op: Kill, A: s}, Step{Op: Reboot, A: s}, Step{Op: HealDisks, A: s}, Step{Op: RunFor, N: e.between(0, 300)})
}

// forgottenAskAndReopen is forgottenAsk for a member whose replica is closed and reopened.
func (e *Explorer) forgottenAskAndReopen(c *Cluster) []Step {
	s := e.drawSecondary(c)
	return append(e.forgottenAskOf(c, s), Step{Op: Close, A: s}, Step{Op: RunFor, N: e.between(1000, 4000)})
}

func (e *Explorer) forgottenAskOf(c *Cluster, s int) []Step {
	p := nodeIndex(c.register.Primary)
	steps := []Step{
		{Op: DropDelayed}, {Op: Delay, A: s, B: meta, Kind: Ask, N: 1000}, {Op: Pause, A: p}, {Op: RunFor, N: e.between(2600, 4000)}, {Op: Kill, A: s}, {Op: Resume, A: p},
		{Op: Start, A: s}, {Op: RunFor, N: e.between(500, 2500)},
	}
	if e.rng.IntN(2) == 0 {
		steps = append(steps, Step{Op: Delay, A: p, B: s, Kind: Kind(proto.ReplPrepare), N: 1}, Step{Op: Propose, A: p, N: 2}, Step{Op: RunFor})
	}
	if c.ticks%2 == 0 { // a primary that has restarted must reach meta before it can act
		steps = append(steps, Step{Op: StopDelaying})
	}
	steps = append(steps, Step{Op: Delay, A: -1, B: p, Kind: NonLease, N: 1000})
	if e.rng.IntN(2) == 0 {
		steps = append(steps, Step{Op: Kill, A: s}, Step{Op: Start, A: s})
	}
	return append(steps, Step{Op: DeliverDelayed}, Step{Op: RunFor, N: e.between(0, 500)})
}

// refusedHandOver is a hand-over that meta refuses, and grants when the ask arrives once more.
func (e *Explorer) refusedHandOver(c *Cluster) []Step {
	p := nodeIndex(c.register.Primary)
	return []Step{
		{Op: DropDelayed}, {Op: Duplicate, A: p, B: meta, Kind: Ask, N: 1}, {Op: RefuseAsk}, e.drawStep(c, HandOver), {Op: RunFor, N: e.between(0, 600)}, {Op: DeliverDelayed},
	}
}

// oldLease is a lease that arrives after its holder's machine has rebooted, which resets its clock.
func (e *Explorer) oldLease(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawNode(c)
	return []Step{
		{Op: DropDelayed}, {Op: Duplicate, A: s, B: p, Kind: BeaconAck, N: e.between(1, 3)}, {Op: RunFor, N: e.between(300, 900)}, {Op: Kill, A: p}, {Op: Reboot, A: p},
		{Op: RunFor, N: e.between(600, 2400)}, {Op: DeliverDelayed}, {Op: Cut, A: p, B: s}, {Op: RunFor, N: e.between(2500, 3500)},
	}
}

// recreatedLearner is a learner that is recreated empty without its primary knowing.
func (e *Explorer) recreatedLearner(c *Cluster) []Step {
	p, l := nodeIndex(c.register.Primary), e.drawNode(c)
	return []Step{
		{Op: DropDelayed}, {Op: Duplicate, A: p, B: l, Kind: Kind(proto.ReplLearnInvite), N: 2}, {Op: Remove, A: p, B: l}, {Op: Delay, A: p, B: meta, Kind: Ask, N: e.between(1, 3)},
		{Op: RunFor, N: e.between(500, 1500)}, {Op: Delay, A: l, B: p, Kind: NonLease, N: e.between(1, 3)}, {Op: FailLog, A: l}, {Op: DeliverDelayed}, {Op: Propose, A: p, N: 1},
		{Op: RunFor, N: e.between(0, 900)},
	}
}

// handOverDuringLearning is a change of the primary while a learner is given a checkpoint.
func (e *Explorer) handOverDuringLearning(c *Cluster) []Step {
	p := nodeIndex(c.register.Primary)
	return []Step{
		{Op: Propose, A: p, N: e.between(1, 3)}, {Op: RunFor, N: 200}, {Op: Flush, A: p}, e.drawStep(c, Remove), {Op: RunFor, N: e.between(400, 1100)},
		e.drawStep(c, HandOver), {Op: RunFor, N: e.between(0, 300)}, {Op: Propose, A: p, N: 1}, {Op: RunFor, N: e.between(0, 300)},
	}
}

// replacedWrite is a log write so slow that another primary has replaced its mutation before it
// completes.
func (e *Explorer) replacedWrite(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawNode(c)
	steps := []Step{{Op: StallLog, A: s}, {Op: Propose, A: p, N: e.between(1, 3)}, {Op: RunFor}, {Op: Pause, A: p}, {Op: RunFor, N: e.between(2600, 3600)}}
	steps = append(steps, Step{Op: Propose, A: -1, N: e.between(1, 3)}, Step{Op: RunFor})
	if e.rng.IntN(3) == 0 {
		return append(steps, Step{Op: FailLog, A: s}, Step{Op: HealDisks, A: s}, Step{Op: RunFor, N: e.between(0, 300)}, Step{Op: Kill, A: s}, Step{Op: Start, A: s})
	}
	return append(steps, Step{Op: HealDisks, A: s}, Step{Op: RunFor})
}

// moveToOtherNode moves a replica to another node, along with the primary role if it has that.
func (e *Explorer) moveToOtherNode(c *Cluster) []Step {
	p, to := nodeIndex(c.register.Primary), e.drawNode(c)
	steps := []Step{{Op: Invite, A: p, B: to}, {Op: RunFor, N: e.between(0, 900)}}
	if e.rng.IntN(3) == 0 {
		return append(steps, e.drawStep(c, Remove))
	}
	return append(steps, Step{Op: HandOver, A: p, B: to}, Step{Op: RunFor, N: e.between(0, 600)}, Step{Op: Remove, A: to, B: p}, Step{Op: RunFor, N: e.between(0, 300)})
}

// failedReplacement is a write that should replace a mutation that only one member has, and fails
// on that member.
func (e *Explorer) failedReplacement(c *Cluster) []Step {
	p, next, s := nodeIndex(c.register.Primary), e.drawNode(c), e.drawSecondary(c)
	if len(c.register.Secondaries) > 1 { // the first one will take over
		next, s = nodeIndex(c.register.Secondaries[0]), nodeIndex(c.register.Secondaries[1])
	}
	return []Step{
		{Op: Propose, A: p, N: 1}, {Op: RunFor, N: 300}, {Op: Flush, A: s}, {Op: Delay, A: p, B: next, Kind: Kind(proto.ReplPrepare), N: 1000},
		{Op: Propose, A: p, N: e.between(1, 3)}, {Op: RunFor}, {Op: Pause, A: p}, {Op: RunFor, N: e.between(2600, 3600)}, {Op: StallLog, A: s},
		{Op: Propose, A: -1, N: 1}, {Op: RunFor}, {Op: FailLog, A: s}, {Op: Kill, A: s}, {Op: HealDisks, A: s}, {Op: Start, A: s}, {Op: RunFor, N: e.between(0, 300)},
	}
}

// slowLearner is a learner whose log is so slow that its primary starts over with it, after the
// primary's own log has dropped the first records.
func (e *Explorer) slowLearner(c *Cluster) []Step {
	p, l := nodeIndex(c.register.Primary), e.drawNode(c)
	return []Step{
		{Op: Propose, A: p, N: 2}, {Op: RunFor, N: 200}, {Op: StallLog, A: l}, {Op: Remove, A: p, B: l}, {Op: RunFor, N: e.between(600, 1500)},
		{Op: Propose, A: p, N: e.between(1, 3)}, {Op: RunFor, N: e.between(500, 2500)}, {Op: Flush, A: p}, {Op: RunFor, N: e.between(500, 2500)},
		{Op: HealDisks, A: l}, {Op: RunFor, N: e.between(0, 600)}, {Op: Propose, A: p, N: 1},
	}
}

// lateCheckpoint is a checkpoint that is announced once more when its learner has gone on since.
func (e *Explorer) lateCheckpoint(c *Cluster) []Step {
	p, l := nodeIndex(c.register.Primary), e.drawSecondary(c)
	return []Step{
		{Op: DropDelayed}, {Op: Kill, A: l, N: e.rng.IntN(2)}, e.waitForFailover(), {Op: Propose, A: -1, N: e.between(1, 3)}, {Op: RunFor, N: 200}, {Op: Flush, A: p}, {Op: Flush, A: -1},
		{Op: Duplicate, A: -1, B: l, Kind: Kind(proto.ReplLearnCheckpoint), N: e.between(1, 3)}, {Op: Start, A: l}, {Op: RunFor, N: e.between(300, 2000)},
		{Op: Propose, A: -1, N: e.between(1, 3)}, {Op: RunFor, N: e.between(0, 200)}, {Op: DeliverDelayed}, {Op: RunFor, N: e.between(0, 600)},
	}
}

// primaryAwaitsPredecessor is a primary that waits for its predecessor, which gets no messages but
// keeps its leases. A third node takes over meanwhile.
func (e *Explorer) primaryAwaitsPredecessor(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawSecondary(c)
	last := []Step{{Op: FailLog, A: s}, {Op: Pause, A: s}, {Op: Cut, A: s, B: e.drawNode(c)}, e.drawStep(c, HandOver)}[e.rng.IntN(4)]
	return []Step{
		{Op: DropDelayed}, {Op: Delay, A: s, B: meta, Kind: Ask, N: 1000}, {Op: Pause, A: p}, {Op: RunFor, N: e.between(2600, 4000)}, {Op: Kill, A: s}, {Op: Resume, A: p},
		{Op: Start, A: s}, {Op: RunFor, N: e.between(500, 1500)}, {Op: StopDelaying}, {Op: Delay, A: -1, B: p, Kind: NonLease, N: 1000}, {Op: DeliverDelayed},
		{Op: RunFor, N: e.between(200, 4000)}, last, {Op: RunFor, N: e.between(0, 3500)},
	}
}

// lateAcknowledgement is an acknowledgement that arrives after the learner has lost its log, and
// perhaps restarted.
func (e *Explorer) lateAcknowledgement(c *Cluster) []Step {
	p, l := nodeIndex(c.register.Primary), e.drawSecondary(c)
	steps := []Step{
		{Op: DropDelayed}, {Op: Propose, A: p, N: 1}, {Op: RunFor, N: 100}, {Op: Delay, A: l, B: p, Kind: Kind(proto.ReplLearnAck), N: e.between(1, 5)}, {Op: Remove, A: p, B: l},
		{Op: RunFor, N: e.between(300, 1500)},
	}
	if e.rng.IntN(2) == 0 {
		steps = append(steps, Step{Op: Kill, A: l, N: e.rng.IntN(3)}, Step{Op: Start, A: l})
	}
	return append(steps, Step{Op: FailLog, A: l}, Step{Op: RunFor, N: e.between(0, 700)}, Step{Op: DeliverDelayed, N: e.rng.IntN(4)}, Step{Op: RunFor, N: e.between(0, 700)})
}

// moveToOtherDisk is a member that moves to another disk while its log is busy.
func (e *Explorer) moveToOtherDisk(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawSecondary(c)
	return []Step{
		{Op: StallLog, A: s}, {Op: Propose, A: p, N: 1}, {Op: RunFor}, {Op: UseStore, A: s, N: e.rng.IntN(3)}, {Op: Move, A: s}, {Op: HealDisks, A: s},
		{Op: RunFor, N: e.between(0, 9000)},
	}
}

// droppedTable is a table that a node believes dropped and that is then recalled, perhaps after the
// node has restarted.
func (e *Explorer) droppedTable(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawNode(c)
	steps := []Step{{Op: Propose, A: p, N: e.between(1, 3)}, {Op: RunFor}, {Op: Close, A: s}, {Op: RunFor, N: 100 * e.rng.IntN(2)}}
	return append(steps, e.maybeRestart(s)...)
}

// maybeRestart may restart a node, possibly without the disk of its replica.
func (e *Explorer) maybeRestart(n int) []Step {
	switch e.rng.IntN(4) {
	case 0:
		return nil
	case 1:
		return []Step{{Op: Kill, A: n, N: e.rng.IntN(3)}, {Op: Unmount, A: n}, {Op: Start, A: n}, {Op: RunFor, N: e.between(0, 900)}, {Op: Mount, A: n}, {Op: RunFor, N: 200}}
	}
	return []Step{{Op: Kill, A: n, N: e.rng.IntN(3)}, {Op: Start, A: n}, {Op: RunFor, N: e.between(0, 300)}}
}

// salvagedLog is a replica whose log fails, and whose records are then saved beside its store.
func (e *Explorer) salvagedLog(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawNode(c)
	steps := []Step{{Op: Propose, A: p, N: 1}, {Op: RunFor}, {Op: FailLog, A: s}, {Op: Salvage, A: s}, {Op: RunFor}}
	return append(steps, e.maybeRestart(s)...)
}

// slowLogForget is a member that has to learn from scratch while its log is slow to forget the old
// replica.
func (e *Explorer) slowLogForget(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawNode(c)
	return []Step{
		{Op: Propose, A: p, N: 1}, {Op: RunFor, N: 200}, {Op: Flush, A: s}, {Op: Propose, A: p, N: e.between(1, 3)}, {Op: RunFor}, {Op: StallLog, A: s}, {Op: FailLog, A: s},
		{Op: RunFor, N: e.between(300, 1500)}, {Op: Kill, A: s, N: e.rng.IntN(2)}, {Op: HealDisks, A: s}, {Op: Start, A: s}, {Op: RunFor, N: e.between(0, 300)},
	}
}

// twoPrimariesInvite is a learner that loses its disk while a deposed primary, unaware of that,
// invites it too.
func (e *Explorer) twoPrimariesInvite(c *Cluster) []Step {
	p, s, l := nodeIndex(c.register.Primary), e.drawSecondary(c), e.drawNode(c)
	return []Step{
		{Op: DropDelayed}, {Op: Kill, A: l}, e.waitForFailover(), {Op: Propose, A: p, N: 1}, {Op: RunFor, N: 200}, {Op: Delay, A: s, B: meta, Kind: Ask, N: 1000}, {Op: Pause, A: p},
		{Op: RunFor, N: e.between(2600, 4000)}, {Op: Resume, A: p}, {Op: Delay, A: -1, B: p, Kind: NonLease, N: 1000}, {Op: Start, A: l}, {Op: RunFor, N: e.between(300, 1000)},
		{Op: DeliverDelayed}, {Op: RunFor, N: e.between(500, 2000)}, {Op: Kill, A: l, N: 1}, {Op: Unmount, A: l}, {Op: Start, A: l}, {Op: RunFor, N: e.between(300, 1500)},
	}
}

// messagesForPredecessor is a replica that is recreated after a restart and receives messages for
// its predecessor: first, as a learner, mutations that its primary later lost; then messages for a
// member.
func (e *Explorer) messagesForPredecessor(c *Cluster) []Step {
	p, l := nodeIndex(c.register.Primary), e.drawSecondary(c)
	prepare, invite := Kind(proto.ReplPrepare), Kind(proto.ReplLearnInvite)
	steps := []Step{
		{Op: DropDelayed}, {Op: Duplicate, A: p, B: l, Kind: invite, N: 1}, {Op: Delay, A: l, B: p, Kind: Kind(proto.ReplLearnAck), N: 1000},
		{Op: Remove, A: p, B: l}, {Op: RunFor, N: e.between(600, 1200)}, {Op: Delay, A: p, B: l, Kind: prepare, N: 1000},
		{Op: Propose, A: p, N: e.between(1, 2)}, {Op: Kill, A: p}, {Op: Reboot, A: p}, {Op: StopDelaying}, {Op: RunFor, N: e.between(1400, 2500)},
		{Op: Propose, A: -1, N: 2}, {Op: RunFor, N: e.between(1000, 2500)}, {Op: Delay, A: -1, B: l, Kind: prepare, N: 1}, {Op: Propose, A: -1, N: 1},
		{Op: FailLog, A: l}, {Op: Delay, A: -1, B: l, Kind: invite, N: 1000}, {Op: RunFor, N: e.between(500, 1100)}, {Op: Kill, A: l}, {Op: Start, A: l},
	}
	for range e.between(4, 12) {
		steps = append(steps, Step{Op: DeliverDelayed}, Step{Op: RunFor})
	}
	return steps
}

// missingOrFullDisk is a node that starts without the disk of its replica, or with a full disk.
func (e *Explorer) missingOrFullDisk(c *Cluster) []Step {
	p, s := nodeIndex(c.register.Primary), e.drawNode(c)
	steps := []Step{{Op: Propose, A: p, N: 1}, {Op: RunFor}, {Op: Kill, A: s, N: e.rng.IntN(3)}}
	if e.rng.IntN(2) == 0 {
		return append(steps, Step{Op: FillDisk, A: s}, Step{Op: Start, A: s}, Step{Op: Close, A: s}, Step{Op: RunFor}, Step{Op: HealDisks, A: s}, Step{Op: RunFor, N: 100})
	}
	return append(steps, Step{Op: Unmount, A: s}, Step{Op: Start, A: s}, Step{Op: RunFor, N: e.between(0, 3000)}, Step{Op: Mount, A: s})
}

// discardedLearner is a learner that restarts and is discarded as unneeded while its
// acknowledgement is in flight.
func (e *Explorer) discardedLearner(c *Cluster) []Step {
	p, l := nodeIndex(c.register.Primary), e.drawNode(c)
	for i, n := range c.nodes {
		if n != nil && !c.register.Has(nodeID(i)) {
			l = i
		}
	}
	return []Step{
		{Op: DropDelayed}, {Op: Propose, A: p, N: 1}, {Op: RunFor, N: 100}, {Op: Invite, A: p, B: l}, {Op: Delay, A: l, B: p, Kind: Kind(proto.ReplLearnAck), N: e.between(1, 3)},
		{Op: RunFor, N: e.between(200, 900)}, {Op: Kill, A: l, N: e.rng.IntN(3)}, {Op: Start, A: l}, {Op: Discard, A: l}, {Op: RunFor}, {Op: DeliverDelayed, N: e.rng.IntN(3)},
		{Op: RunFor, N: e.between(0, 600)},
	}
}

// drawSecondary draws a secondary of the register, or any node if there is none.
func (e *Explorer) drawSecondary(c *Cluster) int {
	if k := len(c.register.Secondaries); k > 0 {
		return nodeIndex(c.register.Secondaries[e.rng.IntN(k)])
	}
	return e.drawNode(c)
}

// isolatedPrimary is a primary whose connections to all secondaries end at once and are then
// refused, so that it considers them dead.
func (e *Explorer) isolatedPrimary(c *Cluster) []Step {
	p := nodeIndex(c.register.Primary)
	var cuts, news []Step
	for _, m := range c.register.Secondaries {
		cuts = append(cuts, Step{Op: Cut, A: p, B: nodeIndex(m)}, Step{Op: Cut, A: nodeIndex(m), B: p})
		news = append(news, Step{Op: FalseDeath, A: p, B: nodeIndex(m)})
	}
	return append(append(cuts, news...), Step{Op: RunFor, N: e.between(0, 3000)}, Step{Op: Heal})
}

// deliverSomeDelayed delivers a few delayed messages.
func (e *Explorer) deliverSomeDelayed(c *Cluster) []Step {
	var steps []Step
	for range e.between(1, 4) {
		steps = append(steps, Step{Op: DeliverDelayed, N: e.rng.IntN(max(1, len(c.delayed)))})
	}
	return steps
}
