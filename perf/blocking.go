package perf

import (
	"context"
	"time"

	"pegasus/clientlib"
)

// blockingSlot gets and sets through the ordinary methods of a table, with a deadline for each
// operation, as applications do.
type blockingSlot struct{ table *clientlib.Table }

func (s blockingSlot) Blocks() bool { return true }

func (s blockingSlot) Start(op *Op) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	switch op.Kind {
	case Get:
		value, err := s.table.Get(ctx, op.HashKey, op.SortKey)
		op.Done(err == nil && value == nil, err)
	case Put:
		op.Done(false, s.table.Set(ctx, op.HashKey, op.SortKey, op.Value(0)))
	default:
		op.Done(false, errUnsupported)
	}
}
