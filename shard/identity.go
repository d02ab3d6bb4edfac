package shard

import (
	"cmp"
	"fmt"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/datadir"
)

// The replica server's side of the identity checks. The meta leader decides (metasvc/core,
// admission.go); the server stores the UUIDs, reports them, and checks its peers.

// assignedTable identifies a table as the metas have described it to the shard.
func (sh *Shard) assignedTable(app int32) proto.TableIdentity {
	return proto.TableIdentity{AppID: app, UUID: sh.tables[app].Table, Created: sh.apps[app].CreateSecond}
}

// tableOf identifies the table of a replica on this server, open or closed.
func (sh *Shard) tableOf(g proto.GPID) proto.TableIdentity {
	found, assigned := sh.node.disks.FoundTable(g), sh.assignedTable(g.App)
	if found.Conflicts(assigned) {
		return found
	}
	return proto.TableIdentity{AppID: g.App, UUID: cmp.Or(found.UUID, assigned.UUID), Created: cmp.Or(found.Created, assigned.Created)}
}

// heldTables returns the tables of the shard's open and closed replicas.
func (sh *Shard) heldTables() map[proto.TableIdentity]bool {
	tables := map[proto.TableIdentity]bool{}
	for g := range sh.partitions {
		tables[sh.tableOf(g)] = true
	}
	for _, g := range sh.closed() {
		tables[sh.tableOf(g)] = true
	}
	for g := range sh.leaving {
		tables[sh.tableOf(g)] = true
	}
	return tables
}

// Rejected acts on the meta leader's refusal to admit the server.
func (s *metaServer) Rejected(why *proto.HelloRefusal) {
	for _, sh := range s.node.shards {
		sh.call(func() {
			switch {
			case sh.draining || sh.stopped:
			case why.Duplicate:
				sh.standDown()
			default:
				sh.quarantineOtherTables(why.Tables)
			}
		})
	}
}

// standDown stops all replication: another process has this node ID.
func (sh *Shard) standDown() {
	if sh.peers.SetNodes(nil, true); sh.id == 0 {
		sh.node.leases.SetNodes(nil)
	}
	for _, p := range sh.partitions {
		p.close()
	}
}

// quarantineOtherTables moves aside the replicas that have the number of one of these tables but
// belong to another. Open ones are closed first; the leader repeats its refusal until all are gone.
func (sh *Shard) quarantineOtherTables(tables []proto.TableIdentity) {
	for _, ours := range tables {
		for g, p := range sh.partitions {
			switch {
			case g.App != ours.AppID || !sh.tableOf(g).Conflicts(ours):
			case p.life.Failed():
				p.life.Quarantine(otherTable(sh.tableOf(g), ours))
				p.moveAside()
			default:
				p.close()
			}
		}
		for _, g := range sh.closed() {
			if dir, ok := sh.node.disks.Find(g); ok && g.App == ours.AppID && sh.tableOf(g).Conflicts(ours) {
				sh.quarantineClosed(g, dir, otherTable(sh.tableOf(g), ours))
			}
		}
	}
}

func otherTable(held, ours proto.TableIdentity) string {
	describe := func(t proto.TableIdentity) string {
		return fmt.Sprintf("UUID %q, created %s", t.UUID, time.Unix(t.Created, 0).UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("the replica belongs to another table (%s) than table %d of the meta servers (%s)",
		describe(held), ours.AppID, describe(ours))
}

func (sh *Shard) quarantineClosed(g proto.GPID, dir datadir.Replica, reason string) {
	sh.putAway(g, func() error { return dir.SetAside(datadir.AsQuarantined, reason) }, func(err error) {
		if err != nil {
			sh.logger.Error("cannot quarantine replica", zap.Stringer("gpid", g), zap.Error(err))
			return
		}
		sh.logger.Error("replica quarantined", zap.Stringer("gpid", g), zap.String("reason", reason))
		delete(sh.former, g)
		sh.node.disks.Removed(g)
		sh.node.statusChanged()
	})
}

// forgetOtherTable drops the ballots that replicas of an earlier table with this number have left.
func (sh *Shard) forgetOtherTable(app int32) {
	for g := range sh.former {
		if g.App == app {
			delete(sh.former, g)
		}
	}
}
