package backup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"pegasus/netcore/proto"
)

// These steps of a partition's backup produce its local checkpoint. They run on the backup's
// goroutine, which owns the directories, and have the loop do the work.

// onLoop starts a step on the partition's loop and waits for its result. Only the end of the server
// interrupts it: the step may be writing a directory that the caller has to remove.
func (b *partitionBackup) onLoop(step func(c *Checkpoints, done func(local, error))) (local, error) {
	type result struct {
		local local
		err   error
	}
	ended := make(chan result, 1)
	b.server.o.OnLoop(b.key.gpid, func(c *Checkpoints) {
		step(c, func(l local, err error) { ended <- result{l, err} })
	})
	select {
	case r := <-ended:
		return r.local, r.err
	case <-b.server.life.Done():
		return local{}, b.server.life.Err()
	}
}

// create replaces the local checkpoint with a new one.
func (b *partitionBackup) create(ctx context.Context) error {
	b.dropLocal()
	leave, err := Acquire(ctx, b.server.checkpointing)
	if err != nil {
		return err
	}
	defer leave()
	b.setStep(proto.BackupCheckpointing, nil)
	b.local, err = b.onLoop(func(c *Checkpoints, done func(local, error)) { c.create(b.key, b.order.Consistent, done) })
	if err != nil {
		b.dropLocal()
	}
	return err
}

// reachCut keeps a checkpoint ready until the meta leader has made a cut, and rolls it forward.
func (b *partitionBackup) reachCut(ctx context.Context) error {
	for b.cut.Load() == 0 {
		if err := b.create(ctx); err != nil {
			return err
		}
		b.server.o.TellBackup(b.setStep(proto.BackupCheckpointing, func(s *proto.BackupState) { s.Prepared = true }))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-b.local.lost:
		case <-b.cutMade:
		}
	}
	leave, err := Acquire(ctx, b.server.checkpointing)
	if err != nil {
		return err
	}
	defer leave()
	rolled, err := b.onLoop(func(c *Checkpoints, done func(local, error)) { c.rollForward(b.key, b.cut.Load(), done) })
	if rolled.dir != b.local.dir {
		b.dropLocal()
	}
	b.local = rolled
	return lostCut(err)
}

// lostCut marks an error that no retry can cure without a new cut.
func lostCut(err error) error {
	if err == nil || errors.Is(err, errCutLost) {
		return err
	}
	return fmt.Errorf("%w: %w", errCutLost, err)
}

// verify reads the whole local checkpoint, and removes it unless it is intact.
func (b *partitionBackup) verify(ctx context.Context) error {
	dir := b.local.dir
	_, err := b.onLoop(func(c *Checkpoints, done func(local, error)) {
		c.verify(ctx, b.key.gpid, dir, func(err error) { done(local{}, err) })
	})
	if err != nil {
		b.dropLocal()
	}
	return err
}

// hasLocal reports whether the local checkpoint exists. It is removed with its replica.
func (b *partitionBackup) hasLocal() bool {
	_, err := os.Stat(b.local.dir)
	return err == nil
}
