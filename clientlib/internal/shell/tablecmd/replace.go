package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/proto"
)

// A merge or layout change copies a table while clients write, and then applies the writes made
// meanwhile. Clients are blocked only during the final catch-up, under a lease that the meta
// servers end if the shell stops. One meta command exchanges the tables if the lease still holds.
// Clients find the new table by themselves.

const (
	// renewInterval is a sixth of the lease's term.
	renewInterval = 500 * time.Millisecond
	// takeOverTimeout is how long a rerun waits for the copy of a dead shell to count as abandoned.
	takeOverTimeout = 6 * time.Second
	// blockTimeout bounds an attempt at the exchange, and with it the block on clients.
	blockTimeout = 15 * time.Second
	// exchangeAttempts is the number of leases that a replacement may use.
	exchangeAttempts = 5
	// stepPause separates the attempts to reach the meta leader.
	stepPause = 100 * time.Millisecond
	// blockPoll is the pause before a primary is asked again whether it enforces a block.
	blockPoll = 5 * time.Millisecond
)

// replacement replaces a table by a copy with other partitions or another layout.
type replacement struct {
	copier
	info       proto.AppInfo // of the original
	partitions int32
	layout     string

	admin admin.Admin
	lease atomic.Int64
}

// newReplacement returns a replacement that would keep the table's layout.
func newReplacement(c *cli.Call, table string) (*replacement, error) {
	r := &replacement{copier: copier{Call: c, table: table}}
	var err error
	if r.admin, err = c.Admin(); err != nil {
		return nil, err
	}
	tables, err := r.tables(c.Ctx)
	if err != nil {
		return nil, err
	}
	var found bool
	if r.info, found = tables[table]; !found {
		return nil, cli.MissingTableError(table)
	}
	r.layout = r.info.RedisLayout()
	return r, nil
}

// tables returns the available tables by name.
func (r *replacement) tables(ctx context.Context) (map[string]proto.AppInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	list, err := r.admin.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
	tables := map[string]proto.AppInfo{}
	for _, t := range list {
		tables[t.AppName] = t
	}
	return tables, err
}

func (r *replacement) recallHint() string {
	return fmt.Sprintf("`recall %d` brings the old one back, as table %s", r.info.AppID, proto.ReplacedName(r.table))
}

// step has the meta servers carry out a step under the current lease. Every step is safe to repeat.
func (r *replacement) step(ctx context.Context, step proto.ReplaceStep) (lease int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	for {
		lease, err = r.admin.ReplaceTable(ctx, proto.ReplaceRequest{Step: step, Table: r.info.AppID, Copy: r.copyID, Lease: r.lease.Load()})
		if !errors.Is(err, clientlib.ErrRetriable) && !errors.Is(err, clientlib.ErrUnknownOutcome) || !pause(ctx, stepPause) {
			return lease, err
		}
	}
}

// run replaces the table, or leaves it as it was.
func (r *replacement) run() error {
	switch err := r.prepare(); {
	case errors.Is(err, proto.ErrNotImplemented) && r.layout == r.info.RedisLayout():
		return (&stepwiseMerge{replacement: r}).run()
	case errors.Is(err, proto.ErrNotImplemented):
		return fmt.Errorf("the layout cannot be changed: %w", err)
	case err != nil:
		return err
	}
	// The copy gets the other settings at the exchange.
	envs := r.settings("rocksdb.", "replica_access_controller.", "backup.")
	envs[proto.EnvCopyOf] = strconv.Itoa(int(r.info.AppID))
	if err := r.create(envs); err != nil {
		return err
	}
	stop := repeat(r.Ctx, renewInterval, func(ctx context.Context) {
		_, _ = r.step(ctx, proto.ReplaceRenew) // the next step reports a lost lease or copy
	})
	err := r.fillAndExchange()
	stop()
	if err == nil {
		return nil
	}
	// Only an unfinished copy is dropped, so this also decides an exchange whose answer was lost.
	ctx := context.WithoutCancel(r.Ctx)
	if _, undone := r.step(ctx, proto.ReplaceAbandon); undone != nil {
		return errors.Join(err, fmt.Errorf("table %s may be left until the command is run again: %w", proto.CopyName(r.table), undone))
	}
	tables, listed := r.tables(ctx)
	if tables[r.table].AppID == r.copyID {
		return nil
	}
	return errors.Join(err, listed)
}

// prepare has the meta servers check the table and drop the copy of an earlier run.
func (r *replacement) prepare() error {
	for end := time.Now().Add(takeOverTimeout); ; {
		_, err := r.step(r.Ctx, proto.ReplacePrepare)
		if !errors.Is(err, proto.ErrTryAgain) || time.Now().After(end) || !pause(r.Ctx, renewInterval) {
			return err
		}
	}
}

