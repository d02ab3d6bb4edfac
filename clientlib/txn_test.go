package clientlib_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

func opGet(key string) clientlib.TxnOp        { return clientlib.OpGet(b(key), nil) }
func opSet(key, value string) clientlib.TxnOp { return clientlib.OpSet(b(key), nil, b(value)) }

func txnTable(t *testing.T, o clientlib.Options) (*clienttest.Cluster, *clientlib.Table) {
	t.Helper()
	c := clienttest.New(t, 1, 2, 4)
	_, table := dial(t, c, o)
	return c, table
}

func commit(t *testing.T, x *clientlib.Txn) *clientlib.TxnResult {
	t.Helper()
	r, err := x.Commit(patient(t))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func wantError(t *testing.T, err error, says string, is ...error) {
	t.Helper()
	for _, target := range is {
		if !errors.Is(err, target) {
			t.Errorf("%v is not %q", err, target)
		}
	}
	if !strings.Contains(fmt.Sprint(err), says) {
		t.Errorf("%v does not say %q", err, says)
	}
}

func TestTxnRunsOneBranch(t *testing.T) {
	c, table := txnTable(t, clientlib.Options{})
	set(t, table, "a", "10")
	set(t, table, "d", "doomed")
	x := table.Txn().
		If(clientlib.Compare(b("a"), nil, clientlib.CheckTypeIntGreaterOrEqual, b("7"))).
		If(clientlib.Compare(b("none"), nil, clientlib.CheckTypeValueNotExist, nil)).
		Then(clientlib.OpIncr(b("a"), nil, -7), clientlib.OpSetTTL(b("c"), nil, nil, time.Hour)).
		Then(opGet("c"), opGet("d"), clientlib.OpDel(b("d"), nil), opGet("d")).
		Else(opGet("a"), opSet("e", "else"))
	for _, want := range []clientlib.TxnResult{
		{Succeeded: true, Results: []clientlib.OpResult{{Int: 3}, {}, {Value: []byte{}}, {Value: b("doomed")}, {}, {}}},
		{Results: []clientlib.OpResult{{Value: b("3")}, {}}},
	} {
		if got := commit(t, x); !reflect.DeepEqual(*got, want) {
			t.Errorf("got %+v, want %+v", *got, want)
		}
	}
	if got := value(t, table, "a") + value(t, table, "d") + value(t, table, "e"); got != "3else" {
		t.Errorf("the records are %q", got)
	}
	c.Advance(2 * time.Hour)
	if r := commit(t, table.Txn().Then(opGet("c"))); r.Results[0].Value != nil {
		t.Error("the record has not expired")
	}
	if !commit(t, table.Txn()).Succeeded {
		t.Error("an empty transaction fails")
	}
	if n := c.Requests(); n[proto.CodeTransaction] != 2 || n[proto.CodeTransactionRead] != 1 {
		t.Errorf("requests: %v", n)
	}
}

func TestTxnFailureWritesNothing(t *testing.T) {
	_, table := txnTable(t, clientlib.Options{})
	set(t, table, "text", "x")
	set(t, table, "one", "1")
	first := func() *clientlib.Txn { return table.Txn().Then(opSet("first", "v")) }
	for says, x := range map[string]*clientlib.Txn{
		`"text"/"" or its operand is not`: first().Then(clientlib.OpIncr(b("text"), nil, 1)),
		`"one"/"" or its operand is not`:  first().If(clientlib.Compare(b("one"), nil, clientlib.CheckTypeIntLess, b("x"))),
		`"one"/"" would overflow`:         first().Then(clientlib.OpIncr(b("one"), nil, math.MaxInt64)),
		"there is no check type 256":      first().If(clientlib.Compare(b("one"), nil, 256, nil)),
		"is negative":                     first().Else(clientlib.OpSetTTL(b("k"), nil, nil, -1)),
		"hash key has 65535 bytes":        first().Then(clientlib.OpDel(make([]byte, 65535), nil)),
		"zero TxnOp":                      first().Then(clientlib.TxnOp{}),
	} {
		_, err := x.Commit(patient(t))
		wantError(t, err, says, clientlib.ErrRefused)
		wantError(t, err, "TRANSACTION on table temp")
	}
	if v := value(t, table, "first"); v != "" {
		t.Errorf("%q was written", v)
	}
}

func TestTxnIsExecutedOnce(t *testing.T) {
	c, table := txnTable(t, patientOptions)
	x := table.Txn().Then(clientlib.OpIncr(b("a"), nil, 1), clientlib.OpIncr(b("b"), nil, 1))
	log := logAttempts(c, onFirst(clienttest.LoseReply, proto.ErrOK))
	if r := commit(t, x); r.Results[1].Int != 1 || value(t, table, "b") != "1" || len(log.all()) != 2 {
		t.Errorf("%+v after the attempts %+v", r, log.all())
	}
	logAttempts(c, onFirst(clienttest.LoseReply, proto.ErrHandlerNotFound))
	_, err := x.Commit(patient(t))
	wantError(t, err, "", clientlib.ErrUnknownOutcome)
	if errors.Is(err, clientlib.ErrRefused) {
		t.Errorf("a refusal after a lost reply: %v", err)
	}
}

// With a write in doubt, later writes of its key name it as their predecessor.
func TestTxnJoinsNoChain(t *testing.T) {
	c, table := txnTable(t, patientOptions)
	ctx, cancel := context.WithCancel(patient(t))
	defer cancel()
	log := logAttempts(c, func(n int, id proto.WriteID) (clienttest.Action, proto.ErrCode) {
		switch {
		case n == 0:
			return clienttest.LoseReply, proto.ErrOK
		case id.Seq <= 2:
			return clienttest.WithholdReply, proto.ErrOK
		}
		return clienttest.Serve, proto.ErrOK
	})
	table.Async().Set(b("k"), nil, b("1"))
	log.await(t, 2)
	ended := make(chan error)
	go func() {
		_, err := table.Txn().Then(opSet("k", "2")).Commit(ctx)
		ended <- err
	}()
	log.await(t, 3)
	set(t, table, "k", "3")
	if ids := log.all(); ids[2].Seq != 2 || ids[2].After != 0 || ids[3].After != 1 {
		t.Errorf("attempts: %+v", ids)
	}
	cancel()
	wantError(t, <-ended, "", clientlib.ErrUnknownOutcome)
}

func TestTxnWithoutServerSupport(t *testing.T) {
	c := clienttest.New(t, 1, 2, 4)
	c.DisableWriteIDs()
	_, table := dial(t, c, patientOptions)
	for _, op := range []clientlib.TxnOp{opGet("k"), opSet("k", "v")} {
		_, err := table.Txn().Then(op).Commit(patient(t))
		wantError(t, err, "finalize_upgrade", clientlib.ErrRefused, clientlib.ErrNoTransactions)
	}
	if n := c.Requests(); n[proto.CodeTransaction] != 1 || n[proto.CodeTransactionRead] != 1 {
		t.Errorf("requests: %v", n)
	}
}

func TestTxnRights(t *testing.T) {
	c, door := guarded(t)
	book := users(t, map[string]string{"ann": "x", "eve": "x"})
	book.Revision++
	book.Grants[0] = access.Grant{To: "ann", On: "temp", Rights: proto.RightWrite}
	door.Install(book)
	_, writer := dial(t, c, clientlib.Options{User: "ann", Password: "x"})
	_, reader := dial(t, c, clientlib.Options{User: "eve", Password: "x"})
	setIf := func(check clientlib.CheckType) *clientlib.Txn {
		return writer.Txn().If(clientlib.Compare(b("k"), nil, check, nil)).Then(opSet("k", "v"))
	}
	commit(t, setIf(clientlib.CheckTypeValueNotExist))
	commit(t, reader.Txn().Then(opGet("k")))
	for _, x := range []*clientlib.Txn{
		setIf(clientlib.CheckTypeBytesEqual), writer.Txn().Then(opGet("k")), reader.Txn().Else(opSet("k", "v")),
	} {
		_, err := x.Commit(patient(t))
		wantError(t, err, "has no right", clientlib.ErrRefused, proto.ErrACLDeny)
	}
}

func TestTxnAppearsInChangeFeed(t *testing.T) {
	_, table := txnTable(t, clientlib.Options{})
	feed, err := table.Changes(patient(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	commit(t, table.Txn().Then(opSet("a", "1"), opSet("b", "1"), opSet("c", "1"), opSet("d", "1")))
	var keys []string
	for len(keys) < 4 {
		change, err := feed.Next(patient(t))
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, string(change.HashKey))
	}
	slices.Sort(keys)
	if strings.Join(keys, "") != "abcd" {
		t.Errorf("changes of %q", keys)
	}
}

// salted never compresses a value to the same bytes twice.
type salted struct{ salt byte }

func (s *salted) Compress(dst, value []byte) []byte {
	s.salt++
	return append(append(dst, s.salt), value...)
}

func (*salted) Decompress(dst, value []byte) ([]byte, error) { return append(dst, value[1:]...), nil }

func TestTxnCompression(t *testing.T) {
	c, table := txnTable(t, clientlib.Options{Compressor: &salted{}})
	_, plain := dial(t, c, clientlib.Options{})
	r := commit(t, table.Txn().Then(opSet("k", "v"), opGet("k"), clientlib.OpIncr(b("n"), nil, 42)))
	if string(r.Results[1].Value) != "v" || r.Results[2].Int != 42 || value(t, plain, "k") != "\x01v" {
		t.Errorf("%+v, stored as %q", r, value(t, plain, "k"))
	}
	update(t, table, func(tx *clientlib.Tx) error {
		tx.Set(b("k"), nil, b(txGet(tx, "k")+"w"))
		return nil
	})
	if v := value(t, plain, "k"); v != "\x02vw" {
		t.Errorf("stored as %q", v)
	}
}
