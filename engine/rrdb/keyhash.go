package rrdb

import (
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
)

// RequestHash is the hash of the key that a request is about; ok is false for scans, and where
// there is no such key.
func RequestHash(code proto.Code, args []byte) (hash uint64, ok bool) {
	var raw, hashKey []byte
	var err error
	switch code {
	case proto.CodeGet, proto.CodeTTL, proto.CodeRemove:
		raw, err = proto.DecodeBlobArg(args)
	case proto.CodePut:
		var m proto.PutRequest
		err = m.DecodeArgs(args)
		raw = m.Key
	case proto.CodeIncr:
		var m proto.IncrRequest
		err = m.DecodeArgs(args)
		raw = m.Key
	case proto.CodeSortkeyCount:
		hashKey, err = proto.DecodeBlobArg(args)
	case proto.CodeMultiGet:
		var m proto.MultiGetRequest
		err = m.DecodeArgs(args)
		hashKey = m.HashKey
	case proto.CodeMultiPut:
		var m proto.MultiPutRequest
		err = m.DecodeArgs(args)
		hashKey = m.HashKey
	case proto.CodeMultiRemove:
		var m proto.MultiRemoveRequest
		err = m.DecodeArgs(args)
		hashKey = m.HashKey
	case proto.CodeCheckAndSet:
		var m proto.CheckAndSetRequest
		err = m.DecodeArgs(args)
		hashKey = m.HashKey
	case proto.CodeCheckAndMutate:
		var m proto.CheckAndMutateRequest
		err = m.DecodeArgs(args)
		hashKey = m.HashKey
	case proto.CodeRedisRead, proto.CodeRedisWrite:
		var m proto.RedisRequest
		err = m.DecodeArgs(args)
		hashKey = m.HashKey
	case proto.CodeTransaction, proto.CodeTransactionRead:
		var m txnwire.Request
		err = m.DecodeArgs(args)
		raw = m.HomeKey()
	case proto.CodeBatchGet:
		var m proto.BatchGetRequest
		if err = m.DecodeArgs(args); err == nil && m.Keys.N > 0 {
			r := m.Keys.Reader()
			hashKey = r.FullKey().HashKey
		}
	}
	if err != nil {
		return 0, false
	}
	if raw != nil {
		return engine.KeyHash(raw)
	}
	return proto.KeyHash(hashKey), len(hashKey) > 0
}
