// Package loadreport delta-encodes the replica loads that a server reports to the meta leader. A
// server with thousands of replicas reports all of them once, then the loads that changed, and each
// of the others from time to time. Both ends keep the same list, and every report carries its
// digest, so the leader detects a missed update and asks for a full report.
//
// The package does not know what the loads are used for.
package loadreport

import "pegasus/netcore/proto"

// List holds the last reported loads of a server's replicas. The zero value is empty.
type List struct {
	all    []proto.ReplicaLoad
	at     map[proto.GPID]int32 // index in all
	digest uint64               // of all loads, independent of their order
}

// All returns the loads in no particular order. The caller must not modify them.
func (l *List) All() []proto.ReplicaLoad { return l.all }

// Has reports whether the server has reported a replica.
func (l *List) Has(g proto.GPID) bool {
	_, ok := l.at[g]
	return ok
}

// unknown is the load of a replica that the server has not reported.
var unknown proto.ReplicaLoad

// Of returns the load of a replica, zero if it was not reported. The caller must not modify it.
func (l *List) Of(g proto.GPID) *proto.ReplicaLoad {
	if i, ok := l.at[g]; ok {
		return &l.all[i]
	}
	return &unknown
}

func (l *List) put(r *proto.ReplicaLoad) {
	i, known := l.at[r.GPID]
	if !known {
		if l.at == nil {
			l.at = make(map[proto.GPID]int32)
		}
		l.at[r.GPID] = int32(len(l.all))
		l.all = append(l.all, *r)
	} else {
		l.digest ^= digest(&l.all[i])
		l.all[i] = *r
	}
	l.digest ^= digest(r)
}

func (l *List) drop(g proto.GPID) {
	i, ok := l.at[g]
	if !ok {
		return
	}
	l.digest ^= digest(&l.all[i])
	last := len(l.all) - 1
	l.all[i] = l.all[last]
	l.at[l.all[i].GPID] = i
	l.all[last] = proto.ReplicaLoad{}
	l.all = l.all[:last]
	delete(l.at, g)
}

// Take applies a report to the list. It returns false if the digests differ; the server must then
// be asked for a full report.
func (l *List) Take(r *proto.NodeStatusReport) bool {
	if !r.Changes {
		*l = List{all: make([]proto.ReplicaLoad, 0, len(r.Replicas)), at: make(map[proto.GPID]int32, len(r.Replicas))}
	}
	for _, g := range r.Gone {
		l.drop(g)
	}
	for i := range r.Replicas {
		l.put(&r.Replicas[i])
	}
	return !r.Changes || l.digest == uint64(r.Digest)
}

// digest returns a hash of all fields of a load.
func digest(r *proto.ReplicaLoad) uint64 {
	const prime = 0x9e3779b97f4a7c15
	h := uint64(r.GPID.Thrift())
	number := func(n int64) {
		h = (h ^ uint64(n)) * prime
		h ^= h >> 29
	}
	text := func(s string) {
		for i := range len(s) {
			h = (h ^ uint64(s[i])) * prime
		}
		number(int64(len(s)))
	}
	text(r.DiskTag)
	// UnflushedBytes and SecondaryReads are left out: a leader of an older release lacks them.
	for _, n := range [...]int64{
		r.Bytes, r.ReadsPerSec, r.WritesPerSec, r.ReadBytesPerS, r.WriteBytesPerS, int64(r.ManualCompact), r.ManualCompactEnded,
		r.ReadP50, r.ReadP99, r.WriteP50, r.WriteP99,
	} {
		number(n)
	}
	for i := range r.HotKeys {
		k := &r.HotKeys[i]
		text(k.HashKey)
		number(k.PerSec<<8 | int64(k.Percent))
		if k.Write {
			number(1)
		}
	}
	return h
}
