package archive

import (
	"maps"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
)

// age tracks the oldest write that is not archived, since this server became the primary of a
// partition.
type age struct {
	reign int   // see Position
	since int64 // when the oldest was written, microseconds since 1970; 0: not known yet
}

// updateAges updates the ages. It is called right after a round has started.
func (a *Archiver) updateAges() {
	now := a.Host.Wall().Micros
	var wanted []mutlog.Wanted
	for r := range a.Host.Replicas() {
		g, p := r.GPID(), r.Archive()
		if r.ArchiveProvider() == "" || !r.Open() || !r.Primary() {
			delete(a.ages, g)
			continue
		}
		if known, begun := a.ages[g]; begun && known.reign == p.Reign() {
			p.WaitsSince(known.since)
			continue
		}
		if a.ages == nil {
			a.ages = map[proto.GPID]age{}
		}
		fresh := age{reign: p.Reign()}
		if first := p.Oldest(a.Host.Log(), g, r.Committed()); first > 0 {
			wanted = append(wanted, mutlog.Wanted{GPID: g, Range: mutlog.Range{First: first, Last: first}})
		} else {
			fresh.since = now
		}
		a.ages[g] = fresh
		p.WaitsSince(fresh.since)
	}
	for g := range a.ages {
		if a.Host.Replica(g) == nil {
			delete(a.ages, g)
		}
	}
	if len(wanted) > 0 {
		a.readAges(wanted, now)
	}
}

// readAges reads the timestamps of the oldest writes from the log, off the loop.
func (a *Archiver) readAges(wanted []mutlog.Wanted, now int64) {
	reader, begun := a.Host.Log().ReadSeveral(wanted), maps.Clone(a.ages)
	go func() {
		times := map[proto.GPID]int64{}
		for reader.Next() {
			rec := reader.Record()
			times[rec.GPID] = rec.Timestamp
		}
		a.Host.Post(func() {
			_ = reader.Close() // unreadable records will not be archived either
			for _, w := range wanted {
				at := times[w.GPID]
				if at == 0 {
					at = now
				}
				if known, ok := a.ages[w.GPID]; ok && known == begun[w.GPID] {
					a.ages[w.GPID] = age{known.reign, at}
				}
			}
		})
	}()
}
