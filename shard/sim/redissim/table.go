package redissim

import (
	"slices"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// The tables: one for the clients, and one for the walker.
const dataTable, walkedTable = "data", "walked"

// table is a table as the meta servers have it.
type table struct {
	name, layout string
	app          int32
	partitions   []*partition // nil for an unfinished child of a split
	busy         bool         // it is being split or replaced
	blocked      bool         // it refuses all requests, because it is about to be replaced
}

func (w *world) newTable(name, layout string, count int32, r random) *table {
	w.apps++
	t := &table{name: name, layout: layout, app: w.apps}
	for i := range count {
		t.partitions = append(t.partitions, w.newPartition(t, i, count, w.liveServer(r, nil), nil))
	}
	return t
}

// liveServer returns a server that works, other than one.
func (w *world) liveServer(r random, not *server) *server {
	return pick(r, slices.DeleteFunc(slices.Clone(w.servers), func(s *server) bool { return s == not || s.down || s.hung })...)
}

// describe is the answer of the meta servers.
func (w *world) describe(name string) *proto.QueryCfgResponse {
	t := w.tables[slices.IndexFunc(w.tables, func(t *table) bool { return t.name == name })]
	answer := &proto.QueryCfgResponse{
		AppID: t.app, PartitionCount: int32(len(t.partitions)),
		RedisSlots: t.layout == proto.LayoutSlots, RedisSingle: t.layout == proto.LayoutSingle,
		RedisSpread: t.layout == proto.LayoutSpread,
	}
	for i, p := range t.partitions {
		c := proto.PartitionConfiguration{PID: proto.GPID{App: t.app, Part: int32(i)}, Ballot: -1}
		if p != nil {
			c.Ballot, c.HPPrimary = p.ballot, p.primary.address
		}
		answer.Partitions = append(answer.Partitions, c)
	}
	return answer
}

// when runs fn as soon as a condition holds.
func (w *world) when(condition func() bool, fn func()) {
	if condition() {
		fn()
	} else {
		w.after(time.Millisecond, func() { w.when(condition, fn) })
	}
}

// healthy reports whether a partition has a primary that commits.
func (p *partition) healthy() bool {
	return !p.resigned && !p.stalled && !p.primary.down && !p.primary.hung
}

func (p *partition) quiet() bool { return p.healthy() && len(p.window) == 0 }

// copyable reports whether the log of a blocked partition has all writes that will take effect.
func (p *partition) copyable() bool {
	return p.quiet() && (p.coordination == nil || p.coordination.state.Complete())
}

// split doubles the partitions of a table, one after another in a random order.
func (w *world) split(t *table, r random) {
	parents := t.partitions
	left := len(parents)
	t.busy, t.partitions = true, append(slices.Clone(parents), make([]*partition, left)...)
	w.note("table %s is split into %d partitions", t.name, len(t.partitions))
	for _, p := range parents {
		w.after(r.between(0, 3*time.Second), func() {
			w.when(func() bool { p.splitting = p.healthy(); return p.quiet() }, func() {
				p.split()
				if left--; left == 0 {
					t.busy = false
					w.Counts.Splits++
				}
			})
		})
	}
}

func (p *partition) split() {
	index := p.env.GPID.Part + p.count
	p.count, p.splitting = 2*p.count, false
	child := p.w.newPartition(p.table, index, p.count, p.primary, slices.Clone(p.log))
	p.table.partitions[index], p.ballot = child, p.ballot+1
	p.env.PartitionVersion, child.env.PartitionVersion = p.count-1, p.count-1
	p.w.note("partition %v has the child %d", p.env.GPID, index)
	if p.refuseWaits(); p.coordination != nil {
		p.coordination.open()
	}
}

// replace copies a table into one with other partitions or another layout, which takes its name.
func (w *world) replace(old *table, layout string, count int32, r random) {
	old.busy, old.blocked = true, true
	end := w.beginOutage()
	w.when(func() bool {
		return !slices.ContainsFunc(old.partitions, func(p *partition) bool { return !p.copyable() })
	}, func() {
		t := w.newTable(old.name, layout, count, r)
		w.note("table %s is replaced by %d partitions with the layout %q", t.name, count, layout)
		copies := make([]engine.BatchBuilder, count)
		for _, p := range old.partitions {
			p.copyTo(copies, layout)
			p.resign()
		}
		for i, p := range t.partitions {
			p.log = [][]byte{copies[i].Bytes()}
			p.lead(p.primary)
		}
		w.tables[slices.Index(w.tables, old)] = t
		w.Counts.Merges++
		end()
	})
}

// copyTo replays the writes to the keys of a partition into the partitions of another table.
func (p *partition) copyTo(copies []engine.BatchBuilder, layout string) {
	from, to := keystore.LayoutNamed(p.table.layout), keystore.LayoutNamed(layout)
	for _, batch := range p.log {
		for records := engine.ReadBatch(batch); records.Next(); {
			record := records.Record()
			if !p.env.Owns(record.Key) || engine.IsTransactionKey(record.Key) {
				continue
			}
			hash, sort, _ := engine.SplitKey(record.Key)
			key, err := from.Move(hash, sort, to)
			invariant.Assertf(err == nil, "record %q: %v", record.Key, err)
			keyHash, _ := engine.KeyHash(key)
			b := &copies[keyHash%uint64(len(copies))]
			if record.Delete {
				b.Delete(key)
				continue
			}
			v, err := engine.ParseValue(engine.DataV1, record.Value)
			invariant.Assertf(err == nil, "record %q: %v", record.Key, err)
			b.Put(key, v.Expire, v.Timetag, v.User)
		}
	}
}
