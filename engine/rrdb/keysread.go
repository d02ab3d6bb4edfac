package rrdb

import (
	"bytes"
	"sync"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// A run looks up keysPerRun keys at most, first keysPerCall of them and then as many at a time as
// make about callBytes of values, going by the last ones: values may be large, and those of one
// call are in memory together.
const (
	keysPerRun  = 1024
	keysPerCall = engine.AtomicKeys
	callBytes   = 4 << 20
	// sampleKeys are looked up first if a run in memory has a budget of bytes.
	sampleKeys = 2
)

// keysRead is what BATCH_GET and MULTI_GET with sort keys have in common: looking up keys in the order of the request.
type keysRead struct {
	env      Env
	store    engine.Store
	snapshot engine.Snapshot // nil until the read needs one; see pin
	request  proto.List      // copied: the frame may be gone when the lookup runs in a lane
	walk     proto.Reader    // behind the keys of the last call
	again    proto.Reader    // at the first key whose record has not been taken
	left     int             // keys behind walk
	taken    int             // of the last call
	perCall  int             // keys
	bytes    int
	expected int // bytes of all values, if a sample has exceeded the budget
	room     int // that the results may take; 0 = no limit
	end      ending
	status   proto.StorageStatus
	err      error

	lastSecond // of the records that were alive

	keysMemory
	home *keysMemory // where that goes back to; nil when it has
}

// keysMemory is what a keysRead leaves to later ones, unless its request or results have grown
// beyond twice keptBytes. What a read hands out of it, as by Work, is invalid after Close.
type keysMemory struct {
	asked   []byte // the bytes of the request
	key     []byte // a raw key while it is made
	gets    engine.GetBatch
	results results
}

var keysMemories = sync.Pool{New: func() any { return new(keysMemory) }}

func (r *keysRead) init(store engine.Store, env *Env, request proto.List) {
	r.store, r.env, r.home = store, *env, keysMemories.Get().(*keysMemory)
	r.keysMemory = *r.home
	r.asked = append(r.asked[:0], request.Raw...)
	r.request = proto.List{N: request.N, Raw: r.asked}
	r.Restart()
}

// Restart is that of Read.
func (r *keysRead) Restart() {
	r.unpin()
	r.walk, r.left = r.request.Reader(), r.request.N
	r.gets.Trim()
	r.taken, r.perCall = 0, keysPerCall
	r.results.reset()
	r.bytes, r.status, r.end = 0, proto.StorageOK, running
}

// keys is how a request names its keys and how a reply has the records.
type keys interface {
	// add takes the next element of the request and adds its raw key to the batch.
	add(*proto.Reader)
	// take gets the element again with the user data of its record. It ends the walk when the record is
	// not to be taken.
	take(r *proto.Reader, user []byte, exist bool)
}

// run looks up the next keys. In memory it gives up as soon as the values are expected to exceed
// maxBytes, unless that is 0.
func (r *keysRead) run(k keys, tier engine.Tier, maxBytes int) (State, error) {
	if r.end == running && tier == engine.TierAll {
		if err := r.pin(); err != nil {
			return r.fail(err)
		}
	}
	for looked := 0; r.end == running; {
		if r.taken < r.gets.Len() {
			if err := r.takeLooked(k); err != nil {
				return r.fail(err)
			}
			continue
		}
		switch {
		case r.left == 0:
			r.end = complete
			continue
		case tier == engine.TierCache && r.request.N > keysPerRun:
			return WouldBlock, nil // a second run needs a snapshot, and taking one may block
		case looked == keysPerRun:
			return More, nil
		}
		n := min(r.left, r.perCall, keysPerRun-looked)
		if tier == engine.TierCache && maxBytes > 0 {
			if r.looked() == 0 {
				n = min(n, sampleKeys)
			} else if all := r.bytes / r.looked() * r.request.N; all > maxBytes {
				r.Restart()
				r.expected = all
				return WouldBlock, nil
			}
		}
		looked += n
		if outcome, err := r.look(k, n, tier); outcome == engine.WouldBlock {
			r.Restart()
			return WouldBlock, nil
		} else if outcome == engine.Failed {
			return r.fail(err)
		}
		if tier == engine.TierAll {
			if err := r.pin(); err != nil {
				return r.fail(err)
			}
		}
	}
	switch {
	case r.err != nil:
		return Failed, r.err
	case r.end == crowded:
		return Crowded, nil
	}
	r.gets.Trim()
	r.unpin()
	return Done, nil
}

// pin takes a snapshot for a read that needs several calls while the store is being written, or
// whose time is behind that of the store. Earlier results are of another state, so it discards
// them.
func (r *keysRead) pin() (err error) {
	if s, ok := r.store.(engine.Snapshotter); ok && r.snapshot == nil && (r.request.N > keysPerCall || r.behind()) {
		r.Restart()
		r.snapshot, err = OpenView(&r.env, s.Snapshot)
	}
	return err
}

// behind reports whether a record that was looked up has expired by the time of the newest write.
func (r *keysRead) behind() bool {
	newest := engine.EpochSeconds(1000 * r.env.newestWrite())
	for i := 0; newest > r.env.NowEpoch && i < r.gets.Len(); i++ {
		if v, exist, _ := r.env.Live(r.gets.Outcome(i), r.gets.Value(i)); exist && engine.Expired(v.Expire, newest) {
			return true
		}
	}
	return false
}

func (r *keysRead) unpin() {
	if r.snapshot != nil {
		r.snapshot.Close()
		r.snapshot = nil
	}
}

// look has the next n keys looked up.
func (r *keysRead) look(k keys, n int, tier engine.Tier) (engine.Outcome, error) {
	r.again, r.taken = r.walk, 0
	r.gets.Reset()
	for range n {
		k.add(&r.walk)
	}
	r.left -= n
	if r.snapshot != nil {
		r.snapshot.MultiGet(&r.gets, tier)
	} else {
		r.store.MultiGet(&r.gets, tier)
	}
	for i := range n {
		if o := r.gets.Outcome(i); o == engine.WouldBlock || o == engine.Failed {
			return o, r.gets.Err(i)
		}
	}
	r.perCall = min(callBytes/(len(r.gets.Arenas().Vals)/n+1)+1, keysPerRun)
	return engine.Found, nil
}

// takeLooked takes the records that were looked up, as far as there is room.
func (r *keysRead) takeLooked(k keys) error {
	for r.taken < r.gets.Len() {
		v, exist, err := r.env.Live(r.gets.Outcome(r.taken), r.gets.Value(r.taken))
		if err != nil {
			return err
		}
		if exist {
			r.lastSecond.add(v.Expire)
		}
		at := r.again
		if k.take(&r.again, v.User, exist); r.end != running {
			r.again = at
			return nil
		}
		r.taken++
	}
	return nil
}

func (r *keysRead) fail(err error) (State, error) {
	r.results.reset()
	r.err, r.status, r.end = err, storageStatus(err), failed
	return Failed, err
}

// incomplete ends the walk with what it has.
func (r *keysRead) incomplete() { r.status, r.end = proto.StorageIncomplete, limited }

// fits makes room for a record among the results, or ends the walk. One record fits always.
func (r *keysRead) fits(bytes int) bool {
	limit, have := r.env.Limits.MaxReplyBytes, r.results.size()
	switch {
	case have == 0:
	case limit > 0 && have+bytes+recordBytes > limit:
		r.incomplete()
		return false
	case r.room > 0 && have+bytes+recordBytes > r.room:
		r.end = crowded
		return false
	}
	r.results.makeRoom(bytes + recordBytes)
	r.bytes += bytes
	return true
}

// Allow is that of Read.
func (r *keysRead) Allow(bytes int) {
	r.room = bytes
	if r.end == crowded {
		r.end = running
	}
}

// Size is that of Read.
func (r *keysRead) Size() int { return r.results.size() }

// Expected returns the estimated size of the results if a run has given up for it, or else 0.
func (r *keysRead) Expected() int { return r.expected }

// Most is that of Read.
func (r *keysRead) Most() int { return orUnlimited(r.env.Limits.MaxReplyBytes) }

// looked is how many keys were looked up.
func (r *keysRead) looked() int { return r.request.N - r.left }

// TimeUp has no meaning for lookups.
func (r *keysRead) TimeUp() {}

// Close is that of Read.
func (r *keysRead) Close() {
	if r.home == nil {
		return
	}
	r.unpin()
	r.results.reset()
	r.gets.Trim()
	if max(cap(r.asked), cap(r.results.Raw)) <= 2*keptBytes { // memory grows by doubling
		*r.home = r.keysMemory
		keysMemories.Put(r.home)
	}
	r.home, r.keysMemory, r.request = nil, keysMemory{}, proto.List{}
}

// multiGetKeys is a MULTI_GET that names sort keys. Missing and expired ones are left out without a word.
type multiGetKeys struct {
	keysRead
	hashKey  []byte
	noValue  bool
	maxCount int
	maxBytes int
}

func newMultiGetKeys(store engine.Store, env *Env, m *proto.MultiGetRequest) *multiGetKeys {
	g := &multiGetKeys{hashKey: bytes.Clone(m.HashKey), noValue: m.NoValue}
	g.maxCount = env.Limits.MultiGetMaxIterCount
	if m.MaxCount > 0 {
		g.maxCount = min(g.maxCount, int(m.MaxCount))
	}
	g.maxBytes = int(m.MaxSize)
	g.init(store, env, m.SortKeys)
	return g
}

func (g *multiGetKeys) Run(tier engine.Tier, budget engine.SliceLimit) (State, error) {
	return g.run(g, tier, budget.MaxBytes)
}

func (g *multiGetKeys) add(r *proto.Reader) {
	g.key = engine.AppendKey(g.key[:0], g.hashKey, r.Blob())
	g.gets.Add(g.key)
}

// take collects a record. The limits are looked at before it, so that at least one record is always returned.
func (g *multiGetKeys) take(r *proto.Reader, user []byte, exist bool) {
	kv := proto.KeyValue{Key: r.Blob()}
	if !g.noValue {
		kv.Value = user
	}
	switch {
	case !exist:
	case g.results.N >= g.maxCount || g.maxBytes > 0 && g.bytes >= g.maxBytes:
		g.incomplete()
	case g.fits(len(kv.Key) + len(kv.Value)):
		g.results.AddKeyValue(kv)
	}
}

// Most is that of Read.
func (g *multiGetKeys) Most() int {
	if g.maxBytes > 0 {
		return min(g.maxBytes, g.keysRead.Most())
	}
	return g.keysRead.Most()
}

// Work tells the first key and how many were looked up, for explanations. The key is valid until the next call.
func (g *multiGetKeys) Work() (rawKey []byte, records int) {
	var first []byte
	if g.request.N > 0 {
		r := g.request.Reader()
		first = r.Blob()
	}
	g.key = engine.AppendKey(g.key[:0], g.hashKey, first)
	return g.key, g.looked()
}

// AppendReply appends the result struct.
func (g *multiGetKeys) AppendReply(dst []byte) []byte {
	reply := proto.MultiGetResponse{Error: g.status, KVs: g.results.List, GPID: g.env.GPID, Server: g.env.Server}
	return reply.AppendResult(dst)
}

// batchGet is a BATCH_GET.
type batchGet struct{ keysRead }

func newBatchGet(store engine.Store, env *Env, args []byte) (Read, error) {
	var m proto.BatchGetRequest
	if err := m.DecodeArgs(args); err != nil {
		return nil, err
	}
	g := &batchGet{}
	g.init(store, env, m.Keys)
	if !validFullKeys(m.Keys) {
		g.status, g.end = proto.StorageInvalidArgument, complete
	}
	return g, nil
}

func validFullKeys(keys proto.List) bool {
	r := keys.Reader()
	for range keys.N {
		if !validHashKey(r.FullKey().HashKey) {
			return false
		}
	}
	return keys.N > 0
}

func (g *batchGet) Run(tier engine.Tier, budget engine.SliceLimit) (State, error) {
	return g.run(g, tier, budget.MaxBytes)
}

// Work tells the first key and how many were looked up, for explanations. The key is valid until the next call.
func (g *batchGet) Work() (rawKey []byte, records int) {
	if g.status == proto.StorageInvalidArgument {
		return nil, 0
	}
	r := g.request.Reader()
	first := r.FullKey()
	g.key = engine.AppendKey(g.key[:0], first.HashKey, first.SortKey)
	return g.key, g.looked()
}

func (g *batchGet) add(r *proto.Reader) {
	k := r.FullKey()
	g.key = engine.AppendKey(g.key[:0], k.HashKey, k.SortKey)
	g.gets.Add(g.key)
}

func (g *batchGet) take(r *proto.Reader, user []byte, exist bool) {
	k := r.FullKey()
	if exist && g.fits(len(k.HashKey)+len(k.SortKey)+len(user)) {
		g.results.AddFullData(proto.FullData{HashKey: k.HashKey, SortKey: k.SortKey, Value: user})
	}
}

// AppendReply appends the result struct.
func (g *batchGet) AppendReply(dst []byte) []byte {
	reply := proto.BatchGetResponse{Error: g.status, Data: g.results.List, GPID: g.env.GPID, Server: g.env.Server}
	return reply.AppendResult(dst)
}
