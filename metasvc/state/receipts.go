package state

import (
	"fmt"
	"strings"

	"pegasus/netcore/proto"
)

// A command with a request ID leaves a receipt with its result. A later command with that ID is not
// applied, and has the same result.

const (
	// ReceiptsKept is the number of receipts after which the oldest is evicted.
	ReceiptsKept = 4096
	// maxReceiptHint bounds a receipt, whose hint may quote the request.
	maxReceiptHint = 4 << 10
)

type receipt struct {
	ID     proto.RequestID `thrift:"1"`
	Result Result          `thrift:"2"`
}

// receipts are numbered from 1 in the order of the journal.
type receipts struct {
	evicted int64
	kept    []receipt       // oldest first
	numbers map[int64]int64 // by RequestID.Random
}

// Receipts returns the number of receipts ever stored, for proto.RequestID.After.
func (s *State) Receipts() int64 { return s.receipts.evicted + int64(len(s.receipts.kept)) }

// Receipt returns the result of an earlier attempt. It is ErrExpired if that cannot be known. If
// settled is false, the request has certainly not been executed.
func (s *State) Receipt(id proto.RequestID) (res Result, settled bool) {
	r := &s.receipts
	number, found := r.numbers[id.Random]
	switch {
	case found && r.kept[number-r.evicted-1].ID == id:
		return r.kept[number-r.evicted-1].Result, true
	case found, // of another user or request
		id.After < r.evicted,
		id.After > s.Receipts(): // the state was restored or recovered since
		return Result{Err: proto.ErrExpired}, true
	}
	return Result{}, false
}

func (r *receipts) add(id proto.RequestID, res Result) {
	if len(res.Hint) > maxReceiptHint {
		res.Hint = strings.ToValidUTF8(res.Hint[:maxReceiptHint], "") + " ..."
	}
	if r.numbers == nil {
		r.numbers = make(map[int64]int64)
	}
	if len(r.kept) == ReceiptsKept {
		delete(r.numbers, r.kept[0].ID.Random)
		r.kept, r.evicted = r.kept[1:], r.evicted+1
	}
	r.kept = append(r.kept, receipt{id, res})
	r.numbers[id.Random] = r.evicted + int64(len(r.kept))
}

func (r *receipts) restore(evicted int64, kept []receipt) error {
	r.evicted = evicted
	for _, k := range kept {
		r.add(k.ID, k.Result)
	}
	if len(r.numbers) != len(kept) {
		return fmt.Errorf("state: snapshot: %d of %d receipts are usable", len(r.numbers), len(kept))
	}
	return nil
}

// RecordResult leaves only a receipt. It stores a result that the leader has found without a
// command, such as a refusal, so that a delayed attempt is not executed after it.
type RecordResult struct {
	Result Result `thrift:"1"`
}

func (c *RecordResult) apply(*State, *Delta) Result { return c.Result }

func (c *RecordResult) tell(*State, *Delta) (kind, text string) { return "", "" }
