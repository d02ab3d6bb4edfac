package clientlib

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"pegasus/netcore/proto"
)

// Gap is a range of one partition that a scan could not read.
type Gap struct {
	// After and Before have the keys of the nearest records that the scan returns. They are nil at
	// the start and the end of the scanned range.
	After, Before *Record
}

func isCorruption(err error) bool {
	if err == nil {
		return false
	}
	var answer *ServerError
	return errors.As(err, &answer) && answer.Status == proto.StorageCorruption
}

// damageSkipper leads a scan around damaged blocks. A server fails the whole batch that meets one,
// and does not say where it ends. So the batches shrink until the next record itself is unreadable,
// and then test reads find the first position from which the scan works again.
type damageSkipper struct {
	size     int32  // of the batches before they shrank
	failedAt []byte // start of the last batch of one record that failed
	gap      *Gap   // its end is not known yet
}

// avoid changes a scan whose last batch has met a damaged block.
func (d *damageSkipper) avoid(ctx context.Context, s *partScan) error {
	d.size = max(d.size, s.size)
	if s.size != 1 {
		s.size = max(s.size/2, 1)
		return nil
	}
	if !bytes.Equal(d.failedAt, s.start) { // an iterator that was reading ahead may fail too early
		d.failedAt = s.start
		return nil
	}
	next, err := firstReadable(s.start, func(key []byte) (bool, error) { return readsFrom(ctx, s, key) })
	if err != nil {
		return err
	}
	if d.gap == nil {
		d.gap = new(Gap)
		if hashKey, sortKey, err := SplitKey(s.start); err == nil && !s.begins {
			d.gap.After = &Record{HashKey: hashKey, SortKey: sortKey}
		}
	}
	if s.over = isBeyond(s, next); !s.over {
		s.start, s.begins, s.size = padded(next), true, d.size
	}
	return nil
}

// report passes on an open gap, once the scan has reached the next record or its end.
func (d *damageSkipper) report(s *partScan) {
	if d.gap == nil {
		return
	}
	if len(s.batch) > 0 {
		d.gap.Before = &Record{HashKey: s.batch[0].HashKey, SortKey: s.batch[0].SortKey}
	}
	s.opt.OnUnreadable(*d.gap)
	d.gap = nil
}

func isBeyond(s *partScan, key []byte) bool { return key == nil || bytes.Compare(key, s.stop) >= 0 }

// readsFrom reports whether a scan like s gets its first record, or its end, if it starts at key.
func readsFrom(ctx context.Context, s *partScan, key []byte) (bool, error) {
	if isBeyond(s, key) {
		return true, nil
	}
	options := *s.opt
	options.OnUnreadable, options.OneState = nil, false
	test := partScan{
		t: s.t, app: s.app, hash: s.hash, opt: &options, full: s.full, start: padded(key), begins: true, stop: s.stop, ends: s.ends, size: 1,
	}
	defer test.close()
	err := test.fill(ctx)
	if isCorruption(err) {
		return false, nil
	}
	return err == nil, err
}

// padded returns the first valid raw key that does not precede key.
func padded(key []byte) []byte {
	var length [2]byte
	copy(length[:], key)
	missing := 2 + int(binary.BigEndian.Uint16(length[:])) - len(key)
	return slices.Concat(key, make([]byte, max(missing, 0)))
}

// maxGapDigits bounds the search for the end of a gap. A longer common prefix is skipped whole.
const maxGapDigits = 1024

// firstReadable returns the first position behind an unreadable one at which readable holds, or nil
// if there is none. It finds the bytes of that position one by one. Each is counted upwards, since
// a bisection could meet a second damaged block and skip the records before it.
func firstReadable(from []byte, readable func([]byte) (bool, error)) ([]byte, error) {
	endsWithin := func(prefix []byte) (bool, error) {
		if end := prefixEnd(prefix); end != nil {
			return readable(end)
		}
		return true, nil
	}
	n := len(from)
	for ; ; n-- {
		if ok, err := endsWithin(from[:n]); err != nil {
			return nil, err
		} else if ok {
			break
		}
	}
	position, digit := slices.Clone(from[:n]), byte(0)
	if n < len(from) {
		digit = from[n]
	}
	for range maxGapDigits {
		for ; digit < 0xff; digit++ {
			if ok, err := endsWithin(append(position, digit)); err != nil {
				return nil, err
			} else if ok {
				break
			}
		}
		if digit == 0xff { // the damage often ends with the prefix, where RocksDB has shortened a key
			if ok, err := readable(slices.Concat(position, bytes.Repeat([]byte{0xff}, maxGapDigits))); !ok {
				return prefixEnd(position), err
			}
		}
		if position, digit = append(position, digit), 0; bytes.Compare(position, from) <= 0 {
			continue
		}
		if ok, err := readable(position); ok || err != nil {
			return position, err
		}
	}
	return prefixEnd(position), nil
}

// prefixEnd returns the first byte string behind all that have a prefix, or nil if there is none.
func prefixEnd(prefix []byte) []byte {
	for i, b := range slices.Backward(prefix) {
		if b != 0xff {
			return append(slices.Clone(prefix[:i]), b+1)
		}
	}
	return nil
}
