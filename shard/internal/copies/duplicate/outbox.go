package duplicate

import (
	"time"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

const (
	// requestBytes is the size at which a request is sent.
	requestBytes = 256 << 10
	// serialFactor makes requests larger that are sent one at a time to a cluster like this one.
	serialFactor = 4
	// orderedBytes is the maximum size of a request including its last record. Apache Pegasus
	// refuses requests of 1 MiB, framing included, which would block all later writes forever.
	orderedBytes = 1<<20 - 1<<10
	// mostBytes bounds a request of several records, which must fit into a frame. Only a large
	// mutation is divided by it, and that writes no key twice.
	mostBytes = 60 << 20
	// entryBytes is an upper bound of an entry's overhead.
	entryBytes = 100
)

// outbox holds the requests that a partition sends in a round, by remote partition. The newest
// write wins there, so requests may be reordered. But a mutation may write a key twice with one
// timestamp, so its records for one partition stay in one request. Apache Pegasus applies requests
// in order of arrival, so it gets them one at a time. So does a partition that gets Redis
// collections: they must be whole there whenever this cluster is lost.
type outbox struct {
	targets   []target
	table     int32 // ID of the remote table; 0: whichever has the name
	receiver  *capabilities
	needs     proto.ClusterVersion // to interpret the records
	timeout   time.Duration        // for all requests; 0: that of the round
	ordered   bool
	most      int // bytes at which a request is sent
	records   int64
	bytes     int
	mutation  int    // number of the current mutation
	args      []byte // scratch
	unguarded bool   // a watermark was left out
}

type target struct {
	requests []request
	mutation int  // the mutation that added the last record
	serial   bool // the requests change Redis collections
}

type request struct {
	hash    uint64 // of one of its keys
	list    proto.List
	guard   proto.DuplicateGuard
	checked bool // the receiver has answered with a verdict
	verdict proto.DuplicateVerdict
}

func (q *request) message() proto.DuplicateRequest {
	m := proto.DuplicateRequest{Entries: q.list, AsksPacked: true}
	if q.guard != (proto.DuplicateGuard{}) {
		m.Guard = proto.Marshal(nil, &q.guard)
	}
	return m
}

// requests counts the requests for all partitions.
func (o *outbox) requests() (n int) {
	for _, t := range o.targets {
		n += len(t.requests)
	}
	return n
}

func (o *outbox) begin(targets int, ordered bool) {
	o.targets, o.ordered = make([]target, targets), ordered
	if o.most == 0 {
		o.most = requestBytes
	}
	if o.receiver == nil {
		o.receiver = new(capabilities)
	}
}

// next starts a new mutation.
func (o *outbox) next() { o.mutation++ }

// add adds a record as a PUT or a REMOVE of its own.
func (o *outbox) add(key []byte, v *engine.Value, own uint8) {
	hash, ok := engine.KeyHash(key)
	if !ok || IsWatermark(key) {
		return // no client wrote it
	}
	e := proto.DuplicateEntry{Timestamp: engine.TimetagTimestamp(v.Timetag), ClusterID: engine.TimetagCluster(v.Timetag), Verify: true}
	if e.ClusterID == 0 {
		e.ClusterID = own
	}
	if engine.TimetagDeleted(v.Timetag) && !v.Weak() {
		e.Code, o.args = proto.CodeRemove, proto.AppendBlobArg(o.args[:0], key)
	} else {
		o.needs = max(o.needs, keystore.RecordVersion(key, v.User))
		put := proto.PutRequest{Key: key, Value: v.User, Expire: int32(v.Expire)}
		e.Code, o.args = proto.CodePut, put.AppendArgs(o.args[:0])
	}
	e.Args = o.args
	to := &o.targets[hash%uint64(len(o.targets))]
	to.serial = to.serial || keystore.ChangesCollection(key, v)
	if len(to.requests) == 0 || o.full(to) {
		to.requests = append(to.requests, request{hash: hash})
	}
	to.mutation = o.mutation
	list := &to.requests[len(to.requests)-1].list
	before := len(list.Raw)
	list.AddDuplicateEntry(&e)
	o.bytes += len(list.Raw) - before
	o.records++
}

// full reports whether the next record, encoded in o.args, needs a new request.
func (o *outbox) full(to *target) bool {
	bytes, most := len(to.requests[len(to.requests)-1].list.Raw), o.most
	if o.ordered {
		return bytes >= most || bytes+len(o.args)+entryBytes > orderedBytes
	}
	if to.serial && most == requestBytes { // not if Limit has set it
		most *= serialFactor
	}
	return bytes >= most && to.mutation != o.mutation || bytes+len(o.args)+entryBytes > mostBytes
}

// join adds everything of another outbox for the same table.
func (o *outbox) join(other *outbox) {
	for i := range o.targets {
		o.targets[i].requests = append(o.targets[i].requests, other.targets[i].requests...)
		o.targets[i].serial = o.targets[i].serial || other.targets[i].serial
	}
	o.needs = max(o.needs, other.needs)
	o.records += other.records
	o.bytes += other.bytes
}
