package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/netcore/proto"
)

// A merge copies a table to one with fewer partitions while clients write, and then applies the
// writes made meanwhile. Writes are blocked only during the final catch-up, until the new table has
// the old one's name. Clients find the new table by themselves.

const (
	envDeny = "replica.deny_client_request"
	// mergeLag is the maximum lag of the copy when writes are blocked.
	mergeLag = time.Second
	// mergeBatch is the number of changes written at a time. Only the last change of a record is
	// written.
	mergeBatch = 2000
	// denyTimeout is how long the servers may take to start refusing clients.
	denyTimeout = 10 * time.Second
)

func mergeCommand(s *cli.Shell) *cobra.Command {
	var to int32
	cmd := s.Command(cli.GroupTables, "merge <table>", "give a table fewer partitions: it is copied while it serves", func(c *cli.Call, args []string) error {
		m := merge{Call: c, table: args[0], copy: args[0] + "_merging", old: args[0] + "_merged", partitions: to}
		if err := m.check(); err != nil {
			return err
		}
		if err := c.Permit("Writes to table %s will wait for a few seconds at the end.", m.table); err != nil {
			return err
		}
		return m.run()
	})
	cmd.Flags().Int32Var(&to, "to", 0, "number of partitions; default: half as many as now")
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteDanger)
}

type merge struct {
	*cli.Call
	table, copy, old string
	partitions       int32
	info             proto.AppInfo

	from, to *clientlib.Table
	feed     *clientlib.Changes
	denied   bool // the servers may be refusing clients
}

// check refuses tables that cannot be merged.
func (m *merge) check() error {
	return m.Ask(func(ctx context.Context, a admin.Admin) error {
		tables, err := a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
		if err != nil {
			return err
		}
		found := false
		for _, t := range tables {
			switch t.AppName {
			case m.table:
				m.info, found = t, true
			case m.copy, m.old:
				return fmt.Errorf("table %s is left from an earlier merge: drop it first", t.AppName)
			}
		}
		if !found {
			return cli.MissingTableError(m.table)
		}
		if m.partitions == 0 {
			m.partitions = m.info.PartitionCount / 2
		}
		if n := m.partitions; n < 1 || n >= m.info.PartitionCount || n&(n-1) != 0 {
			return cli.Usagef("--to=%d: the table has %d partitions; want a smaller power of two", n, m.info.PartitionCount)
		}
		dups, err := a.Duplications(ctx, m.table)
		if err == nil && len(dups) > 0 {
			err = fmt.Errorf("table %s is duplicated to other clusters: remove the duplication first, and add it again afterwards", m.table)
		}
		return err
	})
}

// run copies the table and then checks the outcome, even after an interrupt or a lost answer: one
// of the two tables must have the name, and clients must not stay blocked.
func (m *merge) run() error {
	client, err := m.Connect()
	if err != nil {
		return err
	}
	envs := maps.Clone(m.info.Envs)
	delete(envs, envDeny)
	// An interrupt must not abandon the request: its table would be left behind.
	id, err := client.CreateTable(context.WithoutCancel(m.Ctx), clientlib.TableSpec{
		Name: m.copy, Partitions: m.partitions, Replicas: m.info.MaxReplicaCount, Envs: envs,
		AtomicIdempotent: m.info.AtomicIdempotent != nil && *m.info.AtomicIdempotent,
	})
	if err != nil {
		return err
	}
	moved := m.move(client)
	ctx, cancel := context.WithTimeout(context.Background(), m.Timeout)
	defer cancel()
	a := admin.New(client)
	tables, err := a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
	if err != nil {
		return errors.Join(moved, fmt.Errorf("see with `ls` which of %s, %s and %s are there: %w", m.table, m.copy, m.old, err))
	}
	ids := map[string]int32{}
	for _, t := range tables {
		ids[t.AppName] = t.AppID
	}
	if ids[m.table] != id {
		return errors.Join(moved, m.undo(ctx, a, ids))
	}
	if err := m.dropOld(ctx, a); err != nil {
		return fmt.Errorf("table %s has %d partitions now, but the old one, %s, cannot be dropped: %w", m.table, m.partitions, m.old, err)
	}
	return m.Done("table %s has %d partitions; `recall %d` brings the old one back, as table %s", m.table, m.partitions, m.info.AppID, m.old)
}

