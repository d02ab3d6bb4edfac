package rrdb

import (
	"bytes"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// WholePartition reports whether a GET_SCANNER is about all hash keys of a partition, not one.
func WholePartition(m *proto.GetScannerRequest) bool {
	hashKey, _, _ := engine.SplitKey(m.Start)
	return len(hashKey) == 0 || m.FullScan.Or(false) || bytes.Equal(m.Stop, endOfAll)
}

// ScanCovers returns a test for the raw keys under whose hash keys a scan may find records.
func ScanCovers(m *proto.GetScannerRequest) func(raw []byte) bool {
	start, stop := bytes.Clone(m.Start), bytes.Clone(m.Stop)
	hashFilter := filter{kind: m.HashFilterType, pattern: bytes.Clone(m.HashFilter)}
	return func(raw []byte) bool {
		hashKey, _, _ := engine.SplitKey(raw)
		first := raw[:min(len(raw), 2+len(hashKey))]
		return hashFilter.match(hashKey) && bytes.Compare(first, stop) <= 0 &&
			(bytes.Compare(first, start) >= 0 || bytes.HasPrefix(start, first))
	}
}
