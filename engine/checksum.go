package engine

import "pegasus/netcore/proto"

// StagedChecksum holds the arguments of Store.StageChecksum.
type StagedChecksum struct {
	Decree   proto.Decree
	Checksum proto.HistoryChecksum
}

// For returns the checksum if it belongs to a decree, and zero otherwise.
func (s StagedChecksum) For(d proto.Decree) proto.HistoryChecksum {
	if s.Decree != d {
		return proto.HistoryChecksum{}
	}
	return s.Checksum
}
