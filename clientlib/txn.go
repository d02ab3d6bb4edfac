package clientlib

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
)

var (
	// ErrNoTransactions is returned for a transaction on Apache Pegasus, on an earlier release, and
	// before an upgrade is finalized.
	ErrNoTransactions = errors.New("the cluster does not support transactions")
	// ErrTxnTooLarge is returned for a transaction with more than 100,000 conditions and
	// operations, or with more than 32 MiB to send or to read. A low limits.max_frame or
	// limits.max_outbound on the servers lowers that size.
	ErrTxnTooLarge = errors.New("transaction is too large")

	errOldCluster = fmt.Errorf("%w: they need cluster version %d, which Apache Pegasus lacks; "+
		"upgrade all servers and run finalize_upgrade", ErrNoTransactions, clusterversion.Transactions)
)

// TxnCondition is a condition of a Txn. Compare returns one.
type TxnCondition struct {
	hashKey, sortKey, operand []byte
	check                     CheckType
}

// Compare returns a condition on a record. As in CheckAndSet, the server compares the stored bytes,
// so the operand bypasses the Compressor.
func Compare(hashKey, sortKey []byte, check CheckType, operand []byte) TxnCondition {
	return TxnCondition{hashKey: hashKey, sortKey: sortKey, check: check, operand: operand}
}

// TxnOp is an operation of a Txn. It sees the effects of earlier operations of its branch.
type TxnOp struct {
	kind                    txnwire.Kind
	hashKey, sortKey, value []byte
	ttl                     time.Duration
	increment               int64
}

// OpGet is Table.Get in a Txn.
func OpGet(hashKey, sortKey []byte) TxnOp {
	return TxnOp{kind: txnwire.Get, hashKey: hashKey, sortKey: sortKey}
}

// OpSet is Table.Set in a Txn.
func OpSet(hashKey, sortKey, value []byte) TxnOp { return OpSetTTL(hashKey, sortKey, value, 0) }

// OpSetTTL is Table.SetTTL in a Txn.
func OpSetTTL(hashKey, sortKey, value []byte, ttl time.Duration) TxnOp {
	return TxnOp{kind: txnwire.Put, hashKey: hashKey, sortKey: sortKey, value: value, ttl: ttl}
}

// OpDel is Table.Del in a Txn.
func OpDel(hashKey, sortKey []byte) TxnOp {
	return TxnOp{kind: txnwire.Delete, hashKey: hashKey, sortKey: sortKey}
}

// OpIncr is Table.Incr in a Txn.
func OpIncr(hashKey, sortKey []byte, increment int64) TxnOp {
	return TxnOp{kind: txnwire.Incr, hashKey: hashKey, sortKey: sortKey, increment: increment}
}

// TxnResult is the result of a Txn.
type TxnResult struct {
	// Succeeded is true if all conditions held, so that Then has run, and false if Else has run.
	Succeeded bool
	// Results has an element for each operation of the branch that has run, in the same order.
	Results []OpResult
}

// OpResult is the result of a TxnOp. It is zero for OpSet, OpSetTTL and OpDel.
type OpResult struct {
	Value []byte // of OpGet: nil if there is no record; an empty value is not nil
	Int   int64  // of OpIncr: the sum
}

// Txn is a transaction on any records of one table. It is atomic, and strictly serializable with
// all other reads and writes of those records. If, Then and Else may be called repeatedly; they
// copy their arguments, and leave errors to Commit. A Txn is for one goroutine at a time.
type Txn struct {
	table   *Table
	request txnwire.Request
	count   int
	writes  bool
	raw     []byte // scratch for a key
	err     error  // of the first bad argument
}

// Txn returns an empty transaction.
func (t *Table) Txn() *Txn { return &Txn{table: t} }

// If adds conditions.
func (x *Txn) If(conditions ...TxnCondition) *Txn {
	for _, c := range conditions {
		if c.check < CheckTypeNoCheck || c.check > CheckTypeIntGreater {
			x.fail(argument("there is no check type %d", c.check))
		}
		op := txnwire.Op{Kind: txnwire.Check, Check: proto.CheckType(c.check), Value: c.operand}
		x.add(&x.request.If, c.hashKey, c.sortKey, op)
	}
	return x
}

// Then adds operations that run if all conditions hold.
func (x *Txn) Then(ops ...TxnOp) *Txn { return x.addOps(&x.request.Then, ops) }

// Else adds operations that run if a condition does not hold.
func (x *Txn) Else(ops ...TxnOp) *Txn { return x.addOps(&x.request.Else, ops) }

func (x *Txn) addOps(branch *txnwire.Ops, ops []TxnOp) *Txn {
	for _, o := range ops {
		op := txnwire.Op{Kind: o.kind, Increment: o.increment}
		switch o.kind {
		case 0:
			x.fail(argument("an operation is the zero TxnOp"))
		case txnwire.Put:
			expire, err := expiryAfter(o.ttl)
			x.fail(err)
			op.Expire, op.Value = uint32(expire), compressed(x.table.client.opt.Compressor, o.value)
		}
		x.writes = x.writes || o.kind.Writes()
		x.add(branch, o.hashKey, o.sortKey, op)
	}
	return x
}

