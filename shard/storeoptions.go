package shard

import (
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/bulkload"
	"pegasus/shard/internal/request/tableenv"
	"pegasus/shard/internal/storage/datadir"
)

func (n *Node) storeOptions(p *partition) rocks.Options {
	o := n.storeOptionsOf(p.gpid, p.partitions(), &p.settings)
	o.Table = p.storeTable()
	return o
}

// storeOptionsOf are the options of a store of a table with these settings.
func (n *Node) storeOptionsOf(g proto.GPID, partitions int32, s *tableenv.Settings) rocks.Options {
	o := n.opts.Store
	o.Shared = n.shared
	o.Table = n.forCompactions(s.TableOptions(g.Part, partitions))
	o.Levels, o.Compression = s.Levels, s.Tuning.Compression
	o.LoadFiles = func(load int64) ([]string, error) { return bulkload.Staged(n.disks, g, load) }
	o.OnFullDisk = func() bool { return n.onFullDisk(g) }
	if w := s.Tuning.WriteBufferBytes; w != 0 {
		o.WriteBufferBytes = w
	}
	return o
}

func (p *partition) tableOptions() engine.TableOptions {
	return p.settings.TableOptions(p.gpid.Part, p.partitions())
}

// storeTable returns the table options for the store. Compactions keep the other half's records
// after a split while a remote cluster may lack some of them: only this replica duplicates the
// writes from before the split, and it sends its whole store if its log did not reach back far
// enough.
func (p *partition) storeTable() engine.TableOptions {
	o := p.shard.node.forCompactions(p.tableOptions())
	if p.shared.keepsHalf = p.shared.lacksPreSplitWrites(); p.shared.keepsHalf {
		o.PartitionVersion = -1
	}
	return o
}

// updateStoreOptions passes the current table options to the store, if there is one.
func (p *partition) updateStoreOptions() {
	if store := p.committed.Upkeep(); store != nil {
		store.SetTableOptions(p.storeTable())
	}
}

// openedStore initializes the partition's state from a newly opened store.
func (p *partition) openedStore(store engine.Upkeep) {
	if p.local != nil {
		p.local.holder = nil // it knows the compactions of the former store
	}
	p.integrity.track(store)
	p.tuned = store.Tuning()
	p.compact.Opened(store.CompactedAt())
}

// recordedStoreOptions are the options of a store as its directory's record describes it.
func (n *Node) recordedStoreOptions(g proto.GPID, r *datadir.Record) rocks.Options {
	settings := tableenv.Parse(r.Envs)
	return n.storeOptionsOf(g, r.Partitions(), &settings)
}
