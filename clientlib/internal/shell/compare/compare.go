// Package compare finds the keys in which two tables differ. It transfers only digests if the
// servers can compute them, and reads all records otherwise.
package compare

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

// Result describes the differences between two tables.
type Result struct {
	Records [2]int64 // transferred from each cluster; 0 if its servers compute digests
	Buckets int      // of proto.DigestBuckets that differed at first, in all groups
	Suspect int      // keys that differed at first
	Keys    []Key    // that still differ
}

// Key is a key whose record differs.
type Key struct {
	HashKey, SortKey []byte
	What             string
}

// Values of Key.What for a key that only one table has.
const (
	MissingThere = "missing there"
	MissingHere  = "missing here"
)

// maxKeys bounds the keys that are listed.
const maxKeys = 100_000

// ErrTooMany means that more keys differ than are listed.
var ErrTooMany = fmt.Errorf("more than %d keys differ; the comparison stopped early", maxKeys)

// Tables compares two tables. Writes may be in flight, so differing keys are rechecked for the
// duration settle. A difference counts if it persists, unless both records have changed meanwhile.
// With ErrTooMany the result lists some of the keys.
func Tables(ctx context.Context, a, b *clientlib.Table, settle time.Duration) (r Result, err error) {
	return tables(ctx, [2]*clientlib.Table{a, b}, settle, maxKeys)
}

