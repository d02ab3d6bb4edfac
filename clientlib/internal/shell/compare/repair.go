package compare

import (
	"context"
	"fmt"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

// Repair makes loser equal to winner for all keys that differ for as long as settle, and returns
// their number. origin is the ID of the winner's cluster in timetags.
//
// The records are written like duplicated ones, with the time at which their difference was found.
// So a client's write in either cluster after that time wins, and nothing is duplicated back.
func Repair(ctx context.Context, winner, loser *clientlib.Table, origin uint8, settle time.Duration) (repaired int, err error) {
	of := [2]*clientlib.Table{winner, loser}
	groups := gcd(winner.Partitions(), loser.Partitions())
	suspects := map[string]bool{}
	var r Result
	for g := range groups {
		if err := r.group(ctx, of, g, groups, suspects); err != nil {
			return repaired, err
		}
		if len(suspects) < maxKeys && g < groups-1 {
			continue
		}
		entry := proto.DuplicateEntry{Timestamp: time.Now().UnixMicro(), ClusterID: origin, Verify: true}
		keys, err := persistentDifferences(ctx, of, suspects, settle, math.MaxInt)
		if err != nil {
			return repaired, err
		}
		copying, ctx := errgroup.WithContext(ctx)
		copying.SetLimit(checkConcurrency)
		for _, k := range keys {
			copying.Go(func() error { return copyRecord(ctx, winner, loser, k, entry) })
		}
		if err := copying.Wait(); err != nil {
			return repaired, err
		}
		repaired += len(keys)
		clear(suspects)
	}
	return repaired, nil
}

// copyRecord writes the winner's record of a key, or its absence, to the loser.
func copyRecord(ctx context.Context, winner, loser *clientlib.Table, k Key, entry proto.DuplicateEntry) error {
	raw, err := clientlib.RawKey(nil, k.HashKey, k.SortKey)
	if err != nil {
		return err
	}
	// Only a scan returns the value together with its exact expiry.
	scan := proto.GetScannerRequest{
		Start: raw, Stop: raw, StartInclusive: true, StopInclusive: true, BatchSize: 2, ReturnExpire: proto.BoolTrue, Stored: proto.BoolTrue,
	}
	result, err := winner.Exec(ctx, proto.CodeGetScanner, proto.RawKeyHash(raw), scan.AppendArgs(nil))
	if err != nil {
		return err
	}
	var found proto.ScanResponse
	if err := found.DecodeResult(result); err != nil {
		return err
	}
	switch {
	case found.Error != proto.StorageOK || found.KVs.N == 0 && found.Context != proto.ScanCompleted && found.Context != proto.ScanNone:
		return fmt.Errorf("reading key %q ends with status %d", k.HashKey, found.Error)
	case found.KVs.N == 0:
		entry.Code, entry.Args = proto.CodeRemove, proto.AppendBlobArg(nil, raw)
	default:
		rows := found.KVs.Reader()
		kv := rows.KeyValue()
		put := proto.PutRequest{Key: raw, Value: kv.Value, Expire: kv.Expire}
		entry.Code, entry.Args = proto.CodePut, put.AppendArgs(nil)
	}
	var m proto.DuplicateRequest
	m.Entries.AddDuplicateEntry(&entry)
	if result, err = loser.Exec(ctx, proto.CodeDuplicate, proto.RawKeyHash(raw), m.AppendArgs(nil)); err != nil {
		return err
	}
	var answer proto.DuplicateResponse
	if err := answer.DecodeResult(result); err != nil {
		return err
	}
	if answer.Error != proto.StorageOK {
		return fmt.Errorf("writing key %q ends with status %d: %s", k.HashKey, answer.Error, answer.Hint)
	}
	return nil
}
