package shard

import (
	"context"
	"errors"
	"fmt"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/storage/recovery"
)

// Stop ends the node in the order that loses nothing and waits for nothing in vain: refuse new requests, let what is in flight
// be answered, close the sessions, then flush and close the stores and the logs. What ctx cuts short is told in the error; the
// data is safe all the same, the next start replays the log. The Node is unusable afterwards.
func (n *Node) Stop(ctx context.Context) error {
	var errs []error
	// Copies from and to other nodes end first: nothing is lost with them, and replicas are in use until they have come back.
	n.endLife()
	n.transfers.Close()
	n.backups.Close()
	n.loads.Close()
	n.remotes.Close()
	n.home.Close()
	n.tell((*metalink.Link).Stop)
	for _, sh := range n.shards {
		sh.deliverLater(&drain{})
	}
	for _, sh := range n.shards {
		select {
		case <-sh.drained:
		case <-ctx.Done():
			errs = append(errs, fmt.Errorf("shard %d: requests still in flight: %w", sh.id, ctx.Err()))
		}
	}
	n.closeClients(ctx)
	n.forPartitions((*partition).resignTransactions) // a paused evaluation has a goroutine
	for _, sh := range n.shards {
		errs = append(errs, sh.loop.Stop(ctx))
	}
	errs = append(errs, n.release())
	n.logger.Info("replica server stopped")
	return errors.Join(errs...)
}

// drain makes a shard refuse what is new; its turn tells when nothing is in flight any more.
type drain struct{}

func (*drain) deliver(sh *Shard) {
	sh.draining, sh.reads.Hurry = true, true
	sh.queues.Flush()
	for _, p := range sh.partitions {
		p.scanners.CloseAll()
		p.local.release()
		p.compact.Abort()
		p.migrating.abandon()
		p.writes.FailQueue(proto.ErrInvalidState)
	}
	sh.loop.After(sh.opts.Timing.Lease, sh.stopReplicating)
}

// stopReplicating ends what still waits for other members: they may be stopping as well. Their clients learn that the outcome
// is unknown.
func (sh *Shard) stopReplicating() {
	if sh.stopped {
		return
	}
	sh.silent = true
	for _, p := range sh.partitions {
		p.abandonWrites()
	}
}

// checkDrained ends a drain once no partition has anything in flight. It is called at the end of a turn.
func (sh *Shard) checkDrained() {
	stalled := sh.log.NoSpace() // a full disk; what waits for it ends with the process, its clients do not know the outcome
	if sh.choring || sh.log.Busy() {
		return
	}
	if sh.relays.Waiting() && !sh.silent {
		return
	}
	for _, p := range sh.partitions {
		if stalled || p.committed.Blocked() {
			p.abandonWrites()
		}
		if p.life.Busy() || !p.writes.Quiet() {
			return
		}
	}
	for _, p := range sh.partitions {
		p.settle() // what is flushed now needs not be replayed
	}
	sh.peers.Stop()
	if sh.id == 0 {
		sh.node.leases.Stop()
	}
	sh.relays.Stop()
	sh.draining, sh.stopped, sh.silent = false, true, true
	close(sh.drained)
}

// closeClients closes the native clients' sessions so that no write gets an unknown outcome: the
// drained shards refuse every request that was read, and a notice names those that were not.
func (n *Node) closeClients(ctx context.Context) {
	if n.cluster.Version() < clusterversion.ClosingNotices {
		return // relays of earlier releases would get the notice too
	}
	for _, sh := range n.shards {
		sh.loop.StopAccepting(ctx) // a client that gets the notice must not connect again
	}
	// A request may cross to the shard of its partition, and its refusal back. Mailboxes keep their
	// order, so each round runs after the batches of the round before it.
	n.awaitShards(ctx, func(sh *Shard) { sh.closing = true; sh.sendBatches() })
	n.awaitShards(ctx, (*Shard).sendBatches)
	n.awaitShards(ctx, func(sh *Shard) { sh.loop.EachSession(session.SendClosingNotice) })
}

// awaitShards runs fn on every loop, and waits for that or for the end of ctx.
func (n *Node) awaitShards(ctx context.Context, fn func(*Shard)) {
	done := make(chan struct{})
	n.askAll(func(last func()) { last() }, fn, func() { close(done) })
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// release frees everything that start acquired, as far as it came. No loop runs any more, so it may touch what they owned.
func (n *Node) release() error {
	var errs []error
	for _, sh := range n.shards {
		sh.reads.Close()
		sh.log.Stop()
		sh.relays.Close()
	}
	if n.endLife != nil {
		n.endLife()
		n.watching.Wait()
	}
	if n.proving != nil {
		n.proving.Close()
	}
	if n.pages != nil {
		n.pages.Close()
	}
	if n.collector != nil {
		errs = append(errs, n.collector.Export.Close())
	}
	if n.transfers != nil {
		n.transfers.Close()
	}
	if n.backups != nil {
		n.backups.Close()
		n.loads.Close()
	}
	n.remotes.Close()
	n.home.Close()
	if n.peerDialer != nil {
		n.peerDialer.Close()
	}
	if n.learning != nil {
		n.learning.Close()
		n.fetching.Close()
		n.checkpointing.Close()
		n.archiving.Close()
	}
	if n.integrity.verifying != nil {
		n.integrity.verifying.Close()
	}
	if n.evaluating != nil {
		n.evaluating.Close()
	}
	if n.compacting != nil {
		n.compacting.Close()
	}
	if n.background != nil {
		n.opening.Close()
		n.background.Close()
		n.recording.Close()
		n.dialer.Close()
	}
	for _, sh := range n.shards {
		errs = append(errs, sh.closeStores())
		// After a drain that was cut short a write or chore may have no one to take it back; the process ends anyway.
		if sh.log.Log != nil && !sh.choring && !sh.log.Busy() {
			errs = append(errs, sh.log.Close())
		}
		errs = append(errs, sh.gets.Rows.Close())
	}
	if n.shared != nil {
		n.shared.Close()
	}
	errs = append(errs, n.disks.Unlock())
	return errors.Join(errs...)
}

// closeStores flushes, so that the next start has nothing to replay, and closes.
func (sh *Shard) closeStores() error {
	var list []recovery.Stopping
	for _, p := range sh.partitions {
		p.scanners.CloseAll()
		r := recovery.Stopping{GPID: p.gpid, Dir: p.dir, Store: p.committed.Take(), Flush: p.life.Open()}
		if r.Store == nil {
			continue
		}
		if r.Flush && p.replica.Timestamp() > p.assigned.recorded.Timestamp {
			r.Timestamp = p.replica.Timestamp()
		}
		if r.Flush {
			r.Receipts = p.receipts.lastSnapshot()
		}
		list = append(list, r)
	}
	err := recovery.Shutdown(list, sh.logger)
	for _, r := range list {
		sh.log.FlushedUpTo(r.GPID, r.Flushed) // damage to a log that no store needs then fails no replica
	}
	return err
}
