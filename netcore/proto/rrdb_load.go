package proto

import "math"

// LoadRequest carries records of a bulk load. It is this system's own argument of
// RPC_RRDB_RRDB_BULK_LOAD; in Apache Pegasus the argument names files that every member has.
type LoadRequest struct {
	// Since is the effective time of the load, in microseconds since 1970: records written later
	// are kept. With 0, all existing records are kept.
	Since int64
	// Records is an engine batch of puts only, whose timetags are ignored.
	Records []byte
	// Ingest, instead of Records, is the ID of the load whose files all members ingest. It is valid
	// only at Ballot, whose members have the files.
	Ingest int64
	Ballot Ballot
}

// LoadNow, as Since, marks records that a client copies from another table. They replace all stored
// records, and the table's limits on clients apply. It needs cluster version 6.
const LoadNow = math.MaxInt64

// IsCopyLoad reports whether a request is a BULK_LOAD with LoadNow. From cluster version 7 on it
// carries a WriteID, so that a delayed attempt cannot undo a later write.
func IsCopyLoad(code Code, args []byte) bool {
	var m LoadRequest
	return code == CodeBulkLoad && m.DecodeArgs(args) == nil && m.Since == LoadNow
}

// DecodeArgs decodes the argument of a request as views into args. A request of Apache Pegasus has
// no Records.
func (m *LoadRequest) DecodeArgs(args []byte) error {
	*m = LoadRequest{}
	r := valueReader(args)
	for tag := r.tag(); tag != 0; tag = r.tag() {
		switch tag {
		case 100<<8 | tagI64:
			m.Since = r.I64()
		case 101<<8 | tagString:
			m.Records = r.Blob()
		case 102<<8 | tagI64:
			m.Ingest = r.I64()
		case 103<<8 | tagI64:
			m.Ballot = Ballot(r.I64())
		default:
			r.skipTag(tag)
		}
	}
	return endValue(&r)
}

// AppendArgs appends the argument of a request.
func (m *LoadRequest) AppendArgs(dst []byte) []byte {
	dst = appendI64Field(beginArgs(dst), 100, m.Since)
	if m.Ingest != 0 {
		dst = appendI64Field(appendI64Field(dst, 102, m.Ingest), 103, int64(m.Ballot))
	}
	return endStruct(appendStringField(dst, 101, m.Records))
}
