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
	"pegasus/clientlib/internal/shell/jobcmd"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/netcore/proto"
)

// A merge or layout change copies a table while clients write, and then applies the writes made
// meanwhile. Clients are blocked only when the remaining writes will take a fraction of a second,
// under a lease that the meta servers end if the shell stops. One meta command exchanges the tables
// if the lease still holds. Clients find the new table by themselves.

const (
	// renewInterval is a sixth of the lease's term.
	renewInterval = 500 * time.Millisecond
	// takeOverTimeout is how long a rerun waits for the copy of a dead shell to count as abandoned.
	takeOverTimeout = 6 * time.Second
	// A block on clients is released if the last writes are not copied within drainTimeout, or the
	// tables not exchanged within blockTimeout.
	drainTimeout = time.Second
	blockTimeout = 2 * time.Second
	// exchangeAttempts is the number of leases that a replacement may use.
	exchangeAttempts = 3
	// overrunPause lets clients recover from a block that was released.
	overrunPause = 3 * time.Second
	// stepPause separates the attempts to reach the meta leader.
	stepPause = 100 * time.Millisecond
	// blockPoll is the pause before a primary is asked again whether it enforces a block.
	blockPoll = 5 * time.Millisecond
	// blockQueries is the number of primaries that are asked at a time.
	blockQueries = 64
)

// replacement replaces a table by a copy with other partitions or another layout.
type replacement struct {
	copier
	info   proto.AppInfo // of the original
	layout string

	admin admin.Admin
	lease atomic.Int64
	// blockedAt is when the latest block was requested, and blocked how long it has lasted.
	blockedAt time.Time
	blocked   time.Duration
}

