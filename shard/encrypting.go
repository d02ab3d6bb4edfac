package shard

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/datadir"
)

// After encryption is switched on, a server rewrites its unencrypted files in the background, one
// at a time. Stores are rewritten by compactions; log segments are released by flushing the stores.
// When none are left, it checks again periodically.

const (
	// encryptAgain is the pause while files are left, such as those of a closed or busy replica, or
	// a log segment that is still being read. It doubles while nothing changes, up to encryptIdle.
	encryptAgain = 10 * time.Second
	// encryptKept applies while only kept files are left, as a dropped table may be recalled.
	encryptKept = time.Minute
	encryptIdle = 10 * time.Minute
)

// encrypter is implemented by stores that have files.
type encrypter interface {
	EncryptSome() (more bool, err error)
}

// encryptData runs until the node stops.
func (n *Node) encryptData() {
	gauge := func(of string) export.Gauge {
		return n.collector.Export.Gauge("pegasus_data_plain_bytes", "Bytes of records on the disks of the server that are not encrypted, although encryption.at_rest is on.", "of", of)
	}
	stores, logs, others := gauge("stores"), gauge("logs"), gauge("others")
	var before datadir.Plain
	var wait time.Duration
	for first := true; ; first = false {
		left, err := n.disks.CountPlain(n.logs())
		if err != nil {
			n.logger.Warn("cannot determine how much data is not encrypted", zap.Error(err))
		}
		stores.Set(float64(left.Stores))
		logs.Set(float64(left.Logs))
		others.Set(float64(left.Others))
		busy := left.Stores+left.Logs > 0
		if busy {
			n.problems.Raise(problem.DataUnencrypted.New("", fmt.Sprintf("%d bytes of stores and logs", left.Stores+left.Logs)))
		} else {
			n.problems.Clear(problem.DataUnencrypted, "")
		}
		switch {
		case busy && (first || before.Sum() == 0):
			n.logger.Info("encrypting the data that was written before", zap.Int64("bytes", left.Stores+left.Logs))
		case !busy && before.Stores+before.Logs > 0:
			n.logger.Info("all stores and logs are encrypted", zap.Int64("plain_bytes_of_kept_files", left.Others))
		}
		wait, before = encryptWait(before, left, wait), left
		if busy {
			n.encryptStores(left.Logs > 0)
		}
		select {
		case <-n.life.Done():
			return
		case <-time.After(wait):
		}
	}
}

// encryptWait returns the pause after a round that began with left, given the previous round.
func encryptWait(before, left datadir.Plain, last time.Duration) time.Duration {
	switch {
	case left.Sum() == 0:
		return encryptIdle
	case left.Stores+left.Logs == 0:
		return encryptKept
	case left == before:
		return min(2*last, encryptIdle)
	}
	return encryptAgain
}

// encryptStores rewrites the unencrypted files of the open stores. With flush it also flushes them,
// which releases the unencrypted log segments.
func (n *Node) encryptStores(flush bool) {
	for _, d := range n.disks.All() {
		for _, g := range n.disks.In(d) {
			for more := true; more; {
				var err error
				if more, err = n.encryptSome(g, flush); err != nil && !errors.Is(err, engine.ErrClosed) {
					n.logger.Warn("cannot encrypt a store; will retry", zap.Stringer("gpid", g), zap.Error(err))
				}
				if n.life.Err() != nil {
					return
				}
			}
		}
	}
}

// encryptSome borrows the store of a replica from its loop for one step.
func (n *Node) encryptSome(g proto.GPID, flush bool) (more bool, err error) {
	lent := make(chan engine.Upkeep, 1)
	n.owner(g).deliverLater(&borrowStore{g, lent})
	var store engine.Upkeep
	select {
	case store = <-lent:
	case <-n.life.Done():
		// The loop may still lend the store, which must then be released.
		go func() {
			if s := <-lent; s != nil {
				n.releaseStore(g, 0)
			}
		}()
		return false, nil
	}
	if store == nil {
		return false, nil
	}
	var flushed proto.Decree
	if s, ok := store.(encrypter); ok {
		more, err = s.EncryptSome()
	}
	if flush && !more && err == nil {
		flushed, err = store.Flush()
	}
	n.releaseStore(g, flushed)
	return more && err == nil, err
}

// borrowStore borrows the store of a replica from its shard.
type borrowStore struct {
	gpid proto.GPID
	lent chan engine.Upkeep // capacity 1; nil if the store is not open
}

func (m *borrowStore) drop() { m.lent <- nil }

func (m *borrowStore) deliver(sh *Shard) {
	p := sh.partitions[m.gpid]
	if p == nil || sh.draining || p.settled() == nil {
		m.lent <- nil
		return
	}
	p.Hold()
	m.lent <- p.committed.Upkeep()
}

// releaseStore releases a borrowed store, and reports the decree up to which it is flushed.
func (n *Node) releaseStore(g proto.GPID, flushed proto.Decree) {
	sh := n.owner(g)
	sh.deliverLater(onLoop(func() {
		if p := sh.partitions[g]; p != nil {
			p.noteFlushed(flushed)
			p.Release()
		}
	}))
}
