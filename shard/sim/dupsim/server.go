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
	site   *site
	node   sim.Node
	table  proto.TableSettings
	parts  map[proto.GPID]*partition
	rounds map[int32]bool // under way, by duplication
}

// partition is a server's duplication state for one replica.
type partition struct {
	sim.Replica
	server     *server
	duplicated duplicate.Position
	reaper     reaper.Reaper
	writing
}

const (
	lookEvery   = 20 * millisecond
	reportEvery = second
)

// Told receives the table's settings from the metas.
func (sv *server) Told(t *proto.TableSettings) {
	sv.table = *t
	sv.site.joined = sv.site.joined || len(t.Duplications) > 0
}

// Kept says that the log is kept over a restart once the table has a duplication.
func (sv *server) Kept(proto.GPID) proto.Decree {
	if sv.site.joined {
		return 1
	}
	return 0
}

// Changed is called when the role or the ballot of a replica has changed.
func (sv *server) Changed(r sim.Replica) {
	p := sv.partition(r)
	primary := r.Machine().Role() == consensus.Primary
	if p.leading && !primary {
		p.duplicated.Resign()
	}
	p.lead(primary)
}

// Heard receives another member's duplication progress.
func (sv *server) Heard(r sim.Replica, m *proto.ReplMessage) {
	position, now := &sv.partition(r).duplicated, sv.node.Clock()
	position.Hear(m.Decree, now)
	err := position.Inherit(m.Batch, now)
	invariant.Assertf(err == nil, "a handover does not decode: %v", err)
}

// partition returns the state for a replica. The state of a replaced replica is dropped.
func (sv *server) partition(r sim.Replica) *partition {
	p := sv.parts[r.GPID()]
	if p == nil || p.Replica != r {
		if p != nil {
			p.duplicated.Forget()
		}
		p = &partition{Replica: r, server: sv}
		p.reaper = reaper.Reaper{Loop: reaperLoop{sv}, Replica: p}
		sv.parts[r.GPID()] = p
	}
	return p
}

// look starts the rounds that are due, and schedules itself again.
func (sv *server) look() {
	sv.node.After(lookEvery, func() {
		sv.duplicate()
		sv.look()
	})
}

func (sv *server) duplicate() {
	if len(sv.table.Duplications) == 0 {
		return
	}
	var parts []duplicate.Part
	for r := range sv.node.Replicas {
		if m := r.Machine(); m.Role() == consensus.Primary && !sv.partition(r).duplicated.Idle(sv.table.Duplications, m.Committed(), sv.node.Clock()) {
			until := int64(0)
			if m.Prepared() == m.Committed() {
				until = m.Timestamp()
			}
			parts = append(parts, duplicate.Part{
				Position: &sv.partition(r).duplicated, GPID: r.GPID(), Committed: m.Committed(), Store: r.Store(), Until: until,
				Partitions: int32(r.Partitions()), SplitAt: r.SplitAt(), Hold: func() {}, Release: func() {},
			})
		}
	}
	for i := range sv.table.Duplications {
		if d := &sv.table.Duplications[i]; !sv.rounds[d.ID] {
			sv.begin(d, parts)
		}
	}
}

// begin begins a round of a duplication.
func (sv *server) begin(d *proto.TableDuplication, parts []duplicate.Part) {
	r, to := sv.site.run, sv.site.run.sites[d.ClusterID-1]
	without := *d
	without.Metas = nil // tables are not replaced here, so nobody has to be asked for that
	round := duplicate.Begin(sv.node.Log(), &without, &proto.AppInfo{PartitionCount: int32(sv.site.sim.Partitions())}, sv.site.id, sv.node.Clock(), parts)
	if round == nil {
		return
	}
	round.Limit(r.o.Round, r.o.Request)
	for _, p := range parts {
		for _, st := range p.States(p.Committed, 0) {
			if st.ID == d.ID && st.Confirmed < 0 {
				r.copies++
			}
		}
	}
	sv.rounds[d.ID] = true
	sv.node.After(sv.node.DiskTime(), func() {
		round.EstimateLag(time.UnixMicro(sv.time().Micros))
		round.ApplyLag()
		round.Read(context.Background(), to.sim.Partitions(), sv.time())
		round.Release()
		if !r.o.Unguarded {
			round.Guard(sv.site.identity().Cluster, time.UnixMicro(sv.time().Micros))
		}
		sv.send(round, to, func() {
			delete(sv.rounds, d.ID)
			if round.End(sv.node.Clock()) {
				sv.duplicate()
			}
		})
	})
}

// report sends the duplication progress to the metas and to the other members of each group.
func (sv *server) report() {
	sv.node.After(reportEvery, func() {
		for r := range sv.node.Replicas {
			if len(sv.table.Duplications) > 0 {
				sv.partition(r).report()
			}
		}
		sv.report()
	})
}

func (p *partition) report() {
	sv, m, g := p.server, p.Machine(), p.GPID()
	committed, now := m.Committed(), sv.node.Clock()
	p.duplicated.Retain(sv.table.Duplications)
	if m.Role() == consensus.Primary {
		if handover, ok := p.duplicated.Publish(now); ok {
			handover.GPID, handover.Ballot = g, m.Ballot()
			p.Send(&handover)
		}
	}
	p.duplicated.Hold(sv.node.Log(), g, committed, int64(sv.site.run.o.Segments)*sv.site.run.o.Clusters[sv.site.index].SegmentSize)
	if m.Role() != consensus.Primary {
		return
	}
	states := p.duplicated.States(committed, now)
	if p.duplicated.Changed(states) {
		sv.node.Tell(proto.PeerDuplicationState, &proto.DuplicationReport{GPID: g, Committed: committed, States: states, Receives: p.receives})
	}
}