// newReplacement returns a replacement that would keep the table's layout.
func newReplacement(c *cli.Call, table string) (*replacement, error) {
	r := &replacement{copier: copier{Call: c, table: table}}
	line := jobcmd.ProgressLine(c)
	line.Table, r.progress = table, line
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

// summary ends the message of a completed replacement.
func (r *replacement) summary() string {
	text := fmt.Sprintf("`recall %d` brings the old one back, as table %s", r.info.AppID, proto.ReplacedName(r.table))
	if r.blocked > 0 {
		text = fmt.Sprintf("clients were blocked for %d ms; %s", r.blocked.Milliseconds(), text)
	}
	return text
}

// step has the meta servers carry out a step under the current lease. Every step is safe to repeat.
func (r *replacement) step(ctx context.Context, step proto.ReplaceStep) (lease int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	for {
		lease, err = r.admin.ReplaceTable(ctx, proto.ReplaceRequest{Step: step, Table: r.info.AppID, Copy: r.copyID, Lease: r.lease.Load()})
		if !isTransient(err) || !pause(ctx, stepPause) {
			return lease, err
		}
	}
}

// run replaces the table, or leaves it as it was.
func (r *replacement) run() error {
	if err := r.awaitRestore(); err != nil {
		return err
	}
	if err := awaitSplit(r.Call, r.table); err != nil { // a new feed would wait without a reason
		return err
	}
	switch err := r.prepare(); {
	case errors.Is(err, proto.ErrNotImplemented) && r.layout == r.info.RedisLayout():
		return (&stepwiseMerge{replacement: r}).run()
	case errors.Is(err, proto.ErrNotImplemented):
		return fmt.Errorf("the layout cannot be changed: %w", err)
	case err != nil:
		return err
	}
	if err := r.createCopy(); err != nil {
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

// createCopy creates a batched copy, unless the cluster's version is too low for that setting.
func (r *replacement) createCopy() error {
	// The copy gets the other settings at the exchange.
	envs := r.settings("rocksdb.", "replica_access_controller.", "backup.")
	envs[proto.EnvCopyOf], envs[proto.EnvBatched] = strconv.Itoa(int(r.info.AppID)), "true"
	err := r.create(envs)
	r.batched = err == nil
	if !errors.Is(err, proto.ErrInvalidParameters) {
		return err
	}
	if err := r.prepare(); err != nil { // a new meta leader also refuses the copy
		return err
	}
	delete(envs, proto.EnvBatched)
	return r.create(envs)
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
	if _, err := r.step(r.Ctx, proto.ReplaceRenew); err != nil && !errors.Is(err, proto.ErrTryAgain) {
		return err
	}
	if err := r.fill(&r.info); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		if err := r.block(); err != nil {
			return err
		}
		err := r.exchange()
		r.blocked = time.Since(r.blockedAt)
		overrun := errors.Is(err, errOverrun)
		switch {
		case !overrun && !errors.Is(err, proto.ErrTryAgain):
			return err
		case attempt == exchangeAttempts:
			return fmt.Errorf("the table is unchanged after %d attempts at the exchange: %w", attempt, err)
		}
		if _, err := r.step(r.Ctx, proto.ReplaceRelease); err != nil {
			return err
		}
		r.progress.Erase()
		fmt.Fprintf(r.Opt.Err, "note: clients continue, and the exchange will be tried again: %v\n", err)
		if overrun {
			if err := r.followFor(overrunPause, ""); err != nil {
				return err
			}
		}
	}
}

// block begins a lease once the copy has caught up and the meta servers agree.
func (r *replacement) block() error {
	for {
		if err := r.followSplit(); err != nil {
			return err
		}
		if err := r.catchUp(blockGoal); err != nil {
			return err
		}
		r.blockedAt = time.Now()
		lease, err := r.step(r.Ctx, proto.ReplaceBlock)
		if !errors.Is(err, proto.ErrTryAgain) {
			r.lease.Store(lease)
			return err
		}
		if err := r.followFor(waitPause, "waiting: "+err.Error()); err != nil {
			return err
		}
	}
}

var errOverrun = errors.New("the block on clients took too long")

// exchange copies the last writes of the blocked table, and exchanges the tables.
func (r *replacement) exchange() error {
	ctx, cancel := context.WithTimeout(r.Ctx, blockTimeout)
	defer cancel()
	draining, cancelDrain := context.WithTimeout(ctx, drainTimeout)
	defer cancelDrain()
	err := r.awaitBlock(draining, r.from, r.info.AppID, proto.ClientBlock{Lease: r.lease.Load()})
	if err == nil {
		err = r.drain(draining)
	}
	if err != nil {
		return r.markOverrun(draining, err)
	}
	return r.markOverrun(ctx, r.sealAndExchange(ctx))
}

// markOverrun adds errOverrun to the error of a step that ran out of time. A client gives up a
// little before its deadline.
func (r *replacement) markOverrun(ctx context.Context, err error) error {
	if err != nil && r.Ctx.Err() == nil && (ctx.Err() != nil || isTransient(err)) {
		return fmt.Errorf("%w: %w", errOverrun, err)
	}
	return err
}

func (r *replacement) sealAndExchange(ctx context.Context) error {
	// Reads are refused too: no client may read the old table while others write to the new one.
	if _, err := r.step(ctx, proto.ReplaceSeal); err != nil {
		return err
	}
	sealed := proto.ClientBlock{Lease: r.lease.Load(), Reads: true}
	if err := r.awaitBlock(ctx, r.from, r.info.AppID, sealed); err != nil {
		return err
	}
	if err := r.awaitBlock(ctx, r.to, r.copyID, sealed); err != nil {
		return err
	}
	_, err := r.step(ctx, proto.ReplaceExchange)
	return err
}

// awaitBlock returns when every primary of a table enforces a block.
func (r *replacement) awaitBlock(ctx context.Context, t *clientlib.Table, id int32, want proto.ClientBlock) error {
	// The client may have missed a split. The children of a later split are blocked from the start.
	cfg, err := r.admin.Client().QueryConfig(ctx, t.Name())
	if err != nil {
		return err
	}
	if id == r.copyID && r.batched && cfg.PartitionCount != r.partitions { // batches may have gone astray
		return fmt.Errorf("table %s was split while it was filled", t.Name())
	}
	parts := make([]int, cfg.PartitionCount)
	for i := range parts {
		parts[i] = i
	}
	return sweep.EachPart(ctx, parts, blockQueries, func(ctx context.Context, part int) error {
		args := proto.AppendArgs(nil, &proto.ChangesRequest{AskBlock: true, Follow: int32(part) + 1}, 1)
		for {
			result, err := t.ExecOn(ctx, id, proto.CodeChanges, uint64(part), args)
			var resp proto.ChangesResponse
			if err == nil {
				err = proto.UnmarshalArgs(result, &resp)
			}
			if err != nil || resp.Block != nil && *resp.Block == want {
				return err
			}
			if !pause(ctx, blockPoll) {
				return fmt.Errorf("table %s still admits clients: %w", t.Name(), ctx.Err())
			}
		}
	}, func(int) {})
}
