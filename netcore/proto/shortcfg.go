package proto

import "encoding/binary"

// ShortPartitions is a compact routing table with only the members of each partition: 65,536
// partitions take half a megabyte instead of ten.
type ShortPartitions struct {
	// Servers are referred to in Places by their index, from 1.
	Servers []ServerShards `thrift:"1"`
	// Places has these varints for each partition: its ballot (signed), the number of members, and
	// their indexes, the primary first; 0 means none.
	Places []byte `thrift:"2"`
}

// AddServer returns the number of a server.
func (s *ShortPartitions) AddServer(x ServerShards) int {
	s.Servers = append(s.Servers, x)
	return len(s.Servers)
}

// AddPartition adds the next partition.
func (s *ShortPartitions) AddPartition(b Ballot, members []int) {
	s.Places = binary.AppendVarint(s.Places, int64(b))
	s.Places = binary.AppendUvarint(s.Places, uint64(len(members)))
	for _, n := range members {
		s.Places = binary.AppendUvarint(s.Places, uint64(n))
	}
}

// Expand converts a compact response into the routing information of a full one. Other responses
// are left unchanged.
func (r *QueryCfgResponse) Expand() error {
	short := r.Short
	if short == nil {
		return nil
	}
	const least = 3 // bytes of a partition
	if r.PartitionCount < 0 || int(r.PartitionCount) > len(short.Places)/least {
		return ErrMalformed
	}
	r.Short, r.Partitions = nil, make([]PartitionConfiguration, r.PartitionCount)
	for _, s := range short.Servers {
		if s.Count > 0 && s.First > 0 || r.LocalReads {
			r.Shards = append(r.Shards, s)
		}
	}
	places, bad := short.Places, false
	number := func() uint64 {
		v, n := binary.Uvarint(places)
		if n <= 0 {
			bad = true
			return 0
		}
		places = places[n:]
		return v
	}
	for i := range r.Partitions {
		p := &r.Partitions[i]
		ballot, n := binary.Varint(places)
		if n <= 0 {
			return ErrMalformed
		}
		places = places[n:]
		p.PID, p.Ballot = GPID{App: r.AppID, Part: int32(i)}, Ballot(ballot)
		for k := range number() {
			at := number()
			if bad || at > uint64(len(short.Servers)) {
				return ErrMalformed
			}
			if at == 0 {
				continue
			}
			s := &short.Servers[at-1]
			if k == 0 {
				p.Primary, p.HPPrimary = s.Server, s.HPServer
			} else {
				p.Secondaries, p.HPSecondaries = append(p.Secondaries, s.Server), append(p.HPSecondaries, s.HPServer)
			}
		}
		if bad {
			return ErrMalformed
		}
	}
	return nil
}
