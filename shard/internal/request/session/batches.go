package session

import (
	"sync"

	"pegasus/netcore/access"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

// Forwards are the requests of this turn for partitions of other shards.
type Forwards struct {
	from    proto.ShardID
	batches []*Requests // by owner
}

// Requests carries the frames of one turn from the shard that accepted them to the shard that owns
// their partitions.
type Requests struct {
	from   proto.ShardID
	at     int64 // when the frames came, as Dest.At
	buf    []byte
	frames []frame

	next  int // of frames
	start uint32
}

type frame struct {
	ref    loop.Ref
	end    uint32
	native bool
	known  bool  // as Dest.Known
	write  bool  // as Dest.Write
	unread int32 // as in Dest
	who    *access.Principal
	large  *proto.Request // in place of the bytes
}

// Batch carries the replies of one turn back.
type Batch struct {
	buf     []byte
	replies []reply
	loose   int // bytes of the replies that are not counted by connection

	next, start int
}

type reply struct {
	ref     loop.Ref
	end     int
	served  bool // it is a result
	parked  bool // see parks
	write   bool // as Dest.Write
	counted bool // in the account of its connection

	seq    int32
	result []byte // the large rest of the reply, or nil
}

// maxPooled bounds the buffers that are kept, so that one large value does not stay for ever.
const maxPooled = 1 << 20

var (
	requests = sync.Pool{New: func() any { return new(Requests) }}
	batches  = sync.Pool{New: func() any { return new(Batch) }}
)

// NewForwards makes the forwards of one of so many shards.
func NewForwards(from proto.ShardID, shards int) Forwards {
	return Forwards{from: from, batches: make([]*Requests, shards)}
}

// Add passes the frame of a request, which came to d, to the shard that owns its partition. It is
// copied unless it is large.
func (f *Forwards) Add(owner proto.ShardID, d *Dest, native bool, bytes []byte) {
	if !largebuf.Is(bytes) {
		f.add(owner, d, native, bytes, nil)
	} else if req := new(proto.Request); Parse(bytes, native, req) {
		f.add(owner, d, native, nil, req)
	}
}

// AddLarge is Add for a request that refers only to large arguments, which are not copied.
func (f *Forwards) AddLarge(owner proto.ShardID, d *Dest, req proto.Request) {
	f.add(owner, d, false, nil, &req)
}

func (f *Forwards) add(owner proto.ShardID, d *Dest, native bool, bytes []byte, large *proto.Request) {
	b := f.batches[owner]
	if b == nil {
		b = requests.Get().(*Requests)
		b.from, b.at = f.from, d.At
		f.batches[owner] = b
	}
	b.buf = append(b.buf, bytes...)
	b.frames = append(b.frames, frame{
		ref: d.Ref, end: uint32(len(b.buf)), native: native, known: d.Known, write: d.Write, unread: d.unread, who: d.Who, large: large,
	})
}

// Take returns this turn's requests for a shard, or nil.
func (f *Forwards) Take(owner int) *Requests {
	b := f.batches[owner]
	if b != nil {
		f.batches[owner] = nil
	}
	return b
}

// Next reads the next request. Its byte slices are valid until the call after the next, or until
// Release.
func (b *Requests) Next(req *proto.Request) (d Dest, ok bool) {
	for b.next < len(b.frames) {
		f := &b.frames[b.next]
		bytes := b.buf[b.start:f.end]
		b.next++
		b.start = f.end
		if f.large != nil {
			*req = *f.large
		}
		if f.large != nil || Parse(bytes, f.native, req) {
			return Dest{Ref: f.ref, Shard: b.from, Known: f.known, Write: f.write, At: b.at, Who: f.who, unread: f.unread}, true
		}
	}
	return Dest{}, false
}

// Release returns the batch to its pool.
func (b *Requests) Release() {
	if cap(b.buf) > maxPooled {
		return
	}
	clear(b.frames)
	*b = Requests{buf: b.buf[:0], frames: b.frames[:0]}
	requests.Put(b)
}

// Parse reads one whole frame again on the owner's side; it was parsed once where it arrived.
func Parse(frame []byte, native bool, req *proto.Request) bool {
	var n int
	var err error
	if native {
		n, _, err = proto.ParseRDSN(frame, len(frame), req)
	} else {
		n, _, err = proto.ParseTHFT(frame, len(frame), req)
	}
	return err == nil && n == len(frame)
}

// Next returns the next reply, which is empty for a request that gets none. served means that it is
// a result, not an error.
func (b *Batch) Next() (ref loop.Ref, bytes []byte, served, ok bool) {
	if b.next == len(b.replies) {
		return ref, nil, false, false
	}
	r := &b.replies[b.next]
	bytes = b.buf[b.start:r.end]
	b.next++
	b.start = r.end
	return r.ref, bytes, r.served, true
}

// Release returns the batch to its pool.
func (b *Batch) Release() {
	if cap(b.buf) > maxPooled {
		return
	}
	clear(b.replies)
	*b = Batch{buf: b.buf[:0], replies: b.replies[:0]}
	batches.Put(b)
}
