package shard

import (
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// Native clients read a Redis string in chunks as one record. Only a partition with Redis heads can
// have such a string.

// nativeView returns the store that a native read of several records uses. store may be nil.
func nativeView(store engine.Store, env *rrdb.Env, req *proto.Request) engine.Store {
	if store == nil || !env.RedisHeads {
		return store
	}
	var scan proto.GetScannerRequest
	if req.Code == proto.CodeGetScanner && scan.DecodeArgs(req.Args) == nil && scan.Stored.Or(false) {
		return store
	}
	return keystore.NativeView(store, env)
}

// answerFromChunks takes over a get that has missed the record of a string, unless memory shows
// that there are no chunks either.
func answerFromChunks(g *getCall, env *rrdb.Env, key []byte) (taken bool) {
	p := g.p
	switch store := p.Readable(); {
	case store == nil:
		p.shard.replies.Fail(&g.call, proto.ErrInvalidState)
	case keystore.IsAbsent(p.Cached(store), env, key):
		return false
	case g.precise: // the Redis port repeats the read as a REDIS_READ
		buf, mark := p.shard.replies.Begin(&g.call)
		p.shard.replies.End(&g.call, appendTryAgain(buf, env), mark)
	default:
		req, view := proto.Request{Code: g.call.To.Code, Backup: g.mode == backupRead, Local: g.mode == localRead}, keystore.NativeView
		if g.ttl {
			view = keystore.NativeHeaders
		}
		p.run(&g.call, &req, rrdb.NewGetRead(view(store, env), env, req.Code, key), env.NowEpoch)
	}
	return true
}

func appendTryAgain(buf []byte, env *rrdb.Env) []byte {
	return (&proto.ReadResponse{Error: proto.StorageTryAgain, GPID: env.GPID, Server: env.Server}).AppendResult(buf)
}
