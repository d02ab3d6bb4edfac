package faults

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
)

// wrong is a call with bad input.
type wrong struct {
	call  func(ctx context.Context, c *clientlib.Client, t *clientlib.Table) error
	class error  // nil: it cannot fail
	says  string // required substring of the error, naming the cause
}

var (
	hash    = []byte("h")
	text    = []byte("text")
	number  = []byte("number")
	tooLong = make([]byte, 65535)
	huge    = make([]byte, 2<<20)
)

const tooLongSays = "hash key has 65535 bytes, the limit is 65534"

func last[T any](_ T, err error) error          { return err }
func last2[A, B any](_ A, _ B, err error) error { return err }

// wrongs has a call or more for every exported function of the client that returns an error or a
// future.
var wrongs = map[string][]wrong{
	"Dial": {
		{func(context.Context, *clientlib.Client, *clientlib.Table) error {
			return last(clientlib.Dial(clientlib.Options{}))
		},
			clientlib.ErrRefused, "no meta servers"},
		{func(context.Context, *clientlib.Client, *clientlib.Table) error {
			return last(clientlib.Dial(clientlib.Options{Metas: []string{"meta1"}}))
		}, clientlib.ErrRefused, `"meta1"`},
		{func(context.Context, *clientlib.Client, *clientlib.Table) error {
			return last(clientlib.Dial(clientlib.Options{Metas: []string{"127.0.0.1:1"}, Pipeline: 1 << 20}))
		}, clientlib.ErrRefused, "pipeline of 1048576 exceeds the limit of 65536"},
	},
	"Answered": {{func(context.Context, *clientlib.Client, *clientlib.Table) error {
		return clientlib.Answered(proto.CodeCMDropApp, nil, proto.ErrTimeout, "late")
	}, clientlib.ErrUnknownOutcome, "ERR_TIMEOUT: late"}},
	"RawKey": {{func(context.Context, *clientlib.Client, *clientlib.Table) error {
		return last(clientlib.RawKey(nil, tooLong, nil))
	}, clientlib.ErrRefused, "hash key"}},
	"SplitKey": {{func(context.Context, *clientlib.Client, *clientlib.Table) error {
		return last2(clientlib.SplitKey([]byte{9}))
	}, clientlib.ErrRefused, "hash key"}},

	"Client.AskMeta": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		var r proto.RenameAppResponse
		return c.AskMeta(ctx, clientlib.Question{Code: proto.CodeCMRenameApp, Request: &proto.RenameAppRequest{OldAppName: "none", NewAppName: "x"},
			Response: &r, Verdict: func() (proto.ErrCode, string) { return r.Err, r.HintMessage }})
	}, clientlib.ErrRefused, "none"}},
	"Client.AskNode": {
		{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
			return c.AskNode(ctx, "127.0.0.1", proto.CodeQueryReplicaInfo, proto.GPID{}, &proto.QueryReplicaInfoRequest{}, &proto.QueryReplicaInfoResponse{})
		}, clientlib.ErrRetriable, "missing port"},
		{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
			return c.AskNode(ctx, c.Metas()[0], proto.CodeQueryReplicaInfo, proto.GPID{}, &proto.QueryReplicaInfoRequest{}, &proto.QueryReplicaInfoResponse{})
		}, clientlib.ErrRefused, "ERR_HANDLER_NOT_FOUND"},
	},
	"Client.Close": {{func(context.Context, *clientlib.Client, *clientlib.Table) error { return nil }, nil, ""}}, // TestErrorClasses calls it
	"Client.Connect": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.Connect(ctx, "127.0.0.1"))
	}, clientlib.ErrRetriable, "missing port"}},
	"Client.CreateTable": {
		create(clientlib.TableSpec{Name: "t", Partitions: 4, Replicas: -1}, "-1 replicas: want at least 1"),
		create(clientlib.TableSpec{Name: "t", Partitions: 4, Replicas: 9}, "9 replicas: only 3 replica servers are alive"),
		create(clientlib.TableSpec{Name: "t", Partitions: -1, Replicas: 3}, "-1 partitions: want 1 to 65536"),
		create(clientlib.TableSpec{Name: "t", Partitions: 1 << 20, Replicas: 3}, "1048576 partitions: want 1 to 65536"),
		create(clientlib.TableSpec{Partitions: 4, Replicas: 3}, "the table has no name"),
		create(clientlib.TableSpec{Name: strings.Repeat("t", 2000), Partitions: 4, Replicas: 3}, "the name has 2000 bytes: want at most 1024"),
		create(clientlib.TableSpec{Name: table, Partitions: 4, Replicas: 3}, `table "faults" exists`),
		create(clientlib.TableSpec{Name: table, Partitions: 4, Replicas: 3, IfMissing: true}, "it has 6 partitions"),
		create(clientlib.TableSpec{Name: "t", Partitions: 4, Replicas: 3, Envs: map[string]string{"default_ttl": "long"}}, "default_ttl"),
	},
	"Client.DropTable": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return c.DropTable(ctx, "none")
	},
		clientlib.ErrRefused, `no table "none"`}},
	"Client.ListNodes": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.ListNodes(ctx, 99))
	}, nil, ""}},
	"Client.ListTables": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.ListTables(ctx, 99))
	}, nil, ""}},
	"Client.NewRequestID": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.NewRequestID(ctx))
	}, nil, ""}},
	"Client.CommandWithID": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.CommandWithID(ctx, "127.0.0.1:1", proto.RequestID{}, &proto.Command{Cmd: "balance"}))
	}, clientlib.ErrRetriable, "refused"}},
	"Client.MetaLeader": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.MetaLeader(ctx))
	}, nil, ""}},
	"Client.OpenTable": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.OpenTable(ctx, "none"))
	},
		clientlib.ErrRefused, "table none: refused: no such table"}},
	"Client.SetMetas": {{func(_ context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return c.SetMetas([]string{"meta1"})
	}, clientlib.ErrRefused, "missing port"}},
	"Client.QueryConfig": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.QueryConfig(ctx, "none"))
	},
		clientlib.ErrRefused, `no table "none"`}},
	"Client.UpdateAppEnvs": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return c.UpdateAppEnvs(ctx, table, map[string]string{"default_ttl": "long"})
	}, clientlib.ErrRefused, "default_ttl"}},
	"Client.WaitHealthy": {{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		return c.WaitHealthy(ctx, table, 9)
	}, clientlib.ErrRetriable, "2 secondaries"}},

	"Table.BatchGet": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.BatchGet(ctx, []clientlib.CompositeKey{{HashKey: tooLong}}))
	}, clientlib.ErrRefused, tooLongSays}},
	"Table.Changes": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.Changes(ctx, text))
	},
		clientlib.ErrRefused, "bad token"}},
	"Table.CheckAndMutate": {
		{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
			return last(t.CheckAndMutate(ctx, hash, text, clientlib.CheckTypeNoCheck, nil, nil, nil))
		}, clientlib.ErrRefused, "no mutations"},
		{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
			return last(t.CheckAndMutate(ctx, hash, text, clientlib.CheckTypeIntLess, []byte("5"), []clientlib.Mutation{{SortKey: text}}, nil))
		}, clientlib.ErrRefused, `the value is "text", not a 64-bit integer`},
	},
	"Table.CheckAndSet": {
		{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
			return last(t.CheckAndSet(ctx, hash, number, clientlib.CheckTypeIntLess, text, number, nil, nil))
		}, clientlib.ErrRefused, `the operand is "text", not a 64-bit integer`},
		{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
			return last(t.CheckAndSet(ctx, hash, number, 99, nil, number, nil, nil))
		}, clientlib.ErrRefused, "there is no check type 99"},
		{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
			return last(t.CheckAndSet(ctx, hash, number, clientlib.CheckTypeNoCheck, nil, number, huge, nil))
		}, clientlib.ErrRefused, `the value of "h"/"" has 2097152 bytes`},
	},
	"Table.Close": {{func(_ context.Context, _ *clientlib.Client, t *clientlib.Table) error { return t.Close() }, nil, ""}},
	"Table.ChangesOpt": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.ChangesOpt(ctx, nil, &clientlib.ChangesOptions{Consumer: 2, Consumers: 2}))
	}, clientlib.ErrRefused, "consumer 2 of 2"}},
	"Table.Expire": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.Expire(ctx, hash, text, -time.Second))
	}, clientlib.ErrRefused, "time to live -1s is negative"}},
	"Table.Del": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return t.Del(ctx, tooLong, nil)
	},
		clientlib.ErrRefused, tooLongSays}},
	"Table.DelRange": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.DelRange(ctx, nil, nil, nil))
	},
		clientlib.ErrRefused, "hash key is empty"}},
	"Table.DelRangeOpt": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.DelRangeOpt(ctx, hash, nil, nil, &clientlib.DelRangeOptions{SortKeyFilter: clientlib.Filter{Type: 99}}))
	}, clientlib.ErrRefused, "there is no filter type 99"}},
	"Table.Exec": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // servers do not answer a write that they cannot read
		defer cancel()
		return last(t.Exec(ctx, proto.CodePut, 1, text))
	}, clientlib.ErrUnknownOutcome, "deadline exceeded"}},
	"Table.ExecOn": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.ExecOn(ctx, 99, proto.CodeGet, 1, text))
	}, clientlib.ErrRefused, "another table has the name now"}},
	"Table.Exist": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.Exist(ctx, tooLong, nil))
	},
		clientlib.ErrRefused, tooLongSays}},
	"Table.Get": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.Get(ctx, tooLong, nil))
	},
		clientlib.ErrRefused, tooLongSays}},
	"Table.GetOrderedScanner": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		s, err := t.GetOrderedScanner(ctx, &clientlib.ScannerOptions{HashKeyFilter: clientlib.Filter{Type: 99}})
		return next(ctx, s, err)
	}, clientlib.ErrRefused, "there is no filter type 99"}},
	"Table.GetScanner": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.GetScanner(ctx, nil, nil, nil, nil))
	}, clientlib.ErrRefused, "hash key is empty"}},
	"Table.GetUnorderedScanners": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.GetUnorderedScanners(ctx, -1, nil))
	}, clientlib.ErrRefused, "at most -1 scanners: want at least 1"}},
	"Table.Incr": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.Incr(ctx, hash, text, 1))
	},
		clientlib.ErrRefused, `the value is "text", not a 64-bit integer`}},
	"Table.IncrTTL": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.IncrTTL(ctx, hash, number, math.MaxInt64, time.Hour))
	}, clientlib.ErrRefused, `the value is "7", and with 9223372036854775807 added would overflow`}},
	"Table.MultiDel": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return t.MultiDel(ctx, hash, nil)
	},
		clientlib.ErrRefused, "no sort keys"}},
	"Table.MultiGet": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last2(t.MultiGet(ctx, nil, nil))
	},
		clientlib.ErrRefused, "hash key is empty"}},
	"Table.MultiGetOpt": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last2(t.MultiGetOpt(ctx, hash, nil, &clientlib.MultiGetOptions{SortKeyFilter: clientlib.Filter{Type: -1}}))
	}, clientlib.ErrRefused, "there is no filter type -1"}},
	"Table.MultiGetRange": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last2(t.MultiGetRange(ctx, tooLong, nil, nil))
	}, clientlib.ErrRefused, tooLongSays}},
	"Table.MultiGetRangeOpt": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last2(t.MultiGetRangeOpt(ctx, tooLong, nil, nil, nil))
	}, clientlib.ErrRefused, tooLongSays}},
	"Table.MultiGetSortKeys": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last2(t.MultiGetSortKeys(ctx, nil, nil))
	}, clientlib.ErrRefused, "hash key is empty"}},
	"Table.MultiSet": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return t.MultiSet(ctx, hash, [][]byte{text, number}, [][]byte{text})
	}, clientlib.ErrRefused, "2 sort keys and 1 values"}},
	"Table.MultiSetOpt": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return t.MultiSetOpt(ctx, hash, [][]byte{text}, [][]byte{huge}, time.Hour)
	}, clientlib.ErrRefused, `the value of "h"/"text" has 2097152 bytes`}},
	"Table.MultiSetUntil": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return t.MultiSetUntil(ctx, hash, [][]byte{text}, nil, time.Now())
	}, clientlib.ErrRefused, "1 sort keys and 0 values"}},
	"Table.ResumeScanner": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.ResumeScanner(ctx, text, nil))
	}, clientlib.ErrRefused, "bad scanner token"}},
	"Table.Set": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return t.Set(ctx, hash, text, huge)
	},
		clientlib.ErrRefused, `the value of "h"/"text" has 2097152 bytes`}},
	"Table.SetTTL": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return t.SetTTL(ctx, tooLong, nil, nil, time.Hour)
	}, clientlib.ErrRefused, tooLongSays}},
	"Table.SetUntil": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return t.SetUntil(ctx, tooLong, nil, nil, time.Now())
	}, clientlib.ErrRefused, tooLongSays}},
	"Table.SortKeyCount": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.SortKeyCount(ctx, nil))
	},
		clientlib.ErrRefused, "hash key is empty"}},
	"Table.TTL": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.TTL(ctx, tooLong, nil))
	},
		clientlib.ErrRefused, tooLongSays}},

	"Txn.Commit": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.Txn().Then(clientlib.OpDel(hash, text), clientlib.OpGet(tooLong, nil)).Commit(ctx))
	}, clientlib.ErrRefused, tooLongSays}},
	"Table.Update": {update(func(tx *clientlib.Tx) error {
		tx.Del(tooLong, nil)
		return nil
	})},
	"Tx.Get": {update(func(tx *clientlib.Tx) error { return last(tx.Get(tooLong, nil)) })},
	"Tx.BatchGet": {update(func(tx *clientlib.Tx) error {
		return last(tx.BatchGet([]clientlib.CompositeKey{{HashKey: tooLong}}))
	})},

	"Future.Wait": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return last(t.Async().Incr(hash, text, 1).Wait(ctx))
	}, clientlib.ErrRefused, `the value is "text", not a 64-bit integer`}},
	"Async.Get": {async(func(a clientlib.Async) error { return last(a.Get(tooLong, nil).Wait(context.Background())) }, tooLongSays)},
	"Async.Set": {async(func(a clientlib.Async) error { return last(a.Set(hash, text, huge).Wait(context.Background())) }, "2097152 bytes")},
	"Async.SetTTL": {async(func(a clientlib.Async) error {
		return last(a.SetTTL(tooLong, nil, nil, time.Hour).Wait(context.Background()))
	}, tooLongSays)},
	"Async.Del":  {async(func(a clientlib.Async) error { return last(a.Del(tooLong, nil).Wait(context.Background())) }, tooLongSays)},
	"Async.TTL":  {async(func(a clientlib.Async) error { return last(a.TTL(tooLong, nil).Wait(context.Background())) }, tooLongSays)},
	"Async.Incr": {async(func(a clientlib.Async) error { return last(a.Incr(hash, text, 1).Wait(context.Background())) }, `"text"`)},
	"Async.IncrTTL": {async(func(a clientlib.Async) error {
		return last(a.IncrTTL(hash, text, 1, time.Hour).Wait(context.Background()))
	}, `"text"`)},
	"Async.SortKeyCount": {async(func(a clientlib.Async) error { return last(a.SortKeyCount(nil).Wait(context.Background())) }, "hash key is empty")},
	"Async.MultiGet": {async(func(a clientlib.Async) error {
		return last(a.MultiGet(hash, nil, &clientlib.MultiGetOptions{SortKeyFilter: clientlib.Filter{Type: 99}}).Wait(context.Background()))
	}, "there is no filter type 99")},
	"Async.MultiGetRange": {async(func(a clientlib.Async) error {
		return last(a.MultiGetRange(nil, nil, nil, nil).Wait(context.Background()))
	}, "hash key is empty")},
	"Async.MultiSet": {async(func(a clientlib.Async) error { return last(a.MultiSet(hash, nil, nil, 0).Wait(context.Background())) },
		"0 sort keys and 0 values")},
	"Async.MultiDel": {async(func(a clientlib.Async) error { return last(a.MultiDel(hash, nil).Wait(context.Background())) }, "no sort keys")},
	"Async.CheckAndSet": {async(func(a clientlib.Async) error {
		return last(a.CheckAndSet(hash, text, clientlib.CheckTypeIntEqual, []byte("1"), text, nil, nil).Wait(context.Background()))
	}, `the value is "text"`)},
	"Async.CheckAndMutate": {async(func(a clientlib.Async) error {
		return last(a.CheckAndMutate(hash, text, clientlib.CheckTypeNoCheck, nil, nil, nil).Wait(context.Background()))
	}, "no mutations")},

	"Batch.Commit": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		b := t.NewBatch()
		b.Incr(hash, text, 1)
		return b.Commit(ctx)
	}, clientlib.ErrRefused, `the value is "text", not a 64-bit integer`}},
	"BulkWriter.Set": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		w := t.NewBulkWriter(nil)
		defer func() { _ = w.Close(ctx) }()
		return w.Set(ctx, tooLong, nil, nil, 0)
	}, clientlib.ErrRefused, tooLongSays}},
	"BulkWriter.SetUntil": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		w := t.NewBulkWriter(nil)
		defer func() { _ = w.Close(ctx) }()
		return w.SetUntil(ctx, tooLong, nil, nil, time.Time{})
	}, clientlib.ErrRefused, tooLongSays}},
	"BulkWriter.Flush": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		w := t.NewBulkWriter(nil)
		defer func() { _ = w.Close(ctx) }()
		return errors.Join(w.Set(ctx, hash, text, huge, 0), w.Flush(ctx))
	}, clientlib.ErrRefused, "ERR_INVALID_DATA"}},
	"BulkWriter.Close": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		w := t.NewBulkWriter(nil)
		_ = w.Set(ctx, hash, text, huge, 0) // Close returns the error
		return w.Close(ctx)
	}, clientlib.ErrRefused, "ERR_INVALID_DATA"}},

	"Changes.Next": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		feed, err := t.Changes(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = feed.Close() }()
		ctx, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		return last(feed.Next(ctx))
	}, clientlib.ErrRetriable, "deadline exceeded"}},
	"Changes.Mark": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return afterMark(ctx, t, func(*clientlib.Changes) error { return nil })
	}, nil, ""}},
	"Changes.NextBeforeMark": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		return afterMark(ctx, t, func(feed *clientlib.Changes) error { return last(feed.NextBeforeMark(ctx)) })
	}, nil, ""}},
	"Changes.Close": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		feed, err := t.Changes(ctx, nil)
		if err != nil {
			return err
		}
		return feed.Close()
	}, nil, ""}},
	"Scanner.NextRecord": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		s, err := t.GetScanner(ctx, hash, nil, nil, nil)
		if err != nil {
			return err
		}
		_ = s.Close() // always nil
		return last(s.NextRecord(ctx))
	}, clientlib.ErrRefused, "scanner is closed"}},
	"Scanner.Next": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		s, err := t.GetScanner(ctx, hash, nil, nil, &clientlib.ScannerOptions{SortKeyFilter: clientlib.Filter{Type: 99}})
		if err != nil {
			return err
		}
		defer func() { _ = s.Close() }()
		_, _, _, _, err = s.Next(ctx)
		return err
	}, clientlib.ErrRefused, "there is no filter type 99"}},
	"Scanner.Close": {{func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error {
		s, err := t.GetScanner(ctx, hash, nil, nil, nil)
		if err != nil {
			return err
		}
		return s.Close()
	}, nil, ""}},
}

