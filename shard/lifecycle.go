package shard

import (
	"math/rand/v2"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/engine"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

// assignment is meta's word on tables and configurations, for one shard. With complete set it names everything that the
// node serves; otherwise only what changed.
type assignment struct {
	complete   bool
	apps       []proto.AppInfo
	settings   []proto.TableSettings
	partitions []proto.PartitionConfig
	nodes      []proto.PeerNode
}

func (a *assignment) deliver(sh *Shard) {
	if sh.draining || sh.stopped {
		return
	}
	if len(a.nodes) > 0 {
		if replaced := sh.peers.SetNodes(a.nodes, a.complete); replaced {
			sh.dropReplacedPeers()
		}
		if sh.id == 0 {
			sh.node.leases.SetNodes(sh.peers.Nodes())
		}
	}
	for i := range a.settings {
		sh.setTable(&a.settings[i])
	}
	for i := range a.apps {
		sh.apps[a.apps[i].AppID] = a.apps[i]
	}
	apps := make(map[int32]*proto.AppInfo, len(a.apps))
	for i := range a.apps {
		apps[a.apps[i].AppID] = &a.apps[i]
	}
	for _, p := range sh.partitions {
		if app := apps[p.gpid.App]; app != nil {
			p.configureTable(app)
		}
	}
	for g := range sh.invitations {
		if apps[g.App] != nil && sh.partitions[g] == nil {
			sh.acceptInvitation(g)
		}
	}
	named := make(map[proto.GPID]struct{}, len(a.partitions))
	for i := range a.partitions {
		c := &a.partitions[i]
		named[c.GPID] = struct{}{}
		sh.configure(c, apps[c.GPID.App])
	}
	for g, p := range sh.partitions {
		_, ok := named[g]
		app := apps[g.App]
		// A replica that learns is in no configuration; its primary decides about it.
		if (a.complete && !ok && !p.learning()) || (app != nil && app.Status != proto.AppAvailable) {
			p.close()
		}
	}
}

func (sh *Shard) setTable(t *proto.TableSettings) {
	old := sh.tables[t.AppID]
	if old.Table.Conflicts(t.Table) {
		sh.offline.ForgetTable(t.AppID)
	}
	sh.tables[t.AppID] = t.After(&old)
}

// configure takes a configuration from meta's register.
func (sh *Shard) configure(c *proto.PartitionConfig, app *proto.AppInfo) {
	p := sh.partitions[c.GPID]
	if p == nil {
		if !holds(c, sh.node.id) || c.Ballot <= 0 || (app != nil && app.Status != proto.AppAvailable) {
			return
		}
		if sh.settingAside(c.GPID) {
			again := *c
			sh.retries = append(sh.retries, func() { sh.configure(&again, app) })
			return
		}
		if p = sh.reopen(c.GPID); p == nil {
			sh.lost.assigned(c)
			return
		}
		// Meta describes a table only when it has changed, which may have been while the replica
		// was closed. The description on its disk is then out of date.
		if known, ok := sh.apps[c.GPID.App]; app == nil && ok {
			app = &known
		}
		if app != nil {
			p.configureTable(app)
		}
	}
	verdict := p.assigned.Told(&p.life, p.replica, configOf(c))
	switch verdict {
	case driver.Outdated:
		return
	case driver.Later:
		p.tasks.again = reassignment{config: *c, app: app}
		return
	}
	p.learnPartitions(c)
	p.tasks.superseded(c.Primary)
	if verdict == driver.GiveUp {
		p.tasks.moveAside() // nobody needs it, and its records would hold the shard's log for ever
		return
	}
	p.assigned.adopt()
}

// reassignment is what meta said last of a replica while it was closing.
type reassignment struct {
	config proto.PartitionConfig
	app    *proto.AppInfo // nil when meta did not describe the table
}

// proposal is meta's request that this node asks for a change of configuration.
type proposal struct{ proto.Proposal }

func (m *proposal) deliver(sh *Shard) {
	if sh.draining || sh.stopped {
		return
	}
	sh.apps[m.App.AppID] = m.App
	m.Settings.AppID = m.App.AppID
	sh.setTable(&m.Settings)
	if m.CutLogAfter != nil {
		sh.orderLastResort(&m.Proposal)
		return
	}
	g := m.Config.GPID
	p := sh.partitions[g]
	if m.Type != proto.CTAssignPrimary {
		switch {
		case p == nil || p.life.Failed():
			if m.Type == proto.CTUpgradeToPrimary {
				sh.transferPrimary(&m.Config, m.Node)
			}
		case p.life.Open():
			p.configureTable(&m.App)
			p.assigned.handleProposal(m)
		}
		return
	}
	if m.Node != sh.node.id {
		sh.logger.Warn("proposal for another node", zap.Stringer("gpid", g), zap.Stringer("node", m.Node))
		return
	}
	if p == nil {
		if sh.settingAside(g) {
			return // meta proposes it again
		}
		if m.Config.Ballot != 0 {
			sh.lost.assigned(&m.Config)
			return
		}
		if p = sh.fill(g, &m.App, m.Config.Partitions); p == nil {
			sh.logger.Warn("cannot create a replica here", zap.Stringer("gpid", g))
			return
		}
	}
	p.configureTable(&m.App)
	p.assigned.asking = m.Config
	p.assigned.askForPrimary()
}

// create makes an empty replica on the data directory that suits it best; nil when none does.
func (sh *Shard) create(g proto.GPID, app *proto.AppInfo, partitions int32) *partition {
	at, ok := sh.node.disks.Place(g)
	if !ok {
		return nil
	}
	p := newPartition(sh, g, at)
	p.own = partitions
	p.configureTable(app)
	sh.partitions[g] = p
	p.life.Turn(driver.Make)
	p.tasks.Do(p.life.Step())
	return p
}

// makeDir makes the replica's directory with an empty store, off the loop.
func (tr *taskRunner) makeDir() {
	p := tr.p
	g, dir, record, options := p.gpid, p.dir, p.assigned.record(0), p.shard.node.storeOptions(p)
	p.shard.lane(p.shard.node.opening, func() message {
		r, gone, err := recovery.Create(g, dir, record, options)
		m := newOpened(p, r, err)
		m.gone = gone
		return m
	})
}

// reopen opens a replica that was closed while the process runs, or returns nil when there is none on disk. Closing flushed
// it; what was not decided then is in the file beside the store.
func (sh *Shard) reopen(g proto.GPID) *partition {
	dir, ok := sh.node.disks.Find(g)
	if !ok {
		return nil
	}
	p := newPartition(sh, g, dir)
	sh.partitions[g] = p
	p.tasks.openDir()
	return p
}

// openDir opens the store in the replica's directory, off the loop.
func (tr *taskRunner) openDir() {
	p := tr.p
	dir, options := p.dir, p.shard.node.storeOptions(p)
	p.shard.lane(p.shard.node.opening, func() message {
		dir.MakeRoom()
		found, err := recovery.Reopen(p.gpid, dir, options)
		return newOpened(p, found, err)
	})
}

type replicaOpened struct {
	partition *partition
	found     *recovery.Replica
	restored  consensus.Restored
	gone      bool // nothing is left of it on the disk
	err       error
}

// newOpened is the message that brings what package recovery returned to the loop.
func newOpened(p *partition, r *recovery.Replica, err error) *replicaOpened {
	m := &replicaOpened{partition: p, found: r, err: err}
	if err == nil {
		m.restored = r.State()
	}
	return m
}

func (m *replicaOpened) drop() {
	if m.err == nil {
		_ = m.found.Store.Close() // the node has stopped; nothing was written to it
	}
}

func (m *replicaOpened) deliver(sh *Shard) {
	p := m.partition
	if m.err != nil {
		p.tasks.notifyCreated(m.err)
	}
	if datadir.Transient(m.err) && p.life.State() == driver.Opening {
		m.again()
		return
	}
	if m.err != nil {
		p.tasks.did(m.err)
		return
	}
	if !p.receipts.Load(&m.found.Receipts) {
		sh.deliverLater(m)
		return
	}
	record := m.found.Record
	if p.own == 0 {
		p.own = record.Partitions()
	}
	if p.app.AppID == 0 && record.AppID != 0 {
		app := record.App()
		p.configureTable(&app)
		p.assigned.described = record.Described
	}
	p.assigned.Restore(record.Ballot)
	p.assigned.recorded = record
	p.flushed = m.restored.Durable
	m.restored.Recovered = m.restored.Recovered && !p.tasks.created
	p.tasks.put(m.found.Store, m.restored, &m.found.Receipts)
	if m.found.Salvaged {
		p.life.Turn(driver.TakeBack)
		p.tasks.takeBack(m.restored.Log)
		return
	}
	p.tasks.did(nil)
}

// again gives up a replica that could not be opened or made for want of space or files. Meta or
// the primary asks for a new one again; one that is on the disk is opened again with the next tick.
func (m *replicaOpened) again() {
	p := m.partition
	sh, c := p.shard, proto.PartitionConfig{GPID: p.gpid, Ballot: p.assigned.Wanted().Ballot, Primary: p.assigned.Wanted().Primary, Secondaries: p.assigned.Wanted().Secondaries}
	app := p.app
	delete(sh.partitions, p.gpid)
	if m.gone {
		sh.node.disks.Removed(p.gpid)
	}
	sh.retryLater("opening the store", p, m.err, func() {
		if sh.partitions[c.GPID] == nil {
			sh.configure(&c, &app)
		}
	})
}

// put puts a store under the partition; what consensus restored from the log is committed once meta
// confirms the role.
func (tr *taskRunner) put(store engine.Store, restored consensus.Restored, receipts *receiptstore.Sources) {
	p := tr.p
	invariant.Assertf(p.committed.Upkeep() == nil, "partition %v opened twice", p.gpid)
	p.committed.Put(store)
	p.updateStoreOptions()
	p.env.DataVersion, p.env.PartitionVersion = store.DataVersion(), p.tableOptions().PartitionVersion
	if p.shard.loop != nil { // else it is opened before the loops run
		p.opened = p.shard.loop.Now()
	}
	restored.Promises = p.shard.offline.TakePromises(p.gpid)
	restored.ReadLeaseID = rand.Uint64()
	p.replica = consensus.NewReplica(p.gpid, p.shard.node.id, p.shard.opts.Window, restored)
	p.replica.Attach(p.shard.node.leases, p.shard.opts.Timing)
	p.setMembers()
	p.applyClusterVersion()
	p.writes.Restore(restored.Timestamp)
	p.openedStore(store)
	p.receipts.open(receipts)
}
