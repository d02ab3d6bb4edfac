package dupsim

import (
	"context"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/redis/reaper"
	"pegasus/shard/sim"
)

// server is the duplication state of one process. It models duplicate.Scheduler and
// shard/duplicate.go.
type server struct {
	site  *site
	node  sim.Node
	table proto.TableSettings // It is zero until the meta servers have sent it.
	parts map[proto.GPID]*partition
	// activeRounds holds the ID of each duplication with a round in flight. Each has at most one.
	activeRounds map[int32]bool
}

// partition is a server's duplication state for one replica. A new replica gets a new one.
type partition struct {
	sim.Replica
	server   *server
	position duplicate.Position
	reaper   reaper.Reaper
	writeState
}

const (
	pollInterval   = 20 * millisecond
	reportInterval = second
)

// Told receives the table's settings from the metas.
func (sv *server) Told(t *proto.TableSettings) {
	sv.table = *t
	sv.site.hasDuplication = sv.site.hasDuplication || len(t.Duplications) > 0
}

// Kept makes the log keep its records over a restart once the table has a duplication.
func (sv *server) Kept(proto.GPID) proto.Decree {
	if sv.site.hasDuplication {
		return 1
	}
	return 0
}

// Changed is called when the role or the ballot of a replica has changed.
func (sv *server) Changed(r sim.Replica) {
	p := sv.partitionOf(r)
	primary := r.Machine().Role() == consensus.Primary
	if p.isPrimary && !primary {
		p.position.Resign()
	}
	p.setPrimary(primary)
}

// Heard receives another member's duplication progress.
func (sv *server) Heard(r sim.Replica, m *proto.ReplMessage) {
	position, now := &sv.partitionOf(r).position, sv.node.Clock()
	position.Hear(m.Decree, now)
	err := position.Inherit(m.Batch, now)
	invariant.Assertf(err == nil, "a handover does not decode: %v", err)
}

// partitionOf returns the state for a replica. The state of a replaced replica is dropped.
func (sv *server) partitionOf(r sim.Replica) *partition {
	p := sv.parts[r.GPID()]
	if p == nil || p.Replica != r {
		if p != nil {
			p.position.Forget()
		}
		p = &partition{Replica: r, server: sv}
		p.reaper = reaper.Reaper{Loop: reaperLoop{sv}, Replica: p}
		sv.parts[r.GPID()] = p
	}
	return p
}

// schedulePoll starts the rounds that are due, and schedules itself again.
func (sv *server) schedulePoll() {
	sv.node.After(pollInterval, func() {
		sv.startRounds()
		sv.schedulePoll()
	})
}

func (sv *server) startRounds() {
	if len(sv.table.Duplications) == 0 {
		return
	}
	var parts []duplicate.Part
	for r := range sv.node.Replicas {
		if m := r.Machine(); m.Role() == consensus.Primary && !sv.partitionOf(r).position.Idle(sv.table.Duplications, m.Committed(), sv.node.Clock()) {
			until := int64(0)
			if m.Prepared() == m.Committed() {
				until = m.Timestamp()
			}
			parts = append(parts, duplicate.Part{
				Position: &sv.partitionOf(r).position, GPID: r.GPID(), Committed: m.Committed(), Store: r.Store(), Until: until,
				Partitions: int32(r.Partitions()), SplitAt: r.SplitAt(), Hold: func() {}, Release: func() {},
			})
		}
	}
	for i := range sv.table.Duplications {
		if d := &sv.table.Duplications[i]; !sv.activeRounds[d.ID] {
			sv.startRound(d, parts)
		}
	}
}

// startRound begins a round of a duplication.
func (sv *server) startRound(d *proto.TableDuplication, parts []duplicate.Part) {
	r, to := sv.site.run, sv.site.run.sites[d.ClusterID-1]
	without := *d
	without.Metas = nil // tables are not replaced here, so the remote table ID is not polled
	round := duplicate.Begin(sv.node.Log(), &without, &proto.AppInfo{PartitionCount: int32(sv.site.sim.Partitions())}, sv.site.id, sv.node.Clock(), parts)
	if round == nil {
		return
	}
	round.Limit(r.o.RoundBytes, r.o.RequestBytes)
	for _, p := range parts {
		for _, st := range p.States(p.Committed, 0) {
			if st.ID == d.ID && st.Confirmed < 0 {
				r.copyRounds++
			}
		}
	}
	sv.activeRounds[d.ID] = true
	sv.node.After(sv.node.DiskTime(), func() {
		round.EstimateLag(time.UnixMicro(sv.wallTime().Micros))
		round.ApplyLag()
		round.Read(context.Background(), to.sim.Partitions(), sv.wallTime())
		round.Release()
		if !r.o.Unguarded {
			round.Guard(sv.site.identity().Cluster, time.UnixMicro(sv.wallTime().Micros))
		}
		sv.sendRound(round, to, func() {
			delete(sv.activeRounds, d.ID)
			if round.End(sv.node.Clock()) {
				sv.startRounds()
			}
		})
	})
}

// scheduleReport periodically sends the duplication progress to the meta servers and to the other
// members of each group.
func (sv *server) scheduleReport() {
	sv.node.After(reportInterval, func() {
		for r := range sv.node.Replicas {
			if len(sv.table.Duplications) > 0 {
				sv.partitionOf(r).reportProgress()
			}
		}
		sv.scheduleReport()
	})
}

func (p *partition) reportProgress() {
	sv, m, g := p.server, p.Machine(), p.GPID()
	committed, now := m.Committed(), sv.node.Clock()
	p.position.Retain(sv.table.Duplications)
	if m.Role() == consensus.Primary {
		if handover, ok := p.position.Publish(now); ok {
			handover.GPID, handover.Ballot = g, m.Ballot()
			p.Send(&handover)
		}
	}
	p.position.Hold(sv.node.Log(), g, committed, int64(sv.site.run.o.RetainedSegments)*sv.site.run.o.Clusters[sv.site.index].SegmentSize)
	if m.Role() != consensus.Primary {
		return
	}
	states := p.position.States(committed, now)
	if p.position.Changed(states) {
		sv.node.Tell(proto.PeerDuplicationState, &proto.DuplicationReport{GPID: g, Committed: committed, States: states, Receives: p.hasReceived})
	}
}
