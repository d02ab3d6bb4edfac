package transaction

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
)

const testNow = 100

func rawKey(hashKey string) []byte { return append([]byte{0, byte(len(hashKey))}, hashKey...) }

func checkOp(key string, check proto.CheckType, operand string) txnwire.Op {
	return txnwire.Op{Kind: txnwire.Check, Key: rawKey(key), Check: check, Value: []byte(operand)}
}

func putOp(key, value string, expire uint32) txnwire.Op {
	return txnwire.Op{Kind: txnwire.Put, Key: rawKey(key), Value: []byte(value), Expire: expire}
}

func incrOp(key string, by int64) txnwire.Op {
	return txnwire.Op{Kind: txnwire.Incr, Key: rawKey(key), Increment: by}
}

func getOp(key string) txnwire.Op    { return txnwire.Op{Kind: txnwire.Get, Key: rawKey(key)} }
func deleteOp(key string) txnwire.Op { return txnwire.Op{Kind: txnwire.Delete, Key: rawKey(key)} }

func listOf(ops ...txnwire.Op) (l txnwire.Ops) {
	for _, op := range ops {
		l = l.Append(&op)
	}
	return l
}

func then(ops ...txnwire.Op) txnwire.Request { return txnwire.Request{Then: listOf(ops...)} }

// describe writes each record as value@expiry, or as "-" if it is missing.
func describe(l txnwire.Records) string {
	var words []string
	for r := (txnwire.Record{}); l.Next(&r); {
		if r.Exists {
			words = append(words, fmt.Sprintf("%s@%d", r.Value, r.Expire))
		} else {
			words = append(words, "-")
		}
	}
	return strings.Join(words, " ")
}

func TestRun(t *testing.T) {
	stored := map[string]txnwire.Record{
		"n":     {Exists: true, Expire: 200, Value: []byte("7")},
		"text":  {Exists: true, Value: []byte("x")},
		"empty": {Exists: true},
		"half":  {Exists: true, Value: make([]byte, txnwire.MaxBytes/2+1)},
	}
	stored["other half"] = stored["half"]
	branches := func(conditions ...txnwire.Op) txnwire.Request {
		return txnwire.Request{If: listOf(conditions...), Then: listOf(deleteOp("n")), Else: listOf(getOp("n"))}
	}
	holds, fails := checkOp("n", proto.CheckIntEqual, "7"), checkOp("none", proto.CheckExist, "")
	notInteger := checkOp("text", proto.CheckIntLess, "1")
	for name, tc := range map[string]struct {
		request      txnwire.Request
		outcome      txnwire.Outcome
		key, results string
		writes       txnwire.Ops
	}{
		"all conditions hold": {request: branches(holds, holds), outcome: txnwire.Then, writes: listOf(deleteOp("n"))},
		"one condition fails": {request: branches(holds, fails), outcome: txnwire.Else, results: "7@200"},
		"conditions stop at the first that fails": {
			request: branches(fails, notInteger), outcome: txnwire.Else, results: "7@200",
		},
		"comparison with text": {request: branches(notInteger), outcome: txnwire.NotInteger, key: "text"},
		"reads see earlier writes": {
			request: then(getOp("n"), putOp("n", "v", 0), getOp("n"), deleteOp("n"), getOp("n")),
			outcome: txnwire.Then, results: "7@200 v@0 -", writes: listOf(putOp("n", "v", 0), deleteOp("n")),
		},
		"expired put": {
			request: then(putOp("n", "v", testNow-1), getOp("n")),
			outcome: txnwire.Then, results: "-", writes: listOf(putOp("n", "v", testNow-1)),
		},
		"increments of more keys than a recordSet holds inline": {
			request: then(incrOp("a", 1), incrOp("b", 2), incrOp("c", 3), incrOp("empty", 4), incrOp("n", 1), incrOp("n", -9)),
			outcome: txnwire.Then, results: "1@0 2@0 3@0 4@0 8@200 -1@200",
			writes: listOf(putOp("a", "1", 0), putOp("b", "2", 0), putOp("c", "3", 0), putOp("empty", "4", 0),
				putOp("n", "8", 200), putOp("n", "-1", 200)),
		},
		"increment of text": {request: then(deleteOp("n"), incrOp("text", 1)), outcome: txnwire.NotInteger, key: "text"},
		"overflow":          {request: then(incrOp("n", math.MaxInt64)), outcome: txnwire.Overflow, key: "n"},
		"underflow":         {request: then(incrOp("a", math.MinInt64), incrOp("a", -1)), outcome: txnwire.Overflow, key: "a"},
		"large reply":       {request: then(deleteOp("n"), getOp("half"), getOp("half")), outcome: txnwire.ReadsTooLarge},
		"large reads of the other branch": {
			request: txnwire.Request{Else: listOf(getOp("half"), getOp("other half"))}, outcome: txnwire.ReadsTooLarge,
		},
	} {
		reads := map[string]int{}
		reply, writes := Run(&tc.request, testNow, func(key []byte) txnwire.Record {
			if reads[string(key)]++; reads[string(key)] > 1 {
				t.Errorf("%s: %q is read again", name, key)
			}
			return stored[string(key[2:])]
		}, nil)
		key, _, _ := engine.SplitKey(reply.Key)
		if results := describe(reply.Results); reply.Outcome != tc.outcome || string(key) != tc.key || results != tc.results {
			t.Errorf("%s: outcome %d, key %q, results %.80q", name, reply.Outcome, key, results)
		}
		if !bytes.Equal(writes, tc.writes) {
			t.Errorf("%s: writes %q, want %q", name, writes, tc.writes)
		}
	}
}

