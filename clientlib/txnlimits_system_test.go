//go:build system

package clientlib_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/txnwire"
)

func TestTxnLimits(t *testing.T) {
	testenv.Integration(t) // with the race detector, a server that is slow with megabytes counts as silent
	c, table := txnTable(t, patientOptions)
	log := logAttempts(c, onFirst(clienttest.Serve, proto.ErrOK))
	many := table.Txn()
	for i := range txnwire.MaxOps {
		many.Then(opGet(fmt.Sprint(i)))
	}
	commit(t, many)
	_, err := many.Else(opSet("k", "v")).Commit(patient(t))
	wantError(t, err, "100001 conditions and operations", clientlib.ErrRefused, clientlib.ErrTxnTooLarge)

	const records = 64
	large := strings.Repeat("v", txnwire.MaxBytes/records-16)
	writes, reads := table.Txn(), table.Txn()
	for i := range records {
		writes.Then(opSet(fmt.Sprint(i), large))
		reads.Then(opGet(fmt.Sprint(i)))
	}
	commit(t, writes)
	if r := commit(t, reads); string(r.Results[records-1].Value) != large {
		t.Error("the last value differs")
	}
	_, err = writes.Then(opSet("more", large)).Commit(patient(t))
	wantError(t, err, "the limit is 33554432", clientlib.ErrRefused, clientlib.ErrTxnTooLarge)
	// The client may have repeated the one accepted write, with the same ID.
	ids := slices.CompactFunc(log.all(), func(x, y proto.WriteID) bool { return x.Seq == y.Seq })
	if len(ids) != 1 {
		t.Errorf("a transaction above the limits was sent: %+v", ids)
	}
	set(t, table, "more", large)
	_, err = reads.Then(opGet("more")).Commit(patient(t))
	wantError(t, err, "it reads more than", clientlib.ErrRefused, clientlib.ErrTxnTooLarge)

	c.SetMaxWrite(len(large))
	_, err = table.Txn().Then(opSet("small", "v")).Else(opSet("big", large)).Commit(patient(t))
	wantError(t, err, `the value of "big"/"" has 524272 bytes`, clientlib.ErrRefused, clientlib.ErrWriteTooLarge)
}

func TestFrameLimitIsNamedWhenALargeRequestLosesItsConnection(t *testing.T) {
	testenv.Integration(t)
	c, table := txnTable(t, patientOptions)
	c.DisableWriteIDs() // so the first attempt is the last
	logAttempts(c, onFirst(clienttest.Close, proto.ErrOK))
	value := strings.Repeat("v", 600<<10)
	_, err := table.Txn().Then(opSet("a", value), opSet("b", value)).Commit(patient(t))
	wantError(t, err, "limits.max_frame", clientlib.ErrUnknownOutcome)
}
