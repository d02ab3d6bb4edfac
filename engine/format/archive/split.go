package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// Branch is a partition whose mutations a restore replays: one of the backup, or a descendant that
// was split off before the requested time.
type Branch struct {
	Partition
	From       Base           // the checkpoint, or the last mutation shared with the parent
	Partitions int32          // the partition count at From
	Splits     []proto.Decree // the count doubles after each of these decrees
}

// PartitionsAt returns the partition count that applies to a decree.
func (b *Branch) PartitionsAt(d proto.Decree) int32 {
	n := b.Partitions
	for _, at := range b.Splits {
		if d > at {
			n *= 2
		}
	}
	return n
}

// Branches returns a partition of a backup and its descendants up to until, each after its parent.
// To replay them in that order keeps the order of each key's writes. It fails like Check.
func Branches(ctx context.Context, s objstore.Store, first Branch, until time.Time) ([]Branch, error) {
	return branches(ctx, s, first, exclusive(until), 0)
}

func branches(ctx context.Context, s objstore.Store, first Branch, end, now int64) ([]Branch, error) {
	all := []Branch{first}
	for i := 0; i < len(all); i++ {
		b := all[i]
		r, err := b.plan(ctx, s, b.From, end, now)
		if i > 0 && errors.Is(err, errUnarchived) { // the child's first upload follows the parent's
			return nil, &endError{b.GPID, b.From.Time.UnixMicro()}
		}
		if err != nil {
			return nil, err
		}
		count := b.Partitions
		for _, span := range r.listed {
			if span.Partitions <= count || span.Time >= end {
				continue
			}
			if span.Partitions != 2*count || span.Last < span.First || span.Last <= b.From.Decree {
				return nil, fmt.Errorf("%w: a split of partition %v is not archived", ErrInterrupted, b.GPID)
			}
			child := Partition{b.Root, proto.GPID{App: b.GPID.App, Part: b.GPID.Part + count}}
			count *= 2
			all[i].Splits = append(all[i].Splits, span.Last)
			all = append(all, Branch{Partition: child, From: Base{span.Last, time.UnixMicro(span.Time)}, Partitions: count})
		}
	}
	return all, nil
}
