package shard

import (
	"cmp"
	"errors"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/network/identity"
	"pegasus/shard/internal/storage/datadir"
)

// configured holds a replica's configuration from meta, and the part of it that is on disk. The
// replica acts on a configuration only once the record beside its store has that ballot, and
// the UUIDs of its table and cluster are durable.
type configured struct {
	driver.Claims
	p *partition
	// described is when meta described the table, unix milliseconds; recorded is the content of the
	// record on disk.
	described int64
	recorded  datadir.Record
	ahead     *proposal             // the newest proposal, if its configuration is not in effect yet
	asking    proto.PartitionConfig // basis of a proposal to become primary, until the store is open
}

// adopt stores pending ballots and UUIDs, and passes the events that are due to the replica.
func (c *configured) adopt() {
	// No event is due during a write. The write of a new ballot includes the UUIDs.
	if c.p.life.Open() && c.Newest() == c.Durable() && c.uuidsPending() && c.Rewrite() {
		c.p.tasks.WriteRecord(c.Durable())
	}
	c.Adopt(&c.p.life, &c.p.tasks)
}

// uuidsPending reports whether the metas have named a UUID that is not durable yet. Metas of a
// release without UUIDs name none.
func (c *configured) uuidsPending() bool {
	sh := c.p.shard
	return sh.node.cluster.Pending() || c.recorded.Table.IsZero() && !sh.tables[c.p.gpid.App].Table.IsZero()
}

// Step passes an event to the replica, and then a proposal that was waiting for that configuration.
func (tr *taskRunner) Step(ev *consensus.Event) {
	p := tr.p
	ev.Sole = p.shard.peers.None()
	p.step(ev)
	if m := p.assigned.ahead; ev.Kind == consensus.EventConfigure && m != nil && p.life.Open() {
		p.assigned.ahead = nil
		p.assigned.handleProposal(m)
	}
}

// WriteRecord stores the table's description and the ballot, which makes the ballot durable. A
// pending cluster UUID is stored first.
func (tr *taskRunner) WriteRecord(ballot proto.Ballot) {
	p := tr.p
	c := &p.assigned
	n, dir, record := p.shard.node, p.dir, c.record(ballot)
	p.RunAsync(n.recording, func() func() {
		err := n.cluster.Store()
		if err == nil {
			err = dir.WriteRecord(record)
		}
		return func() { c.written(record, err) }
	})
}

func (c *configured) written(record datadir.Record, err error) {
	if err != nil {
		record.Ballot = 0 // the disk still has the old ballot
	}
	c.Written(record.Ballot)
	switch {
	case datadir.Transient(err), errors.Is(err, identity.ErrNotStored): // the replica itself is intact
		c.p.shard.retryLater(datadir.RecordFile, c.p, err, c.adopt)
	case err != nil:
		c.p.quarantine("cannot write " + datadir.RecordFile + ": " + err.Error())
	default:
		c.recorded = record
		c.adopt()
	}
}

// record returns the content of replica.json for this ballot.
func (c *configured) record(ballot proto.Ballot) datadir.Record {
	p := c.p
	r := datadir.NewRecord(p.gpid, &p.app)
	r.Ballot, r.Described, r.Moved = ballot, c.described, c.recorded.Moved
	r.Table = cmp.Or(c.recorded.Table, p.shard.tables[p.gpid.App].Table)
	r.Lineage = c.Lineage(p.replica, c.recorded.Lineage)
	r.Timestamp = c.timestampToRecord()
	if p.own != p.app.PartitionCount {
		r.OwnPartitions = p.own
	}
	return r
}

// recordsPerTick limits the records that a shard rewrites per tick after table changes, so that
// ballot writes do not queue behind them.
const recordsPerTick = 64

// refresh rewrites the record of a replica if meta's description of its table has changed, or a
// future timestamp is not recorded.
func (c *configured) refresh() (begun bool) {
	if !c.p.life.Open() || c.recorded.AppID == 0 {
		return false
	}
	now := c.record(c.Durable())
	if c.recorded.SameTable(&now) && c.recorded.Timestamp == now.Timestamp || !c.Rewrite() {
		return false
	}
	c.p.tasks.WriteRecord(c.Durable())
	return true
}

// askForPrimary asks meta to make this server the primary, once the store is open.
func (c *configured) askForPrimary() {
	p := c.p
	if !p.life.Open() || c.asking.GPID != p.gpid {
		return
	}
	next := c.asking
	c.asking = proto.PartitionConfig{}
	next.Ballot++
	next.Primary = p.shard.node.id
	p.shard.node.updateConfig(proto.UpdateConfig{Config: next, Type: proto.CTAssignPrimary, Node: next.Primary})
}

// applyClusterVersion lets the replica use the formats of the cluster version.
func (p *partition) applyClusterVersion() {
	if p.replica != nil && p.shard.node.cluster.Version() >= clusterversion.HistoryChecksums {
		p.replica.EnableChecksums()
	}
	p.updateStoreOptions() // see forCompactions
}

// A partition's timestamps never go back, so they stay in the future when the cluster time goes
// back. The log may lack the newest one after a restart, so replica.json keeps it.

// recordedLead is added to a recorded future timestamp, so that the record is rewritten only once
// in a million mutations.
const recordedLead = time.Second

// inFuture reports whether a timestamp is further ahead of the cluster time than skew explains.
func (c *configured) inFuture(timestamp int64) bool {
	return timestamp > c.p.shard.node.clock.Read().Micros+duplicate.FutureAfter.Microseconds()
}

// timestampToRecord returns the timestamp for replica.json.
func (c *configured) timestampToRecord() int64 {
	p := c.p
	recorded := c.recorded.Timestamp
	if p.replica != nil && p.replica.Timestamp() > recorded && c.inFuture(p.replica.Timestamp()) {
		return p.replica.Timestamp() + recordedLead.Microseconds()
	}
	return recorded
}