// dropOld drops the replaced table. If a split of it began during the merge, that has to end first.
func (m *merge) dropOld(ctx context.Context, a admin.Admin) error {
	if err := a.DropTable(ctx, m.old, 0); !errors.Is(err, proto.ErrSplitting) {
		return err
	}
	if err := awaitSplit(m.Call, m.old); err != nil {
		return err
	}
	return m.Ask(func(ctx context.Context, a admin.Admin) error { return a.DropTable(ctx, m.old, 0) })
}

// undo leaves the table as it was.
func (m *merge) undo(ctx context.Context, a admin.Admin, ids map[string]int32) error {
	if ids[m.table] == 0 && ids[m.old] == m.info.AppID {
		if err := a.RenameTable(ctx, m.old, m.table); err != nil {
			return fmt.Errorf("the table is called %s now: %w", m.old, err)
		}
	}
	var err error
	if was, ok := m.info.Envs[envDeny]; m.denied && ok {
		err = a.SetEnvs(ctx, m.table, map[string]string{envDeny: was})
	} else if m.denied {
		err = a.DelEnvs(ctx, m.table, envDeny)
	}
	return errors.Join(err, a.DropTable(ctx, m.copy, 0))
}

// move copies everything and gives the copy the name of the table.
func (m *merge) move(client *clientlib.Client) (err error) {
	if err := client.WaitHealthy(m.Ctx, m.copy, int(m.info.MaxReplicaCount)); err != nil {
		return err
	}
	if m.from, err = client.OpenTable(m.Ctx, m.table); err != nil {
		return err
	}
	if m.to, err = client.OpenTable(m.Ctx, m.copy); err != nil {
		return err
	}
	if m.feed, err = m.from.Changes(m.Ctx, nil); err != nil {
		return err
	}
	defer func() { _ = m.feed.Close() }() // always nil
	if err := m.copyAll(); err != nil {
		return err
	}
	if err := m.follow(false); err != nil {
		return err
	}
	if err := m.deny("reconfig*write"); err != nil {
		return err
	}
	// The client may have missed a split. The children of a later split refuse writes from the start.
	partitions, err := partitionCount(m.Call, m.table)
	if err != nil {
		return err
	}
	if err := m.awaitDenied(uint64(partitions)); err != nil {
		return err
	}
	// A feed that starts now has reached its end when every partition reports no more changes.
	rest, err := m.from.Changes(m.Ctx, m.feed.Token())
	if err != nil {
		return err
	}
	_ = m.feed.Close()
	m.feed = rest
	if err := m.follow(true); err != nil {
		return err
	}
	// Reads are refused too: no client may read the old table while others write to the new one.
	if err := m.deny("reconfig*all"); err != nil {
		return err
	}
	return m.Ask(func(ctx context.Context, a admin.Admin) error {
		if err := a.RenameTable(ctx, m.table, m.old); err != nil {
			return err
		}
		return a.RenameTable(ctx, m.copy, m.table)
	})
}

// deny makes the servers refuse clients, which then query the meta servers again.
func (m *merge) deny(what string) error {
	m.denied = true
	return m.Ask(func(ctx context.Context, a admin.Admin) error {
		return a.SetEnvs(ctx, m.table, map[string]string{envDeny: what})
	})
}

