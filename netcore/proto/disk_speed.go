package proto

// DiskSpeed describes the recent writes to the disk of a replica server's log. It travels with
// every NodeBeacon and replaces the previous report; see package diskspeed.
type DiskSpeed struct {
	// UsualMicros is the write latency that several recent seconds have reached, and PeakMicros the
	// one that two have. Each is 0 while there are too few measurements.
	UsualMicros int64 `thrift:"1"`
	PeakMicros  int64 `thrift:"2"`
	// BytesPerSec is the disk traffic of the whole server.
	BytesPerSec int64 `thrift:"3"`
	// Probation repeats that of the last DiskVerdict, for a new meta leader.
	Probation int32 `thrift:"4"`
}

// DiskVerdict is the meta leader's answer to a DiskSpeed.
type DiskVerdict struct {
	// Probe asks an idle server to measure its disk, for the comparison with a slow one.
	Probe bool `thrift:"1"`
	// Probation is 0 unless the server is on probation for its disk. It is 1 during the first
	// probation, and counts the relapses.
	Probation int32 `thrift:"2"`
}
