package wholekey

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"pegasus/clientlib"
	"pegasus/engine/redis/keystore"
)

// Scan reads the partitions of a table that clients may be writing. Each key is read from one
// snapshot of its partition. If the server loses the snapshot, as in a failover, the unfinished
// keys are read again from a new one.
type Scan struct {
	// Accept, if set, is called with each record before the Assembler, and again after a failover.
	// Rejecting some records of a Redis key tears it.
	Accept func(*clientlib.Record) bool

	table    *clientlib.Table
	options  clientlib.ScannerOptions
	scanners []clientlib.Scanner
}

// NewScan prepares a scan. o may be nil. Of its filters, only that on hash keys keeps keys whole.
func NewScan(ctx context.Context, t *clientlib.Table, o *clientlib.ScannerOptions) (s *Scan, err error) {
	if o == nil {
		o = clientlib.NewScanOptions()
	}
	s = &Scan{table: t, options: *o}
	s.options.OneState, s.options.ReturnTTL, s.options.Stored = true, true, true
	s.scanners, err = t.GetUnorderedScanners(ctx, t.Partitions(), &s.options)
	return s, err
}

// Partitions returns the number of partitions.
func (s *Scan) Partitions() int { return len(s.scanners) }

const (
	// tokenInterval is the number of records between two positions at which a scan can restart.
	tokenInterval = 1000
	// maxRestarts limits the consecutive restarts that get no further.
	maxRestarts = 10
)

// Partition passes the records of a partition to an Assembler, and flushes and closes it. It may be
// called once for each partition, and concurrently for different ones.
func (s *Scan) Partition(ctx context.Context, part int, a *Assembler) error {
	scanner := s.scanners[part]
	defer func() {
		_ = scanner.Close() // always nil
		a.Close()
	}()
	a.resume = resumePoint{}
	// safe precedes the current hash key. recent becomes safe when its own hash key has ended.
	safe, options := scanner.Token(), s.options
	if options.OnUnreadable != nil { // the Assembler must learn of the ranges of its own partition
		options.OnUnreadable = func(g clientlib.Gap) {
			a.Skip(g)
			s.options.OnUnreadable(g)
		}
		own, err := s.table.ResumeScanner(ctx, safe, &options)
		if err != nil {
			return err
		}
		_ = scanner.Close()
		scanner = own
	}
	var recent, recentHash []byte
	for count, restarts := 0, 0; ; count++ {
		r, err := scanner.NextRecord(ctx)
		if errors.Is(err, clientlib.ErrStateLost) {
			reached := a.resume.last
			a.rewind()
			if a.resume.last != reached {
				restarts = 0
			}
			if restarts++; restarts > maxRestarts {
				return fmt.Errorf("the scan was restarted %d times without progress: %w", maxRestarts, err)
			}
			next, err := s.table.ResumeScanner(ctx, safe, &options)
			if err != nil {
				return err
			}
			_ = scanner.Close()
			scanner, recent = next, nil
			continue
		}
		if err != nil {
			return err
		} else if r == nil {
			return a.Flush()
		} else if s.Accept != nil && !s.Accept(r) {
			continue
		}
		if recent != nil && !bytes.Equal(r.HashKey, recentHash) {
			safe, recent = recent, nil
		}
		if count%tokenInterval == 0 {
			recent, recentHash = scanner.Token(), r.HashKey
		}
		if err := a.Add(r); err != nil {
			return err
		}
	}
}

// CollectionOf returns the name of a Redis key of several records, if r is its head.
func CollectionOf(r *clientlib.Record) (name []byte, ok bool) {
	role, name, _ := keystore.RoleOf(r.HashKey, r.SortKey)
	return name, role == keystore.RoleHead && keystore.IsHead(r.Value)
}

// FindCollection returns the name of a Redis key of several records under a hash key.
func FindCollection(ctx context.Context, t *clientlib.Table, hashKey []byte) (name []byte, found bool, err error) {
	o := clientlib.NewScanOptions()
	o.SortKeyFilter = clientlib.Filter{Type: clientlib.FilterTypeMatchPostfix, Pattern: []byte(keystore.HeadSuffix)}
	heads, err := t.GetScanner(ctx, hashKey, []byte(keystore.HeadSuffix), []byte{1}, o)
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = heads.Close() }() // always nil
	for r, err := range heads.All(ctx) {
		if err != nil {
			return nil, false, err
		}
		if name, ok := CollectionOf(r); ok {
			return name, true, nil
		}
	}
	return nil, false, nil
}
