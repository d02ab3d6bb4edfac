package redisrecords

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// CheckAndSet is CheckAndMutate with one write. The options must not be nil.
func (t Table) CheckAndSet(ctx context.Context, key, checkSortKey []byte, check clientlib.CheckType, operand, setSortKey, value []byte,
	o *clientlib.CheckAndSetOptions) (*clientlib.CheckAndSetResult, error) {
	set := clientlib.Mutation{SortKey: setSortKey, Value: value, TTL: time.Duration(o.SetValueTTLSeconds) * time.Second}
	r, err := t.CheckAndMutate(ctx, key, checkSortKey, check, operand, []clientlib.Mutation{set},
		&clientlib.CheckAndMutateOptions{ReturnCheckValue: o.ReturnCheckValue})
	if err != nil {
		return nil, err
	}
	return &clientlib.CheckAndSetResult{
		SetSucceed: r.MutateSucceed, CheckValue: r.CheckValue, CheckValueExist: r.CheckValueExist, CheckValueReturned: r.CheckValueReturned,
	}, nil
}

// maxAttempts bounds the transactions of a conditional write that other writers abort.
const maxAttempts = 1000

// CheckAndMutate runs the mutations as a transaction under WATCH. The options must not be nil.
func (t Table) CheckAndMutate(ctx context.Context, key, checkSortKey []byte, check clientlib.CheckType, operand []byte,
	mutations []clientlib.Mutation, o *clientlib.CheckAndMutateOptions) (*clientlib.CheckAndMutateResult, error) {
	if len(mutations) == 0 {
		return nil, errors.New("no mutation given")
	}
	sortKeys := [][]byte{checkSortKey}
	var commands []wholekey.Command
	for _, m := range mutations {
		sortKeys = append(sortKeys, m.SortKey)
		if m.Del {
			commands = append(commands, delCommand(key, m.SortKey))
		} else {
			commands = append(commands, t.setCommands(key, [][]byte{m.SortKey}, [][]byte{m.Value}, m.TTL)...)
		}
	}
	// The read then fails for a key of another type, before any mutation could.
	if _, err := commonType(sortKeys); err != nil {
		return nil, err
	}
	r := &clientlib.CheckAndMutateResult{}
	_, err := t.writeIf(ctx, key, commands, func() (bool, error) {
		value, err := t.Get(ctx, key, checkSortKey)
		if err != nil {
			return false, err
		}
		if o.ReturnCheckValue {
			r.CheckValueReturned, r.CheckValueExist, r.CheckValue = true, value != nil, value
		}
		r.MutateSucceed, err = holds(check, operand, value)
		return r.MutateSucceed, err
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// writeIf runs commands as a transaction if a condition on the key holds, and otherwise returns no
// replies. It starts over if the key changes between the two.
func (t Table) writeIf(ctx context.Context, key []byte, commands []wholekey.Command, condition func() (bool, error)) ([]resp.Reply, error) {
	for range maxAttempts {
		watch, err := t.remote(key).Watch(ctx)
		if err != nil {
			return nil, err
		}
		if ok, err := condition(); !ok || err != nil {
			return nil, err
		}
		replies, err := t.remote(key).Once(ctx, append([]wholekey.Command{watch}, commands...)...)
		if !errors.Is(err, wholekey.ErrModified) {
			return replies, err
		}
	}
	return nil, fmt.Errorf("other clients changed the key during each of %d attempts, nothing was written", maxAttempts)
}

// holds tests a value, which is nil if absent, with the servers' code for CHECK_AND_SET.
func holds(check clientlib.CheckType, operand, value []byte) (bool, error) {
	outcome, stored := engine.NotFound, []byte(nil)
	if value != nil {
		outcome, stored = engine.Found, append(engine.AppendValueHeader(nil, 0, 0), value...)
	}
	req := proto.CheckAndSetRequest{HashKey: []byte("any"), CheckType: proto.CheckType(check), CheckOperand: operand}
	env := &rrdb.Env{DataVersion: engine.DataV1}
	reply, err := rrdb.Eval(new(engine.BatchBuilder), env, proto.CodeCheckAndSet, req.AppendArgs(nil), outcome, stored)
	var result proto.CheckResponse
	if err == nil {
		err = result.DecodeResult(reply.Append(nil, env, 0))
	}
	if result.Error == proto.StorageInvalidArgument {
		err = fmt.Errorf("cannot compare %.100q with %.100q: both must be 64-bit integers", value, operand)
	}
	return result.Error == proto.StorageOK, err
}