// copyAll copies the existing records. Concurrent changes arrive through the feed. A split ends the
// scan, which starts over once: the feed cannot follow from two splits behind.
func (m *merge) copyAll() error {
	if err := m.scan(); !errors.Is(err, clientlib.ErrPartitionsChanged) {
		return err
	}
	if err := awaitSplit(m.Call, m.table); err != nil {
		return err
	}
	return m.scan()
}

// scan copies the records of all partitions, and fails if their number changes meanwhile.
func (m *merge) scan() error {
	r := sweep.Request{WithTTL: true, Batch: 500}
	k := datacmd.CopyFlags{Table: m.copy}
	var copied, skipped atomic.Int64
	parts := sweep.All(m.from)
	bar := datacmd.Bar(m.Call, "copying", parts, &r, false)
	defer bar.Stop()
	err := sweep.Table(m.Ctx, m.from, r, parts, sweep.Parallel, func(_ int, rows []*clientlib.Record) error {
		bar.Items(len(rows))
		return datacmd.InFlight(m.Call, datacmd.Writers, func(start func(func(context.Context) error) error) error {
			return datacmd.CopyRows(m.to, &k, rows, &copied, &skipped, start)
		})
	}, func(int) { bar.Part() })
	if err == nil && m.from.Partitions() != len(parts) { // split before the scanners were made
		return clientlib.ErrPartitionsChanged
	}
	return err
}

// follow applies the feed's changes until its end, or until it has nearly caught up: the available
// changes fill no batch, or are recent.
func (m *merge) follow(toEnd bool) error {
	for {
		latest, last, err := m.gather()
		if err != nil {
			return err
		}
		err = datacmd.InFlight(m.Call, datacmd.Writers, func(start func(func(context.Context) error) error) error {
			for _, change := range latest {
				if err := start(func(ctx context.Context) error { return m.apply(ctx, change) }); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil || m.feed.AtEnd() || !toEnd && (len(latest) < mergeBatch || time.Since(last) < mergeLag) {
			return err
		}
	}
}

// gather reads changes from the feed while they keep arriving, and keeps the last one of each
// record.
func (m *merge) gather() (latest map[string]*clientlib.Change, last time.Time, err error) {
	latest = map[string]*clientlib.Change{}
	ctx, cancel := context.WithTimeout(m.Ctx, 200*time.Millisecond)
	defer cancel()
	for len(latest) < mergeBatch {
		change, err := m.feed.Next(ctx)
		if err != nil {
			if m.Ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
				err = nil
			}
			return latest, last, err
		}
		latest[fmt.Sprintf("%d %s%s", len(change.HashKey), change.HashKey, change.SortKey)] = change
		last = change.Time
	}
	return latest, last, nil
}

func (m *merge) apply(ctx context.Context, change *clientlib.Change) error {
	if change.Deleted {
		return m.to.Del(ctx, change.HashKey, change.SortKey)
	}
	return m.to.SetUntil(ctx, change.HashKey, change.SortKey, change.Value, change.Expires)
}

// awaitDenied returns when no partition accepts writes. It probes with conditional writes whose
// condition never holds: no value is less than the empty one.
func (m *merge) awaitDenied(count uint64) error {
	all, cancel := context.WithTimeout(m.Ctx, denyTimeout)
	defer cancel()
	refused := make([]bool, count)
	for left, i := count, 0; left > 0; i++ {
		key := fmt.Appendf(nil, "merge-%d", i)
		part := proto.KeyHash(key) % count
		if refused[part] {
			continue
		}
		for !refused[part] {
			ctx, cancel := context.WithTimeout(all, 100*time.Millisecond)
			_, err := m.from.CheckAndSet(ctx, key, nil, clientlib.CheckTypeBytesLess, nil, nil, nil, &clientlib.CheckAndSetOptions{})
			cancel()
			if all.Err() != nil {
				return fmt.Errorf("partition %d still takes writes: %w", part, err)
			}
			refused[part] = errors.Is(err, proto.ErrInvalidState)
		}
		left--
	}
	return nil
}
