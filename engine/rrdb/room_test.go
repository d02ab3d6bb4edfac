package rrdb_test

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// answer is what a reply says, whichever read it is of.
type answer struct {
	status  proto.StorageStatus
	records int
	context int64
}

func answerOfReply(t *testing.T, code proto.Code, body []byte) answer {
	t.Helper()
	var a answer
	var err error
	switch code {
	case proto.CodeMultiGet:
		var m proto.MultiGetResponse
		err = m.DecodeResult(body)
		a = answer{status: m.Error, records: m.KVs.N}
	case proto.CodeBatchGet:
		var m proto.BatchGetResponse
		err = m.DecodeResult(body)
		a = answer{status: m.Error, records: m.Data.N}
	default:
		var m proto.ScanResponse
		err = m.DecodeResult(body)
		a = answer{status: m.Error, records: m.KVs.N, context: m.Context}
	}
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// A reply never exceeds the limit, whatever the record sizes, unless it is a single record. A
// client that continues after it gets all records.
func TestRepliesKeepToTheirLimit(t *testing.T) {
	const limit, hash = 3 << 20, "h"
	env, store := testEnv(), mem.New(mem.Options{})
	env.Limits.MaxReplyBytes = limit
	env.Limits.ScanMaxBytes = 0
	env.Limits.MultiGetMaxIterBytes = limit // of keys and values, tested when they are passed
	var names []string
	for i, size := range []int{100, 1 << 20, 1 << 20, 1<<20 - 300, 5 << 20, 10, limit, 0, limit - 100, 2 << 20, 1 << 20, 700 << 10, 1} {
		names = append(names, fmt.Sprintf("%02d", i))
		put(t, store, hash, names[i], strings.Repeat("v", size))
	}
	r := &replica{}
	// next reads what is behind the first records.
	reads := map[string]func(done int) (proto.Code, rrdb.Read){
		"range": func(done int) (proto.Code, rrdb.Read) {
			m := proto.MultiGetRequest{HashKey: []byte(hash), Start: []byte(names[done]), StartInclusive: true}
			return proto.CodeMultiGet, mustRead(t, store, env, proto.CodeMultiGet, m.AppendArgs(nil))
		},
		"backwards": func(done int) (proto.Code, rrdb.Read) {
			m := proto.MultiGetRequest{HashKey: []byte(hash), Stop: []byte(names[len(names)-1-done]), StopInclusive: true, Reverse: true}
			return proto.CodeMultiGet, mustRead(t, store, env, proto.CodeMultiGet, m.AppendArgs(nil))
		},
		"named": func(done int) (proto.Code, rrdb.Read) {
			m := proto.MultiGetRequest{HashKey: []byte(hash)}
			for _, name := range names[done:] {
				m.SortKeys.AddBlob([]byte(name))
			}
			return proto.CodeMultiGet, mustRead(t, store, env, proto.CodeMultiGet, m.AppendArgs(nil))
		},
		"batch": func(done int) (proto.Code, rrdb.Read) {
			var m proto.BatchGetRequest
			for _, name := range names[done:] {
				m.Keys.AddFullKey(proto.FullKey{HashKey: []byte(hash), SortKey: []byte(name)})
			}
			return proto.CodeBatchGet, mustRead(t, store, env, proto.CodeBatchGet, m.AppendArgs(nil))
		},
	}
	var scanner *rrdb.Scanner
	reads["scan"] = func(done int) (proto.Code, rrdb.Read) {
		if done > 0 {
			scanner.NextBatch(env)
			return proto.CodeScan, scanner
		}
		m := proto.GetScannerRequest{Start: []byte(rawKey(hash, "")), StartInclusive: true, Stop: []byte(rawKey("i", ""))}
		var err error
		if scanner, err = rrdb.NewScanner(store, env, m.AppendArgs(nil)); err != nil {
			t.Fatal(err)
		}
		return proto.CodeScan, scanner
	}
	for name, next := range reads {
		for done := 0; done < len(names); {
			code, read := next(done)
			if err := r.finish(read); err != nil {
				t.Fatal(name, err)
			}
			more := done
			if s, ok := read.(*rrdb.Scanner); ok && s.Unfinished() {
				s.SetHandle(7)
			}
			body := read.AppendReply(nil)
			a := answerOfReply(t, code, body)
			done += a.records
			const around = 100 // the rest of the result
			if len(body) > limit+around && a.records > 1 || a.records == 0 {
				t.Fatalf("%s: a reply of %d records and %d bytes behind %d", name, a.records, len(body), more)
			}
			wholly := done == len(names)
			if code == proto.CodeScan && (a.context == 7) == wholly || code != proto.CodeScan && (a.status == proto.StorageOK) != wholly {
				t.Errorf("%s: %+v after %d of %d records", name, a, done, len(names))
			}
			if code != proto.CodeScan || wholly {
				read.Close()
			}
		}
	}
}

// A read that waits for room holds neither results nor anything of the store, and finds all when it
// begins again.
func TestRestartHoldsNothing(t *testing.T) {
	env, store := testEnv(), mem.New(mem.Options{})
	keys := proto.MultiGetRequest{HashKey: []byte("h")}
	for i := range 100 {
		name := fmt.Sprintf("%03d", i)
		put(t, store, "h", name, strings.Repeat("v", 50<<10))
		keys.SortKeys.AddBlob([]byte(name))
	}
	for name, req := range map[string]proto.MultiGetRequest{"range": {HashKey: []byte("h")}, "named": keys} {
		read := mustRead(t, store, env, proto.CodeMultiGet, req.AppendArgs(nil))
		read.Allow(1 << 20)
		var state rrdb.State
		for state = rrdb.More; state == rrdb.More; {
			state, _ = read.Run(engine.TierAll, engine.SliceLimit{})
		}
		if size := read.Size(); state != rrdb.Crowded || size > 1<<20 || size < 900<<10 {
			t.Fatalf("%s: state %v with %d bytes", name, state, size)
		}
		read.Restart()
		if read.Size() != 0 {
			t.Errorf("%s: %d bytes are left", name, read.Size())
		}
		read.Allow(0)
		if err := (&replica{}).finish(read); err != nil {
			t.Fatal(err)
		}
		if a := answerOfReply(t, proto.CodeMultiGet, read.AppendReply(nil)); a.records != 100 || a.status != proto.StorageOK {
			t.Errorf("%s: %+v", name, a)
		}
		read.Close()
	}
}