// afterMark calls then with a new feed that has a mark.
func afterMark(ctx context.Context, t *clientlib.Table, then func(*clientlib.Changes) error) error {
	feed, err := t.Changes(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = feed.Close() }()
	if _, err := feed.Mark(ctx); err != nil {
		return err
	}
	return then(feed)
}

func create(spec clientlib.TableSpec, says string) wrong {
	return wrong{func(ctx context.Context, c *clientlib.Client, _ *clientlib.Table) error {
		return last(c.CreateTable(ctx, spec))
	},
		clientlib.ErrRefused, says}
}

func async(call func(clientlib.Async) error, says string) wrong {
	return wrong{func(_ context.Context, _ *clientlib.Client, t *clientlib.Table) error { return call(t.Async()) }, clientlib.ErrRefused, says}
}

// update runs a function that uses the key tooLong.
func update(f func(*clientlib.Tx) error) wrong {
	call := func(ctx context.Context, _ *clientlib.Client, t *clientlib.Table) error { return t.Update(ctx, f) }
	return wrong{call, clientlib.ErrRefused, tooLongSays}
}

func next(ctx context.Context, s clientlib.Scanner, err error) error {
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	return last(s.NextRecord(ctx))
}

// classes counts the error classes that err belongs to.
func classes(err error) (n int) {
	for _, class := range []error{clientlib.ErrRefused, clientlib.ErrRetriable, clientlib.ErrUnknownOutcome} {
		if errors.Is(err, class) {
			n++
		}
	}
	return n
}

