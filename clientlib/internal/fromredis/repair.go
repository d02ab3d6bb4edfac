package fromredis

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// Repair moves the strings that the Redis proxy of Apache Pegasus has written to where the Redis
// port looks for them. That proxy sends most commands to partition 0 regardless of the key, and
// does not support hash tags. The counters may be read at any time.
type Repair struct {
	Table *clientlib.Table
	// DryRun only finds the misplaced records. Keep copies them without deleting the originals.
	DryRun, Keep bool
	OnConflict   Conflict
	// OnSkip is called, one call at a time, for each record that is not moved, with the reason.
	// With DryRun it is called for every misplaced record.
	OnSkip func(key []byte, partition int, why string)

	Scanned, Found, Moved, Dropped, Left atomic.Int64
	Partitions                           atomic.Int64 // completed

	mu sync.Mutex
}

// Conflict says how to treat a record whose key has a different value at the correct location.
type Conflict int

// The kinds of Conflict.
const (
	Leave   Conflict = iota // both stay
	Drop                    // the record is deleted
	Replace                 // the record replaces the other value
)

// misplacedRecord is a misplaced record.
type misplacedRecord struct {
	partition  int
	key, value []byte
	expires    int64
}

// Run scans the table. It may be run again after an interruption. Partition 0 comes first: if a key
// has two records, the proxy answered GET from that partition.
func (r *Repair) Run(ctx context.Context) error {
	// A change to the spread layout keeps the records of the proxy under their hash keys.
	if layout := r.Table.RedisLayout(); layout != "" && layout != proto.LayoutSpread {
		return fmt.Errorf("table %s has %s=%s, in which the proxy never wrote", r.Table.Name(), proto.EnvRedisLayout, layout)
	}
	count := r.Table.Partitions()
	for p := range count {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(keysInFlight)
		err := r.scan(ctx, p, count, func(s misplacedRecord) {
			r.Found.Add(1)
			group.Go(func() error { return r.move(ctx, s, count) })
		})
		if failed := group.Wait(); failed != nil {
			return failed
		} else if err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
		r.Partitions.Add(1)
	}
	if r.Table.Partitions() != count {
		return clientlib.ErrPartitionsChanged
	}
	return nil
}

// scan finds the misplaced records of a partition. The client's scanners would not return them from
// a table that validates hashes.
func (r *Repair) scan(ctx context.Context, p, count int, found func(misplacedRecord)) error {
	req := proto.GetScannerRequest{
		Start: []byte{0, 0}, StartInclusive: true, Stop: []byte{0xff, 0xff}, BatchSize: 500,
		FullScan: proto.BoolTrue, ReturnExpire: proto.BoolTrue, ValidateHash: proto.BoolFalse,
	}
	if p > 0 {
		req.HashFilterType, req.HashFilter = proto.FilterAnywhere, []byte("{")
	}
	for code, args := proto.CodeGetScanner, req.AppendArgs(nil); ; {
		body, err := r.Table.Exec(ctx, code, uint64(p), args)
		if err != nil {
			return err
		}
		var batch proto.ScanResponse
		if err := batch.DecodeResult(body); err != nil {
			return err
		}
		if batch.Error != proto.StorageOK {
			return fmt.Errorf("the server has lost the scan, try again: %w", &clientlib.ServerError{Status: batch.Error})
		}
		list := batch.KVs.Reader()
		for range batch.KVs.N {
			kv := list.KeyValue()
			key, sortKey, err := clientlib.SplitKey(kv.Key)
			if err = errors.Join(list.Err(), err); err != nil {
				return err
			}
			r.Scanned.Add(1)
			home := int(proto.KeyHash(key) % uint64(count))
			// Foreign keys in any other partition are leftovers of a split.
			misrouted, tagged := p == 0 && home != 0, home == p && !bytes.Equal(keystore.HashKey(key), key)
			if len(sortKey) == 0 && len(key) > 0 && (misrouted || tagged) {
				s := misplacedRecord{partition: p, key: key, value: kv.Value}
				if kv.HasExpire && kv.Expire != 0 && uint32(kv.Expire) != engine.Forever {
					s.expires = 1000 * (int64(uint32(kv.Expire)) + engine.EpochOffset)
				}
				found(s)
			}
		}
		if batch.Context == proto.ScanCompleted || batch.Context == proto.ScanNone {
			return nil
		}
		code, args = proto.CodeScan, proto.AppendScanArgs(nil, batch.Context)
	}
}

func (r *Repair) report(s misplacedRecord, why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.OnSkip(s.key, s.partition, why)
}

func (r *Repair) move(ctx context.Context, s misplacedRecord, count int) error {
	if r.DryRun {
		r.report(s, "")
		return nil
	}
	set := words("SET", s.key, s.value)
	if r.OnConflict != Replace {
		set = append(set, []byte("NX"))
	}
	if s.expires != 0 {
		set = append(set, words("PXAT", s.expires)...)
	}
	// The same value counts as moved: an earlier run may have ended between copy and deletion.
	replies, err := wholekey.Remote{Table: r.Table, Key: s.key}.Do(ctx, set, words("GET", s.key))
	var refused wholekey.Refusal
	if err != nil && !errors.As(err, &refused) {
		return err
	}
	otherType := bytes.HasPrefix([]byte(refused), []byte("WRONGTYPE"))
	conflict := otherType || err == nil && replies[0].Kind != '+' && !bytes.Equal(replies[1].Text, s.value)
	outcome := &r.Moved
	switch {
	case conflict && r.OnConflict == Drop:
		outcome = &r.Dropped
	case conflict:
		refused = "the key has another value in the right place"
		fallthrough
	case err != nil:
		r.Left.Add(1)
		r.report(s, string(refused))
		return nil
	}
	if !r.Keep {
		if err := r.remove(ctx, s, count); err != nil {
			return err
		}
	}
	outcome.Add(1)
	return nil
}

// remove deletes a misplaced record, unless it has changed since the scan.
func (r *Repair) remove(ctx context.Context, s misplacedRecord, count int) error {
	req := proto.CheckAndMutateRequest{HashKey: s.key, CheckType: proto.CheckBytesEqual, CheckOperand: s.value}
	req.Mutations.AddMutation(proto.Mutation{Op: proto.MutateDelete})
	// With hash 0, the server would route by the key.
	hash, args := uint64(count+s.partition), req.AppendArgs(nil)
	return wholekey.Retry(ctx, func() error {
		body, err := r.Table.Exec(ctx, proto.CodeCheckAndMutate, hash, args)
		var result proto.CheckResponse
		if err == nil {
			err = result.DecodeResult(body)
		}
		if err == nil && result.Error != proto.StorageOK && result.Error != proto.StorageTryAgain {
			err = &clientlib.ServerError{Status: result.Error}
		}
		return err
	})
}
