package rrdb

import (
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// getRead is a GET or TTL that needs more than a lookup in the store.
type getRead struct {
	store engine.Reader
	env   Env
	ttl   bool
	gets  engine.GetBatch
	key   []byte
}

// NewGetRead makes the Read of a GET or TTL of a valid raw key.
func NewGetRead(store engine.Reader, env *Env, code proto.Code, key []byte) Read {
	return &getRead{store: store, env: *env, ttl: code == proto.CodeTTL, key: append([]byte(nil), key...)}
}

// Run and the following methods implement Read.
func (r *getRead) Run(tier engine.Tier, _ engine.SliceLimit) (State, error) {
	r.gets.Reset()
	r.gets.Add(r.key)
	r.store.MultiGet(&r.gets, tier)
	switch r.gets.Outcome(0) {
	case engine.WouldBlock:
		return WouldBlock, nil
	case engine.Failed:
		return Failed, r.gets.Err(0)
	}
	return Done, nil
}

// LiveUntil implements Expiring.
func (r *getRead) LiveUntil() int64 {
	var last lastSecond
	if r.gets.Len() > 0 {
		if v, alive, _ := r.env.Live(r.gets.Outcome(0), r.gets.Value(0)); alive {
			last.add(v.Expire)
		}
	}
	return last.LiveUntil()
}

func (r *getRead) Size() int {
	if r.ttl || r.gets.Len() == 0 {
		return 0
	}
	return len(r.gets.Value(0))
}

func (r *getRead) Allow(int) {} // one record always has room
func (r *getRead) Most() int { return r.Size() }
func (r *getRead) Restart()  { r.gets.Trim() }
func (r *getRead) TimeUp()   {}
func (r *getRead) Close()    { r.gets.Trim() }

// Work returns the key, for explanations.
func (r *getRead) Work() (rawKey []byte, records int) { return r.key, 1 }

func (r *getRead) AppendReply(dst []byte) []byte {
	switch outcome := r.gets.Outcome(0); {
	case outcome == engine.Failed && r.ttl:
		return (&proto.TTLResponse{Error: storageStatus(r.gets.Err(0)), GPID: r.env.GPID, Server: r.env.Server}).AppendResult(dst)
	case outcome == engine.Failed:
		return (&proto.ReadResponse{Error: storageStatus(r.gets.Err(0)), GPID: r.env.GPID, Server: r.env.Server}).AppendResult(dst)
	case r.ttl:
		return AppendTTLReply(dst, &r.env, outcome, r.gets.Value(0))
	default:
		return AppendGetReply(dst, &r.env, outcome, r.gets.Value(0))
	}
}
