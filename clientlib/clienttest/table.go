package clienttest

import (
	"slices"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/receipt"
	"pegasus/netcore/proto"
)

// Unless they are exported, the functions of this file require the cluster's lock.

type table struct {
	id       int32
	name     string // empty for a table that has or had the name Cluster.Table
	replicas int32
	envs     map[string]string
	parts    []*partition
}

type partition struct {
	store   *mem.Store
	decree  proto.Decree // of the last write
	splitAt proto.Decree // the last decree before the latest split, or 0
	log     []proto.RecordChange
	changed chan struct{} // closed and replaced at every write

	receipts receipt.Table
}

func newPartition(budget *receipt.Budget) *partition {
	return &partition{store: mem.New(mem.Options{}), changed: make(chan struct{}), receipts: receipt.Table{Budget: budget}}
}

func (c *Cluster) create(partitions int) *table {
	c.apps++
	t := &table{id: c.apps, replicas: 1, envs: map[string]string{}}
	for range partitions {
		t.parts = append(t.parts, newPartition(&c.receipts))
	}
	c.tables[t.id] = t
	return t
}

func (c *Cluster) drop(t *table) {
	if t == nil {
		return
	}
	delete(c.tables, t.id)
	if t == c.main {
		c.main = nil
	}
}

// named returns the table with a name, or nil.
func (c *Cluster) named(name string) *table {
	if name == c.Table {
		return c.main
	}
	for _, t := range c.tables {
		if t.name == name && name != "" {
			return t
		}
	}
	return nil
}

// partitionOf returns a partition with its table, or nil if there is no such partition.
func (c *Cluster) partitionOf(g proto.GPID) (*table, *partition) {
	t := c.tables[g.App]
	if t == nil || g.Part < 0 || int(g.Part) >= len(t.parts) {
		return nil, nil
	}
	return t, t.parts[g.Part]
}

// must panics on an error of the in-memory store, which fails only if this package misuses it.
func must(err error) {
	if err != nil {
		panic("clienttest: " + err.Error())
	}
}

// apply stores a batch under the next decree.
func (p *partition) apply(b *engine.BatchBuilder) {
	p.decree++
	must(p.store.Apply(p.decree, b.Bytes()))
	close(p.changed)
	p.changed = make(chan struct{})
}

// each calls f with every record, including expired ones.
func (p *partition) each(f func(key []byte, v engine.Value)) {
	it, err := p.store.NewIterator(engine.IterOptions{Tier: engine.TierAll})
	must(err)
	defer it.Close()
	var rows engine.Rows
	for more := true; more; rows.Reset() {
		more, _, err = it.Next(&rows, engine.SliceLimit{MaxRows: 1000})
		must(err)
		rows.Each(func(key, raw []byte) bool {
			v, err := engine.ParseValue(engine.DataV1, raw)
			must(err)
			f(key, v)
			return true
		})
	}
}

// split doubles the partitions. As on real servers, a child continues its parent's decrees.
func (t *table) split() {
	count := uint64(2 * len(t.parts))
	for i, parent := range slices.Clone(t.parts) {
		var moved, removed engine.BatchBuilder
		parent.each(func(key []byte, v engine.Value) {
			if proto.RawKeyHash(key)%count != uint64(i) {
				moved.Put(key, v.Expire, v.Timetag, v.User)
				removed.Delete(key)
			}
		})
		child := newPartition(parent.receipts.Budget)
		must(child.receipts.Restore(parent.receipts.AppendSnapshot(nil)))
		child.decree = parent.decree
		parent.apply(&removed)
		child.apply(&moved)
		parent.splitAt, child.splitAt = parent.decree, child.decree
		t.parts = append(t.parts, child)
	}
}

// Advance makes time pass for the stored records: each is d closer to its expiry, as after
// time.Sleep(d). Real time keeps passing too. Clients turn a time to live into a point in time by
// the system clock, so records that are written later get their full time to live, and an expiry
// such as that of SetUntil is always relative to time.Now.
func (c *Cluster) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advanced += max(d, 0)
	seconds := int64(c.advanced / time.Second)
	c.advanced %= time.Second
	for _, t := range c.tables {
		for _, p := range t.parts {
			var aged engine.BatchBuilder
			p.each(func(key []byte, v engine.Value) {
				if v.Expire != 0 {
					aged.Put(key, uint32(max(int64(v.Expire)-seconds, 1)), v.Timetag, v.User)
				}
			})
			p.apply(&aged)
		}
	}
}
