package redis

import (
	"sync"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
)

// read answers a REDIS_READ. It is an rrdb.Read.
type read struct {
	*readState // nil after Close
}

// readState is the part of a read that is reused.
type readState struct {
	request proto.RedisRequest
	args    []byte
	env     rrdb.Env
	store   engine.Store
	cached  engine.Reader
	work    Work
	room    int
	lacked  int // the footprint at which the latest evaluation stopped for lack of room
	heavy   bool
	done    bool
	err     error
}

// unitsPerRow converts the row limit of a read on an event loop to a budget.
const unitsPerRow = 8

var readStates = sync.Pool{New: func() any { return new(readState) }}

// NewRead returns the read for a REDIS_READ, or an error if the arguments do not decode. cached
// replaces the store in the first Run, if that is on the event loop.
func NewRead(store engine.Store, cached engine.Reader, env *rrdb.Env, args []byte) (rrdb.Read, error) {
	r := &read{readStates.Get().(*readState)}
	r.env, r.store, r.cached = *env, store, cached
	if largebuf.Is(args) {
		r.args = args
	} else {
		r.args = append(r.args[:0], args...)
	}
	r.work.Env, r.work.ReadOnly = &r.env, true
	if err := r.request.DecodeArgs(r.args); err != nil {
		r.Close()
		return nil, err
	}
	r.work.beginWatch(&r.request)
	return r, nil
}

// Run evaluates the command. On an event loop it does so only if that is quick.
func (r *read) Run(tier engine.Tier, budget engine.SliceLimit) (rrdb.State, error) {
	if !r.done {
		r.lacked = 0
		r.err = r.evaluate(tier, budget)
		if r.err == nil && r.work.Blocked {
			return rrdb.WouldBlock, nil
		}
		if r.err == keystore.ErrNoRoom {
			r.err, r.lacked = nil, r.work.Footprint()
			return rrdb.Crowded, nil
		}
		r.done = true
	}
	if r.err != nil {
		return rrdb.Failed, r.err
	}
	if r.room > 0 && len(r.work.Out.B) > r.room {
		return rrdb.Crowded, nil
	}
	return rrdb.Done, nil
}

// evaluate runs the commands on one state of the store. An event loop applies the writes itself;
// elsewhere a snapshot is needed.
func (r *read) evaluate(tier engine.Tier, budget engine.SliceLimit) error {
	w := &r.work
	w.Store, w.Tier, w.Budget = r.store, tier, unitsPerRow*budget.MaxRows
	if w.OnLoop() {
		w.Store, r.cached = r.cached, r.store
	} else if s, ok := r.store.(engine.Snapshotter); ok {
		snapshot, err := rrdb.OpenView(&r.env, s.Snapshot)
		if err != nil {
			return err
		}
		defer snapshot.Close()
		w.Store = snapshot
	}
	w.Repeat(w)
	w.Trial = !w.OnLoop() && budget.MaxTime > 0 && !r.heavy
	w.Evaluate(&r.request)
	r.heavy = r.heavy || w.Long
	if w.Blocked {
		return nil
	}
	return w.Err
}

// Cancellable is implemented by the reads of NewRead.
type Cancellable interface {
	// CancelIf sets a function that running scripts poll. The reply is void once it returns true.
	CancelIf(func() bool)
}

func (r *read) CancelIf(cancelled func() bool) { r.work.Cancelled = cancelled }

// Heavy reports whether the read has left the event loop because of the amount of its work.
func (r *read) Heavy() bool { return r.heavy }

// Allow and the following methods implement rrdb.Read.
func (r *read) Allow(bytes int) { r.room = bytes }

func (r *read) Size() int {
	if r.readState == nil {
		return 0
	}
	return len(r.work.Out.B)
}

// Most returns the size of a complete reply, or an estimate for an evaluation that lacked room.
func (r *read) Most() int {
	switch {
	case r.done:
		return len(r.work.Out.B)
	case r.lacked > 0:
		return min(4*r.lacked, keystore.MaxReadBytes)
	}
	return keystore.MaxReadBytes
}

// GrowIn makes the evaluation ask for memory while it runs, since it cannot pause for that.
func (r *read) GrowIn(room rrdb.Room) { r.work.Room = room }

func (r *read) Restart() {
	r.done, r.lacked = false, 0
	r.work.Begin(nil) // releases the records
	r.work.Out.B = nil
}

func (r *read) TimeUp() {}

func (r *read) AppendReply(dst []byte) []byte {
	return rrdb.AppendCommandReply(dst, &r.env, r.work.Out.B, r.err)
}

// maxKept is the largest reply buffer that is reused, in bytes.
const maxKept = 64 << 10

func (r *read) Close() {
	s := r.readState
	if s == nil {
		return
	}
	r.readState = nil
	w := &s.work
	args, out, parser, buffers := s.args, w.Out.B, w.parser, w.Buffers()
	if max(cap(args), cap(out), cap(parser.Words), buffers.Largest()) > maxKept {
		return
	}
	*s = readState{} // a literal with fields would be built aside and copied
	s.args, w.Out.B, w.parser = args, out, parser
	w.Reuse(&buffers)
	readStates.Put(s)
}

// Work returns the key of the read and the number of records visited, for the slow log.
func (r *read) Work() (rawKey []byte, records int) {
	return engine.AppendKey(nil, r.request.HashKey, nil), r.work.Visited()
}