// Every error of every exported function has exactly one class and names its cause: with bad input,
// with a canceled context, and after Close.
func TestErrorClasses(t *testing.T) { simulate(t, time.Millisecond, testErrorClasses) }

func testErrorClasses(t *testing.T) {
	for _, f := range exported(t) {
		if len(wrongs[f]) == 0 {
			t.Errorf("no call of %s with bad input", f)
		}
	}
	w := open(t, onebox.Options{})
	ctx, cancel := context.WithTimeout(context.Background(), testcluster.Timeout)
	defer cancel()
	tb, err := w.client.OpenTable(ctx, table)
	w.Must(err)
	w.Must(tb.Set(ctx, hash, text, text))
	w.Must(tb.Set(ctx, hash, number, []byte("7")))
	names := slices.Sorted(maps.Keys(wrongs))
	for _, name := range names {
		for _, c := range wrongs[name] {
			err := c.call(ctx, w.client, tb)
			switch {
			case c.class == nil && err == nil:
			case c.class == nil || !errors.Is(err, c.class) || classes(err) != 1:
				t.Errorf("%s: %v is of %d classes, want %v", name, err, classes(err), c.class)
			case !strings.Contains(err.Error(), c.says):
				t.Errorf("%s: %v does not say %q", name, err, c.says)
			}
		}
	}
	if v, err := tb.Get(ctx, hash, text); err != nil || string(v) != "text" {
		t.Errorf("after all of it the record is %q, %v", v, err)
	}
	over, end := context.WithCancel(ctx)
	end()
	for _, closed := range []bool{false, true} {
		if closed {
			w.Must(w.client.Close())
			over = ctx
		}
		for _, name := range names {
			for _, c := range wrongs[name] {
				if err := c.call(over, w.client, tb); err != nil && classes(err) != 1 {
					t.Errorf("%s, closed %v: %v is of %d classes", name, closed, err, classes(err))
				}
			}
		}
	}
}

// exported lists the functions and methods of the client that return an error or a future.
func exported(t *testing.T) (names []string) {
	t.Helper()
	paths, err := filepath.Glob("../../*.go")
	if err != nil || len(paths) == 0 {
		t.Fatal("no files of the client: ", err)
	}
	add := func(of, name string, f *ast.FuncType) {
		if f.Results == nil || !ast.IsExported(name) || of != "" && !ast.IsExported(of) || name == "Unwrap" {
			return
		}
		for _, r := range f.Results.List {
			if kind := types.ExprString(r.Type); kind == "error" || strings.HasPrefix(kind, "*Future[") {
				names = append(names, strings.TrimPrefix(of+"."+name, "."))
			}
		}
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				of := ""
				if n.Recv != nil {
					of, _, _ = strings.Cut(strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*"), "[")
				}
				add(of, n.Name.Name, n.Type)
				return false
			case *ast.TypeSpec:
				if i, ok := n.Type.(*ast.InterfaceType); ok && n.Name.Name == "Scanner" { // the others are for applications to implement
					for _, m := range i.Methods.List {
						add(n.Name.Name, m.Names[0].Name, m.Type.(*ast.FuncType))
					}
				}
			}
			return true
		})
	}
	return names
}
