package auth

import (
	"slices"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
)

// conditionalWrites returns every kind of native write with a condition on a record.
func conditionalWrites(check proto.CheckType, sortKey string) []proto.Request {
	hashKey, operand := []byte("k"), []byte("5")
	set := proto.CheckAndSetRequest{HashKey: hashKey, CheckSortKey: []byte(sortKey), CheckType: check, CheckOperand: operand}
	mutate := proto.CheckAndMutateRequest{HashKey: hashKey, CheckSortKey: []byte(sortKey), CheckType: check, CheckOperand: operand}
	op := txnwire.Op{Kind: txnwire.Check, Check: check, Key: engine.AppendKey(nil, hashKey, []byte(sortKey)), Value: operand}
	txn := txnwire.Request{If: txnwire.Ops(nil).Append(&op)}
	return []proto.Request{
		{Code: proto.CodeCheckAndSet, Args: set.AppendArgs(nil)},
		{Code: proto.CodeCheckAndMutate, Args: mutate.AppendArgs(nil)},
		{Code: proto.CodeTransaction, Args: txn.AppendArgs(nil)},
	}
}

func TestConditionsNeedReadIfTheyTellValuesOfOneLengthApart(t *testing.T) {
	for check := proto.CheckNone; check <= proto.CheckIntGreater; check++ {
		outcome := func(value string) proto.StorageStatus { return rrdb.Check(check, []byte("5"), true, []byte(value)) }
		want := outcome("4") != outcome("5") || outcome("5") != outcome("6")
		for _, req := range conditionalWrites(check, "field") {
			if revealsData(&req, &rrdb.Env{RedisHeads: true}) != want {
				t.Errorf("%v with check %d: want %v", req.Code, check, want)
			}
		}
	}
}

func TestConditionsOnTheScoreIndexNeedRead(t *testing.T) {
	const indexed = "\x00s12345678member"
	for _, sortKey := range []string{indexed, "\x00g12345678" + indexed, "\x00{\x00\x04{k}z" + indexed} {
		for _, req := range conditionalWrites(proto.CheckExist, sortKey) {
			if !revealsData(&req, &rrdb.Env{RedisHeads: true}) || revealsData(&req, new(rrdb.Env)) {
				t.Errorf("%v on %q must need read exactly in a partition with Redis keys", req.Code, sortKey)
			}
		}
	}
}

func TestEveryNativeWriteIsBlindOrInspected(t *testing.T) {
	blind := []proto.Code{proto.CodePut, proto.CodeMultiPut, proto.CodeRemove, proto.CodeMultiRemove, proto.CodeDuplicate, proto.CodeBulkLoad}
	for code := proto.CodeUnknown + 1; code.String() != ""; code++ {
		// An inspected write whose arguments cannot be read counts as revealing.
		if code.IsWrite() && code != proto.CodeRedisWrite && revealsData(&proto.Request{Code: code}, new(rrdb.Env)) == slices.Contains(blind, code) {
			t.Errorf("%v needs either a case in revealsData, or a reply that depends on no stored value", code)
		}
	}
}