// pause reports whether a duration has passed before the context ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// settings returns the original's settings that have one of some prefixes, and the new layout.
func (r *replacement) settings(prefixes ...string) map[string]string {
	envs := map[string]string{}
	for key, value := range r.info.Envs {
		for _, prefix := range prefixes {
			if strings.HasPrefix(key, prefix) {
				envs[key] = value
			}
		}
	}
	if r.layout != "" {
		envs[proto.EnvRedisLayout] = r.layout
	}
	return envs
}

func (r *replacement) create(envs map[string]string) (err error) {
	// An interrupt must not abandon the request: its table would be left behind.
	r.copyID, err = r.admin.Client().CreateTable(context.WithoutCancel(r.Ctx), clientlib.TableSpec{
		Name: proto.CopyName(r.table), Partitions: r.partitions, Replicas: r.info.MaxReplicaCount, Envs: envs,
		AtomicIdempotent: r.info.AtomicIdempotent != nil && *r.info.AtomicIdempotent,
	})
	return err
}

// repeat calls f in the background after each interval, until stop is called.
func repeat(ctx context.Context, interval time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for pause(ctx, interval) {
			f(ctx)
		}
	})
	return func() { cancel(); running.Wait() }
}

func (r *replacement) fillAndExchange() error {
	defer r.close()
	if _, err := r.step(r.Ctx, proto.ReplaceRenew); err != nil {
		return err
	}
	if err := r.fill(&r.info); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		ctx, cancel := context.WithTimeout(r.Ctx, blockTimeout)
		err := r.exchange(ctx)
		late := ctx.Err() != nil && r.Ctx.Err() == nil
		cancel()
		if err == nil || !late && !errors.Is(err, proto.ErrTryAgain) || attempt == exchangeAttempts {
			return err
		}
		if _, err := r.step(r.Ctx, proto.ReplaceRelease); err != nil {
			return err
		}
		if err := awaitSplit(r.Call, r.table); err != nil {
			return err
		}
		if err := r.follow(r.Ctx, false); err != nil {
			return err
		}
	}
}

// exchange blocks clients, copies their last writes, and exchanges the tables.
func (r *replacement) exchange(ctx context.Context) error {
	lease, err := r.step(ctx, proto.ReplaceBlock)
	if err != nil {
		return err
	}
	r.lease.Store(lease)
	if err := r.awaitBlock(ctx, r.from, r.info.AppID, proto.ClientBlock{Lease: lease}); err != nil {
		return err
	}
	if err := r.drain(ctx); err != nil {
		return err
	}
	// Reads are refused too: no client may read the old table while others write to the new one.
	if _, err := r.step(ctx, proto.ReplaceSeal); err != nil {
		return err
	}
	sealed := proto.ClientBlock{Lease: lease, Reads: true}
	if err := r.awaitBlock(ctx, r.from, r.info.AppID, sealed); err != nil {
		return err
	}
	if err := r.awaitBlock(ctx, r.to, r.copyID, sealed); err != nil {
		return err
	}
	_, err = r.step(ctx, proto.ReplaceExchange)
	return err
}

// awaitBlock returns when every primary of a table enforces a block.
func (r *replacement) awaitBlock(ctx context.Context, t *clientlib.Table, id int32, want proto.ClientBlock) error {
	// The client may have missed a split. The children of a later split are blocked from the start.
	cfg, err := r.admin.Client().QueryConfig(ctx, t.Name())
	if err != nil {
		return err
	}
	for part, checked := int32(0), time.Now(); part < cfg.PartitionCount; {
		req := proto.ChangesRequest{AskBlock: true, Follow: part + 1}
		result, err := t.ExecOn(ctx, id, proto.CodeChanges, uint64(part), proto.AppendArgs(nil, &req, 1))
		var resp proto.ChangesResponse
		if err == nil {
			err = proto.UnmarshalArgs(result, &resp)
		}
		switch {
		case err != nil:
			return err
		case resp.Block != nil && *resp.Block == want:
			part++
		case !pause(ctx, blockPoll):
			return fmt.Errorf("partition %d of table %s still admits clients: %w", part, t.Name(), ctx.Err())
		case time.Since(checked) > renewInterval:
			if checked = time.Now(); r.leaseEnded(ctx) {
				return fmt.Errorf("the block on clients has ended: %w", proto.ErrTryAgain)
			}
		}
	}
	return nil
}

func (r *replacement) leaseEnded(ctx context.Context) bool {
	tables, err := r.tables(ctx)
	return err == nil && proto.ClientBlockOf(tables[r.table].Envs).Lease != r.lease.Load()
}