func TestValidate(t *testing.T) {
	const write, read, maxWrite = proto.CodeTransaction, proto.CodeTransactionRead, 1024
	get, exists := listOf(getOp("k")), checkOp("k", proto.CheckExist, "")
	largest := putOp("k", strings.Repeat("v", maxWrite-len(rawKey("k"))), 0)
	for name, tc := range map[string]struct {
		request txnwire.Request
		code    proto.Code
		valid   bool
	}{
		"only a condition":      {txnwire.Request{If: listOf(exists)}, read, true},
		"most operations":       {txnwire.Request{Then: bytes.Repeat(get, txnwire.MaxOps)}, read, true},
		"largest puts":          {then(largest, largest), write, true},
		"empty":                 {txnwire.Request{}, write, false},
		"too many operations":   {txnwire.Request{Then: bytes.Repeat(get, txnwire.MaxOps), Else: get}, read, false},
		"too many bytes":        {txnwire.Request{Then: bytes.Repeat(listOf(largest), txnwire.MaxBytes/maxWrite)}, write, false},
		"put too large":         {then(putOp("kk", string(largest.Value), 0)), write, false},
		"write in a read":       {txnwire.Request{Else: listOf(incrOp("k", 1))}, read, false},
		"operation among If":    {txnwire.Request{If: get}, write, false},
		"condition in a branch": {then(exists), write, false},
		"unknown check":         {txnwire.Request{If: listOf(checkOp("k", proto.CheckIntGreater+1, ""))}, read, false},
		"truncated list":        {txnwire.Request{Then: get, Else: get[:2]}, read, false},
		"malformed key":         {then(txnwire.Op{Kind: txnwire.Get, Key: []byte{0, 9}}), read, false},
		"reserved key":          {then(txnwire.Op{Kind: txnwire.Get, Key: engine.TransactionKey(0)}), read, false},
	} {
		if err := Validate(&tc.request, tc.code, maxWrite); (err == nil) != tc.valid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRevealsData(t *testing.T) {
	for _, tc := range []struct {
		request txnwire.Request
		want    bool
	}{
		{then(putOp("k", "v", 0), deleteOp("k")), false},
		{txnwire.Request{If: listOf(checkOp("k", proto.CheckNotEmpty, ""))}, false},
		{txnwire.Request{If: listOf(checkOp("k", proto.CheckMatchAnywhere, ""))}, true},
		{txnwire.Request{Else: listOf(getOp("k"))}, true},
		{then(incrOp("k", 0)), true},
	} {
		if got := RevealsData(&tc.request); got != tc.want {
			t.Errorf("%v: got %v", tc.request, got)
		}
	}
}
