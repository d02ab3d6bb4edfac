package transfer

import "encoding/binary"

const otherCluster = "the peer belongs to another cluster"

// clusterTag is the half of the cluster UUID that fits into a frame header. It is 0 while the UUID
// is unknown, and in the frames of releases without one.
func (o *Options) clusterTag() int64 {
	if o.Cluster == nil {
		return 0
	}
	id := o.Cluster()
	return int64(binary.LittleEndian.Uint64(id[:]))
}

// foreign reports whether a peer's tag is that of another cluster.
func (o *Options) foreign(tag int64) bool {
	ours := o.clusterTag()
	return tag != 0 && ours != 0 && tag != ours
}
