package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
)

const (
	envDeny = "replica.deny_client_request"
	// denyTimeout is how long the servers may take to start refusing clients.
	denyTimeout = 10 * time.Second
)

// stepwiseMerge is a merge below cluster version 6. It blocks clients with a table setting and
// renames the tables one by one, so only the shell can undo these steps.
type stepwiseMerge struct {
	*replacement
	denied bool // the servers may be refusing clients
}

// check refuses tables that cannot be merged.
func (m *stepwiseMerge) check() error {
	tables, err := m.tables(m.Ctx)
	if err != nil {
		return err
	}
	for _, name := range []string{proto.CopyName(m.table), proto.ReplacedName(m.table)} {
		if _, left := tables[name]; left {
			return fmt.Errorf("table %s is left from an earlier merge: drop it first", name)
		}
	}
	return m.Ask(func(ctx context.Context, a admin.Admin) error {
		dups, err := a.Duplications(ctx, m.table)
		if err == nil && len(dups) > 0 {
			err = fmt.Errorf("table %s is duplicated to other clusters: remove the duplication first, and add it again afterwards", m.table)
		}
		return err
	})
}

// run copies the table and then checks the outcome, even after an interrupt or a lost answer: one
// of the two tables must have the name, and clients must not stay blocked.
func (m *stepwiseMerge) run() error {
	if err := m.check(); err != nil {
		return err
	}
	fmt.Fprintf(m.Opt.Err, "note: below cluster version 6 the exchange is not atomic: if the shell is killed at the end, delete %s from the table's settings\n", envDeny)
	envs := m.settings("")
	delete(envs, envDeny)
	if err := m.create(envs); err != nil {
		return err
	}
	moved := m.move()
	ctx, cancel := context.WithTimeout(context.Background(), m.Timeout)
	defer cancel()
	old := proto.ReplacedName(m.table)
	tables, err := m.tables(ctx)
	if err != nil {
		return errors.Join(moved, fmt.Errorf("see with `ls` which of %s, %s and %s are there: %w", m.table, proto.CopyName(m.table), old, err))
	}
	if tables[m.table].AppID != m.copyID {
		return errors.Join(moved, m.undo(ctx, m.admin, tables))
	}
	if err := m.dropOld(ctx, m.admin); err != nil {
		return fmt.Errorf("table %s has %d partitions now, but the old one, %s, cannot be dropped: %w", m.table, m.partitions, old, err)
	}
	return nil
}

// move copies everything and gives the copy the name of the table.
func (m *stepwiseMerge) move() error {
	defer m.close()
	if err := m.fill(&m.info); err != nil {
		return err
	}
	if err := m.catchUp(blockGoal); err != nil {
		return err
	}
	if err := m.deny("reconfig*write"); err != nil {
		return err
	}
	// The client may have missed a split. Children of a later split refuse writes from the start.
	partitions, err := partitionCount(m.Call, m.table)
	if err != nil {
		return err
	}
	if err := m.awaitDenied(uint64(partitions)); err != nil {
		return err
	}
	if err := m.drain(m.Ctx); err != nil {
		return err
	}
	// Reads are refused too: no client may read the old table while others write to the new one.
	if err := m.deny("reconfig*all"); err != nil {
		return err
	}
	return m.Ask(func(ctx context.Context, a admin.Admin) error {
		if err := a.RenameTable(ctx, m.table, proto.ReplacedName(m.table)); err != nil {
			return err
		}
		return a.RenameTable(ctx, proto.CopyName(m.table), m.table)
	})
}

// dropOld drops the replaced table. If a split of it began during the merge, that has to end first.
func (m *stepwiseMerge) dropOld(ctx context.Context, a admin.Admin) error {
	if err := a.DropTable(ctx, proto.ReplacedName(m.table), 0); !errors.Is(err, proto.ErrSplitting) {
		return err
	}
	if err := awaitSplit(m.Call, proto.ReplacedName(m.table)); err != nil {
		return err
	}
	return m.Ask(func(ctx context.Context, a admin.Admin) error {
		return a.DropTable(ctx, proto.ReplacedName(m.table), 0)
	})
}

// undo leaves the table as it was.
func (m *stepwiseMerge) undo(ctx context.Context, a admin.Admin, tables map[string]proto.AppInfo) error {
	if tables[m.table].AppID == 0 && tables[proto.ReplacedName(m.table)].AppID == m.info.AppID {
		if err := a.RenameTable(ctx, proto.ReplacedName(m.table), m.table); err != nil {
			return fmt.Errorf("the table is called %s now: %w", proto.ReplacedName(m.table), err)
		}
	}
	var err error
	if was, ok := m.info.Envs[envDeny]; m.denied && ok {
		err = a.SetEnvs(ctx, m.table, map[string]string{envDeny: was})
	} else if m.denied {
		err = a.DelEnvs(ctx, m.table, envDeny)
	}
	return errors.Join(err, a.DropTable(ctx, proto.CopyName(m.table), 0))
}

// deny makes the servers refuse clients, which then query the meta servers again.
func (m *stepwiseMerge) deny(what string) error {
	m.denied = true
	return m.Ask(func(ctx context.Context, a admin.Admin) error {
		return a.SetEnvs(ctx, m.table, map[string]string{envDeny: what})
	})
}

// awaitDenied returns when no partition accepts writes. It probes with conditional writes whose
// condition never holds: no value is less than the empty one.
func (m *stepwiseMerge) awaitDenied(count uint64) error {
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
