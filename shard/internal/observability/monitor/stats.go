package monitor

// Add adds those counters of a shard that a server reports as sums.
func (s *Stats) Add(o *Stats) {
	s.Gets += o.Gets
	s.Ranges += o.Ranges
	s.Writes += o.Writes
	s.Mutations += o.Mutations
	s.Forwarded += o.Forwarded
	s.CrossLoop += o.CrossLoop
	s.Stalls += o.Stalls
	s.ColdReads += o.ColdReads
	s.LogWrites += o.LogWrites
	s.LogSyncs += o.LogSyncs
	s.LogBytes += o.LogBytes
	s.Rows.Hits += o.Rows.Hits
	s.Rows.Misses += o.Rows.Misses
	s.Rows.Puts += o.Rows.Puts
	s.Rows.Rows += o.Rows.Rows
	s.Rows.Bytes += o.Rows.Bytes
	s.Rows.Limit += o.Rows.Limit
}

// ByName returns the counters and the number of open connections as the debug port names them.
func (s *Stats) ByName(connections uint64) map[string]uint64 {
	return map[string]uint64{
		"gets": s.Gets, "range_reads": s.Ranges, "writes": s.Writes, "mutations": s.Mutations,
		"forwarded_frames": s.Forwarded, "cold_reads": s.ColdReads,
		"cross_loop_messages": s.CrossLoop, "write_stalls": s.Stalls, "connections": connections,
		"log_writes": s.LogWrites, "log_syncs": s.LogSyncs, "log_bytes": s.LogBytes,
	}
}
