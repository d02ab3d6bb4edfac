package proto

import "encoding/binary"

// RedisRequest is the argument of REDIS_READ and REDIS_WRITE: Redis commands on the records of one
// hash key. The result has the format of GET, with the replies for the client as its value.
type RedisRequest struct {
	HashKey  []byte
	Commands []byte // concatenated, as Redis clients send them
	// Answers holds the data that scripts need from the sending server; see redis.Question.
	Answers []byte
	// Together marks a transaction, whose replies are those of EXEC.
	Together bool
	// V3 asks for replies in RESP3.
	V3 bool
	// CrossTag marks commands whose keys have several hash keys, in a table with LayoutSpread.
	// HashKey is one of those, and its primary coordinates the transaction.
	CrossTag bool
	// Waiter identifies the blocked command that this request is an attempt of; see REDIS_WAIT.
	Waiter int64
	// Connection identifies the client of a write among those of the sending server. When a write
	// is shed, the client's later writes must be shed too.
	Connection int64
	Tracker    Tracker
}

// Tracker identifies a connection with CLIENT TRACKING to a primary; see REDIS_TRACK. It is the
// zero value for other connections.
type Tracker struct {
	Subscription, Client int64
	// Reads asks for an invalidation when a key that the request reads changes.
	Reads bool
}

// DecodeArgs decodes the argument of a request as views into args.
func (m *RedisRequest) DecodeArgs(args []byte) error {
	*m = RedisRequest{}
	r := valueReader(args)
	for tag := r.tag(); tag != 0; tag = r.tag() {
		switch tag {
		case 1<<8 | tagBlob:
			m.HashKey = r.Blob()
		case 2<<8 | tagBlob:
			m.Commands = r.Blob()
		case 12<<8 | tagBlob:
			m.Answers = r.Blob()
		case 3<<8 | tagI32:
			m.Together = r.I32() != 0
		case 4<<8 | tagI32:
			m.V3 = r.I32() != 0
		case 13<<8 | tagI32:
			m.CrossTag = r.I32() != 0
		case 5<<8 | tagI64:
			m.Waiter = r.I64()
		case 6<<8 | tagI64:
			m.Connection = r.I64()
		case 7<<8 | tagI64:
			m.Tracker.Subscription = r.I64()
		case 8<<8 | tagI64:
			m.Tracker.Client = r.I64()
		case 9<<8 | tagI32:
			m.Tracker.Reads = r.I32() != 0
		default:
			r.skipTag(tag)
		}
	}
	return endValue(&r)
}

var crossTagPrefix = string(appendI32Field(beginArgs(nil), 13, 1))

// IsCrossTag reports whether AppendArgs has encoded a request with CrossTag, without decoding it.
func IsCrossTag(args []byte) bool {
	return len(args) >= len(crossTagPrefix) && string(args[:len(crossTagPrefix)]) == crossTagPrefix
}

// SoleCommand returns the Commands of a request in the most common encoding, at a fraction of the
// cost of DecodeArgs: it has no other fields than HashKey, V3 and Connection. Otherwise it returns
// nil.
func SoleCommand(args []byte) []byte {
	const toHashKey, toCommands, v3, connection = "\x0c\x00\x01\x0c\x00\x01", "\x0c\x00\x02", "\x08\x00\x04", "\x0a\x00\x06"
	_, rest := cutBlobAfter(args, toHashKey)
	commands, rest := cutBlobAfter(rest, toCommands)
	if len(rest) > len(v3)+4 && string(rest[:len(v3)]) == v3 {
		rest = rest[len(v3)+4:]
	}
	if len(rest) > len(connection)+8 && string(rest[:len(connection)]) == connection {
		rest = rest[len(connection)+8:]
	}
	if string(rest) != "\x00\x00" {
		return nil
	}
	return commands
}

// cutBlobAfter returns the blob that follows a prefix and the bytes after it, or nil twice.
func cutBlobAfter(b []byte, prefix string) (blob, rest []byte) {
	start := len(prefix) + 4
	if len(b) < start || string(b[:len(prefix)]) != prefix {
		return nil, nil
	}
	n := binary.BigEndian.Uint32(b[len(prefix):])
	if uint64(n) > uint64(len(b)-start) {
		return nil, nil
	}
	return b[start : start+int(n)], b[start+int(n):]
}

// AppendArgs appends the argument of a request.
func (m *RedisRequest) AppendArgs(dst []byte) []byte {
	return m.AppendArgsAfter(append(m.AppendArgsBefore(dst), m.Commands...))
}

// AppendArgsBefore appends the part of the argument that precedes the bytes of Commands.
func (m *RedisRequest) AppendArgsBefore(dst []byte) []byte {
	dst = beginArgs(dst)
	if m.CrossTag {
		dst = appendI32Field(dst, 13, 1)
	}
	dst = appendBlobField(dst, 1, m.HashKey)
	return AppendI32(AppendField(dst, TStruct, 2), int32(len(m.Commands)))
}

// AppendArgsAfter appends the part that follows them.
func (m *RedisRequest) AppendArgsAfter(dst []byte) []byte {
	if len(m.Answers) > 0 {
		dst = appendBlobField(dst, 12, m.Answers)
	}
	if m.Together {
		dst = appendI32Field(dst, 3, 1)
	}
	if m.V3 {
		dst = appendI32Field(dst, 4, 1)
	}
	if m.Waiter != 0 {
		dst = appendI64Field(dst, 5, m.Waiter)
	}
	if m.Connection != 0 {
		dst = appendI64Field(dst, 6, m.Connection)
	}
	if t := &m.Tracker; t.Subscription != 0 {
		dst = appendI64Field(appendI64Field(dst, 7, t.Subscription), 8, t.Client)
		if t.Reads {
			dst = appendI32Field(dst, 9, 1)
		}
	}
	return endStruct(dst)
}