func (x *Txn) add(list *txnwire.Ops, hashKey, sortKey []byte, op txnwire.Op) {
	var err error
	if x.raw, err = RawKey(x.raw[:0], hashKey, sortKey); err != nil {
		x.fail(wrongKey{len(hashKey)})
	}
	op.Key = x.raw
	*list = list.Append(&op)
	x.count++
}

// fail keeps the first error that is not nil.
func (x *Txn) fail(err error) {
	if x.err == nil {
		x.err = err
	}
}

// Commit executes the transaction, at most once like every write. A condition that does not hold is
// no error. After ErrRefused or ErrRetriable nothing was written. An empty transaction succeeds
// without a request.
func (x *Txn) Commit(ctx context.Context) (*TxnResult, error) {
	return x.commit(ctx, x.table.client.opt.Compressor)
}

// commit decompresses the results with c.
func (x *Txn) commit(ctx context.Context, c Compressor) (*TxnResult, error) {
	if x.count == 0 {
		return &TxnResult{Succeeded: true}, nil
	}
	p := newPending(proto.CodeTransactionRead)
	defer p.release()
	if x.writes {
		p.Code = proto.CodeTransaction
	}
	if err := x.table.run(ctx, p, p.encodeTxn(x)); err != nil {
		return nil, err
	}
	return p.decodeTxn(&x.request, c)
}

func (p *pending) encodeTxn(x *Txn) error {
	switch size := x.request.Size(); {
	case x.err != nil:
		return x.err
	case x.count > txnwire.MaxOps:
		return fmt.Errorf("%w: it has %d conditions and operations, the limit is %d",
			ErrTxnTooLarge, x.count, txnwire.MaxOps)
	case size > txnwire.MaxBytes:
		return fmt.Errorf("%w: it has %d bytes, the limit is %d", ErrTxnTooLarge, size, txnwire.MaxBytes)
	}
	p.Hash = proto.RawKeyHash(x.request.HomeKey())
	p.Args = x.request.AppendArgs(p.Args[:0])
	return nil
}

func (p *pending) decodeTxn(request *txnwire.Request, c Compressor) (*TxnResult, error) {
	var response proto.ReadResponse
	if err := response.DecodeResult(p.Result); err != nil {
		return nil, p.unreadable(err)
	}
	if response.Error != proto.StorageOK {
		return nil, statusError(&p.Call, response.Error)
	}
	var reply txnwire.Reply
	if err := reply.Decode(response.Value); err != nil {
		return nil, p.unreadable(err)
	}
	if reply.Failed() {
		return nil, p.failure(txnFailure(&reply))
	}
	result, branch := &TxnResult{Succeeded: reply.Outcome == txnwire.Then}, request.Else
	if result.Succeeded {
		branch = request.Then
	}
	for op := (txnwire.Op{}); branch.Next(&op); {
		var r OpResult
		var record txnwire.Record
		var err error
		switch {
		case !op.Kind.Reads():
		case !reply.Results.Next(&record):
			err = txnwire.ErrMalformed
		case op.Kind == txnwire.Incr:
			r.Int, err = strconv.ParseInt(string(record.Value), 10, 64)
		case record.Exists:
			r.Value, err = original(c, record.Value)
		}
		if err != nil {
			return nil, p.unreadable(err)
		}
		result.Results = append(result.Results, r)
	}
	return result, nil
}

// txnFailure describes a transaction that has written nothing. The storage statuses are those that
// a single write returns for the same failure.
func txnFailure(reply *txnwire.Reply) (class, cause error) {
	key := "a record"
	if hashKey, sortKey, err := SplitKey(reply.Key); err == nil {
		key = shortKey(hashKey, sortKey)
	}
	answer := &ServerError{Status: proto.StorageInvalidArgument}
	switch reply.Outcome {
	case txnwire.NotInteger:
		answer.Hint = "the value of " + key + " or its operand is not a 64-bit integer"
	case txnwire.Overflow:
		answer.Hint = "the increment of " + key + " would overflow a 64-bit integer"
	case txnwire.RedisConflict:
		answer.Status = proto.StorageNotSupported
		answer.Hint = "the write of " + key + " conflicts with a Redis key of another type; " +
			"delete that key first"
	case txnwire.ReadsTooLarge:
		return ErrRefused, fmt.Errorf("%w: it reads more than %d bytes", ErrTxnTooLarge, txnwire.MaxBytes)
	case txnwire.MessageTooLarge:
		return ErrRefused, fmt.Errorf("%w: it exceeds the servers' limits.max_frame, or half of limits.max_outbound", ErrTxnTooLarge)
	case txnwire.ClockSkew:
		return ErrRetriable, errors.New("the clocks of its servers differ too much for an archived table")
	default:
		answer.Hint = fmt.Sprintf("failure %d of %s, which this client does not know", reply.Outcome, key)
	}
	return ErrRefused, answer
}

// largestPut returns the put of a transaction that comes closest to limits.max_write.
func largestPut(args []byte) (put txnwire.Op) {
	var r txnwire.Request
	_ = r.DecodeArgs(args) // the client has encoded it
	for _, list := range r.Lists() {
		for op := (txnwire.Op{}); list.Next(&op); {
			if op.Kind == txnwire.Put && len(op.Key)+len(op.Value) > len(put.Key)+len(put.Value) {
				put = op
			}
		}
	}
	return put
}
