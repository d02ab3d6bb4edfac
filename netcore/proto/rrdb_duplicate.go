package proto

// Messages with which a cluster duplicates its writes to another one.

// DuplicateRequest is duplicate_request.
type DuplicateRequest struct {
	Entries List // of DuplicateEntry
	// Packed replaces Entries by Count encoded entries, compressed with zstd. Only a server that
	// has announced it in a response accepts this.
	Packed []byte
	Count  int32
	// AsksPacked asks the server whether it accepts Packed.
	AsksPacked bool
	// Guard is an encoded DuplicateGuard. Earlier releases and Apache Pegasus neither send nor read it.
	Guard []byte
}

// DuplicateGuard has the conditions that the receiver checks before it applies a DUPLICATE.
type DuplicateGuard struct {
	// Sender is the UUID of the sending cluster, Origin its ID in timetags.
	Sender ClusterUUID `thrift:"1,opt"`
	Origin int32       `thrift:"2"`
	// Cluster and Table identify the intended receiver; they are zero on first contact.
	Cluster ClusterUUID `thrift:"3,opt"`
	Table   TableUUID   `thrift:"4,opt"`
	// Key is the raw key of a watermark, whose timestamp must be at least Expect. If Mark is not 0,
	// the watermark advances to it in the mutation that has the entries.
	Key    string `thrift:"5,opt"`
	Expect int64  `thrift:"6,opt"`
	Mark   int64  `thrift:"7,opt"`
}

// DuplicateVerdict is the answer to a DuplicateGuard.
type DuplicateVerdict struct {
	Cluster ClusterUUID  `thrift:"1,opt"`
	Table   TableUUID    `thrift:"2,opt"`
	Outcome GuardOutcome `thrift:"3"`
	// Version is the cluster version of the receiver.
	Version ClusterVersion `thrift:"4,opt"`
}

// GuardOutcome is the result of checking a DuplicateGuard. The entries are written only with
// GuardPassed.
type GuardOutcome int32

// The outcomes. Their numbers are fixed.
const (
	GuardPassed       GuardOutcome = 0
	GuardRetry        GuardOutcome = 1 // the receiver had to read the watermark first
	GuardRolledBack   GuardOutcome = 2 // the watermark is missing or older than expected
	GuardOtherTable   GuardOutcome = 3
	GuardOtherCluster GuardOutcome = 4
	GuardOtherSender  GuardOutcome = 5 // the receiver knows another cluster under the sender's ID
)

// DuplicateEntry is duplicate_entry: a write as a client sent it to the source cluster.
type DuplicateEntry struct {
	Timestamp int64 // microseconds since 1970
	Code      Code
	Args      []byte // of the write
	ClusterID uint8
	// Verify skips the entry if the destination has a newer record.
	Verify bool
}

// DecodeArgs decodes the argument of a request as views into args.
func (m *DuplicateRequest) DecodeArgs(args []byte) error {
	*m = DuplicateRequest{}
	r := valueReader(args)
	for tag := r.tag(); tag != 0; tag = r.tag() {
		switch tag {
		case 1<<8 | tagList:
			_, n := r.ListHeader(minStruct)
			start := r.Offset()
			for i := 0; i < n && r.Err() == nil; i++ {
				r.DuplicateEntry()
			}
			m.Entries = r.listFrom(start, n)
		case 100<<8 | tagString:
			m.Packed = r.Blob()
		case 101<<8 | tagI32:
			m.Count = r.I32()
		case 102<<8 | tagBool:
			m.AsksPacked = r.Bool()
		case 103<<8 | tagString:
			m.Guard = r.Blob()
		default:
			r.skipTag(tag)
		}
	}
	return endValue(&r)
}

// AppendArgs appends the argument of a request.
func (m *DuplicateRequest) AppendArgs(dst []byte) []byte {
	dst = beginArgs(dst)
	if len(m.Guard) > 0 {
		dst = appendStringField(dst, 103, m.Guard)
	}
	if len(m.Packed) > 0 {
		return endStruct(appendI32Field(appendStringField(dst, 100, m.Packed), 101, m.Count))
	}
	dst = appendListField(dst, 1, m.Entries)
	if m.AsksPacked {
		dst = appendBoolField(dst, 102, true)
	}
	return endStruct(dst)
}

// DuplicateEntry reads a struct value as views.
func (r *Reader) DuplicateEntry() (e DuplicateEntry) {
	for tag := r.tag(); tag != 0; tag = r.tag() {
		switch tag {
		case 1<<8 | tagI64:
			e.Timestamp = r.I64()
		case 2<<8 | tagBlob: // a task code, which is written like a blob
			e.Code = ParseCode(r.Blob())
		case 3<<8 | tagBlob:
			e.Args = r.Blob()
		case 4<<8 | int32(TByte):
			e.ClusterID = r.Byte()
		case 5<<8 | tagBool:
			e.Verify = r.Bool()
		default:
			r.skipTag(tag)
		}
	}
	return e
}

// AddDuplicateEntry appends one duplicate_entry.
func (l *List) AddDuplicateEntry(e *DuplicateEntry) {
	b := appendI64Field(l.Raw, 1, e.Timestamp)
	b = AppendBlob(AppendField(b, TStruct, 2), e.Code.String())
	b = appendBlobField(b, 3, e.Args)
	b = append(AppendField(b, TByte, 4), e.ClusterID)
	if e.Verify {
		b = appendBoolField(b, 5, true)
	}
	l.N, l.Raw = l.N+1, append(b, TStop)
}

// DuplicateResponse is duplicate_response.
type DuplicateResponse struct {
	Error StorageStatus
	Hint  []byte
	// Nothing omits the status, as Apache Pegasus does for requests without entries.
	Nothing bool
	// TakesPacked announces that the server accepts DuplicateRequest.Packed.
	TakesPacked bool
	// Verdict is an encoded DuplicateVerdict; it is empty if the server has not checked the guard.
	Verdict []byte
}

// AppendResult appends the result of a reply.
func (m *DuplicateResponse) AppendResult(dst []byte) []byte {
	dst = beginResult(dst)
	if !m.Nothing {
		dst = appendI32Field(dst, 1, int32(m.Error))
	}
	if len(m.Hint) > 0 {
		dst = appendStringField(dst, 2, m.Hint)
	}
	if m.TakesPacked {
		dst = appendBoolField(dst, 100, true)
	}
	if len(m.Verdict) > 0 {
		dst = appendStringField(dst, 101, m.Verdict)
	}
	return endStruct(dst)
}

// DecodeResult decodes the result of a reply as views into body.
func (m *DuplicateResponse) DecodeResult(body []byte) error {
	*m = DuplicateResponse{Nothing: true}
	r := valueReader(body)
	for tag := r.tag(); tag != 0; tag = r.tag() {
		switch tag {
		case 1<<8 | tagI32:
			m.Error, m.Nothing = StorageStatus(r.I32()), false
		case 2<<8 | tagString:
			m.Hint = r.Blob()
		case 100<<8 | tagBool:
			m.TakesPacked = r.Bool()
		case 101<<8 | tagString:
			m.Verdict = r.Blob()
		default:
			r.skipTag(tag)
		}
	}
	return endValue(&r)
}