// tables compares both tables group by group. Partitions whose numbers have the same remainder hold
// the same keys, so both sides are read at about the same time. Memory is bounded by one group's
// keys, even if writes make all buckets differ.
func tables(ctx context.Context, of [2]*clientlib.Table, settle time.Duration, most int) (r Result, err error) {
	groups := gcd(of[0].Partitions(), of[1].Partitions())
	suspects := map[string]bool{}
	for g := range groups {
		if err := r.group(ctx, of, g, groups, suspects); err != nil {
			return r, err
		}
		if len(suspects) < most && g < groups-1 {
			continue
		}
		r.Suspect += len(suspects)
		keys, err := persistentDifferences(ctx, of, suspects, settle, most-len(r.Keys))
		r.Keys = append(r.Keys, keys...)
		if err != nil {
			return r, err
		}
		clear(suspects)
	}
	slices.SortFunc(r.Keys, func(a, b Key) int {
		return cmp.Or(bytes.Compare(a.HashKey, b.HashKey), bytes.Compare(a.SortKey, b.SortKey))
	})
	return r, nil
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// group adds the suspect keys of one group of partitions.
func (r *Result) group(ctx context.Context, of [2]*clientlib.Table, g, groups int, suspects map[string]bool) error {
	var all, keys [2]contents
	if err := both(func(i int) error { return all[i].read(ctx, of[i], g, groups, nil) }); err != nil {
		return err
	}
	differ, buckets := proto.NewBucketSet(), 0
	for i := range all[0].sums {
		if all[0].sums[i] != all[1].sums[i] {
			differ.Add(i)
			buckets++
		}
	}
	r.Records[0], r.Records[1] = r.Records[0]+all[0].records, r.Records[1]+all[1].records
	r.Buckets += buckets
	if buckets == 0 {
		return nil
	}
	if err := both(func(i int) error { return keys[i].read(ctx, of[i], g, groups, differ) }); err != nil {
		return err
	}
	for i, these := range &keys {
		for k, digest := range these.keys {
			if other, ok := keys[1-i].keys[k]; !ok || other != digest {
				suspects[k] = true
			}
		}
	}
	return nil
}

// checkConcurrency is the number of keys checked concurrently, since the other cluster may be far away.
const checkConcurrency = 64

// persistentDifferences returns the keys whose records still differ after the settle time, up to the given limit.
func persistentDifferences(ctx context.Context, of [2]*clientlib.Table, suspects map[string]bool, settle time.Duration, most int) ([]Key, error) {
	left := slices.Sorted(maps.Keys(suspects))
	first := map[string]record{}
	for end := time.Now().Add(settle); ; {
		found, err := checkKeys(ctx, of, left)
		if err != nil {
			return nil, err
		}
		var keys []Key
		still := left[:0]
		for i, f := range found {
			raw := left[i]
			if _, seen := first[raw]; !seen {
				first[raw] = f.values
			}
			// A key that is written faster than it is duplicated differs all the time.
			if f.key != nil && !f.values.bothChanged(first[raw]) {
				keys, still = append(keys, *f.key), append(still, raw)
			}
		}
		left = still
		switch {
		case len(left) == 0:
			return nil, nil
		case !time.Now().Before(end) && len(keys) > most:
			return keys[:most], ErrTooMany
		case !time.Now().Before(end):
			return keys, nil
		}
		select {
		case <-time.After(settle / 10):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// keyCheck is the result of checking one key.
type keyCheck struct {
	key    *Key // nil: both tables agree
	values record
}

// checkKeys reads the records of some keys in both tables.
func checkKeys(ctx context.Context, of [2]*clientlib.Table, keys []string) ([]keyCheck, error) {
	found := make([]keyCheck, len(keys))
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	var looking sync.WaitGroup
	for range min(checkConcurrency, len(keys)) {
		looking.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(keys) && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				var err error
				if found[i].key, found[i].values, err = difference(ctx, of, []byte(keys[i])); err != nil {
					stop(err)
				}
			}
		})
	}
	looking.Wait()
	return found, context.Cause(ctx)
}

// both runs a function for both tables concurrently.
func both(do func(i int) error) error {
	var errs [2]error
	var working sync.WaitGroup
	for i, where := range []string{"here", "in the other cluster"} {
		working.Go(func() {
			if err := do(i); err != nil {
				errs[i] = fmt.Errorf("%s: %w", where, err)
			}
		})
	}
	working.Wait()
	return errors.Join(errs[:]...)
}

// scanAttempts is how often a partition is restarted when its scan is lost.
const scanAttempts = 5

// contents summarizes a table or a partition: sums of digests, or the digests of the keys in
// selected buckets.
type contents struct {
	sums    proto.Digests
	keys    map[string]uint64
	records int64 // transferred
}

// read scans a group of a table, one partition at a time to limit the impact on clients. A
// partition whose scan is lost is restarted.
func (c *contents) read(ctx context.Context, t *clientlib.Table, group, groups int, buckets proto.BucketSet) error {
	c.keys = map[string]uint64{}
	for part := uint64(group); part < uint64(t.Partitions()); part += uint64(groups) {
		for trial := 1; ; trial++ {
			p, err := readPartition(ctx, t, part, buckets)
			if err == nil {
				c.records += p.records
				maps.Copy(c.keys, p.keys)
				for i := range c.sums {
					c.sums[i] += p.sums[i]
				}
				break
			}
			if ctx.Err() != nil || trial == scanAttempts {
				return err
			}
		}
	}
	return nil
}

// readPartition requests digests. A server that cannot compute them sends the records, which are
// then hashed here.
func readPartition(ctx context.Context, t *clientlib.Table, part uint64, buckets proto.BucketSet) (*contents, error) {
	req := proto.GetScannerRequest{
		Start: []byte{0, 0}, StartInclusive: true, Stop: []byte{0xff, 0xff}, BatchSize: 1000, ReturnExpire: proto.BoolTrue, FullScan: proto.BoolTrue,
		Digest: proto.BoolTrue, Buckets: buckets, Stored: proto.BoolTrue,
	}
	t.Narrow(&req, int(part))
	code, args := proto.CodeGetScanner, req.AppendArgs(nil)
	for p := (&contents{keys: map[string]uint64{}}); ; {
		result, err := t.Exec(ctx, code, part, args)
		if err != nil {
			return nil, err
		}
		var resp proto.ScanResponse
		if err := resp.DecodeResult(result); err != nil {
			return nil, err
		}
		if resp.Error != proto.StorageOK {
			return nil, fmt.Errorf("scanning partition %d of %s ends with status %d", part, t.Name(), resp.Error)
		}
		made := len(resp.Digests) > 0 // by the server
		p.sums.Add(resp.Digests)
		rows := resp.KVs.Reader()
		for range resp.KVs.N {
			kv := rows.KeyValue()
			digest, bucket := proto.RecordDigest(kv.Key, kv.Value, kv.Expire)
			switch {
			case buckets == nil:
				p.sums[bucket] += digest
			case !buckets.Has(bucket):
			case made:
				p.keys[string(kv.Key)] = binary.BigEndian.Uint64(kv.Value)
			default:
				p.keys[string(kv.Key)] = digest
			}
			p.records++
		}
		if resp.Context == proto.ScanCompleted || resp.Context == proto.ScanNone {
			return p, nil
		}
		code, args = proto.CodeScan, proto.AppendScanArgs(nil, resp.Context)
	}
}

// record is the value of a key in both tables; nil: there is none.
type record [2][]byte

// bothChanged reports whether the value has changed in both tables since before.
func (r record) bothChanged(before record) bool {
	same := func(i int) bool { return (r[i] == nil) == (before[i] == nil) && bytes.Equal(r[i], before[i]) }
	return !same(0) && !same(1)
}

// difference reads a record of both tables. It is nil when they agree.
func difference(ctx context.Context, of [2]*clientlib.Table, raw []byte) (k *Key, values record, err error) {
	var ttls [2]int
	hash, sort, err := clientlib.SplitKey(raw)
	if err != nil {
		return nil, values, err
	}
	for i, t := range of {
		if ttls[i], err = t.TTL(ctx, hash, sort); err != nil {
			return nil, values, err
		}
		if values[i], err = t.Get(ctx, hash, sort); err != nil {
			return nil, values, err
		}
	}
	k = &Key{HashKey: hash, SortKey: sort}
	switch {
	case values[0] == nil && values[1] == nil:
		return nil, values, nil
	case values[1] == nil:
		k.What = MissingThere
	case values[0] == nil:
		k.What = MissingHere
	case !bytes.Equal(values[0], values[1]):
		k.What = "other value"
	case max(ttls[0], ttls[1])-min(ttls[0], ttls[1]) > ttlSlack:
		k.What = "other TTL"
	default:
		return nil, values, nil
	}
	return k, values, nil
}

// ttlSlack is the tolerance in seconds for TTLs that were read one after the other.
const ttlSlack = 5
