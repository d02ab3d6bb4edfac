package loadreport

import (
	"slices"

	"pegasus/netcore/proto"
)

// DeltaEncoder delta-encodes a server's reports. The zero value starts with a full report.
type DeltaEncoder struct {
	told  List
	begun bool
	round int
}

const (
	// Up to few replicas are included in every report: that costs next to nothing.
	few = 64
	// rounds is the number of reports within which every replica is included at least once.
	rounds = 20
	// A load that changed by less than 1/tolerance, or by a small absolute amount, waits for its
	// round.
	tolerance = 4
	little    = 8
)

// Encode removes from a report the loads that the leader already knows accurately enough.
func (t *DeltaEncoder) Encode(r *proto.NodeStatusReport) {
	if !t.begun || len(r.Replicas) <= few {
		t.begun = true
		t.told.Take(r)
		return
	}
	t.round = (t.round + 1) % rounds
	news := make([]proto.ReplicaLoad, 0, len(r.Replicas)/rounds+few)
	here := make(map[proto.GPID]struct{}, len(r.Replicas))
	for i := range r.Replicas {
		l := &r.Replicas[i]
		here[l.GPID] = struct{}{}
		if i%rounds == t.round || !t.told.Has(l.GPID) || differs(t.told.Of(l.GPID), l) {
			news = append(news, *l)
		}
	}
	r.Replicas, r.Changes = news, true
	for i := range t.told.all {
		g := t.told.all[i].GPID
		if _, open := here[g]; !open {
			r.Gone = append(r.Gone, g)
		}
	}
	t.told.Take(r)
	r.Digest = int64(t.told.digest)
}

// Size returns the size of a replica as it is shown to people. Balancing and splitting go by the
// files alone, which do not shrink at each flush.
func Size(l *proto.ReplicaLoad) int64 { return l.Bytes + l.UnflushedBytes }

// differs reports whether a load has changed enough to be reported now.
func differs(old, now *proto.ReplicaLoad) bool {
	if Size(old) == 0 && Size(now) > 0 || old.DiskTag != now.DiskTag || old.ManualCompact != now.ManualCompact || old.ManualCompactEnded != now.ManualCompactEnded ||
		!slices.EqualFunc(old.HotKeys, now.HotKeys, func(a, b proto.HotKey) bool { return a.HashKey == b.HashKey && a.Write == b.Write }) {
		return true
	}
	for _, n := range [...][2]int64{
		{old.Bytes >> 20, now.Bytes >> 20}, {old.ReadsPerSec, now.ReadsPerSec}, {old.WritesPerSec, now.WritesPerSec},
		{old.ReadBytesPerS >> 10, now.ReadBytesPerS >> 10}, {old.WriteBytesPerS >> 10, now.WriteBytesPerS >> 10},
		{secondaryReads(old), secondaryReads(now)},
	} {
		if d := max(n[0]-n[1], n[1]-n[0]); d > little && d > max(n[0], n[1])/tolerance {
			return true
		}
	}
	return false
}

// secondaryReads sums up all outcomes, because ReadsPerSec does not show a change of the refusals.
func secondaryReads(l *proto.ReplicaLoad) (perSec int64) {
	for _, n := range l.SecondaryReads {
		perSec += n
	}
	return perSec
}
