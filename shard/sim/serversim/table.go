package serversim

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
)

// The tables, by their database numbers. The workloads share the first two.
const (
	nativeTable   = iota // keeps its layout, so that Go clients find the Redis strings
	changingTable        // the user reader may not write it
	walkedTable          // has only the keys of the walker, and exists only with it
	tableCount
	sharedTables = walkedTable
)

var tableNames = [tableCount]string{"native", "changing", "walked"}

// The users. Without logins, both may do everything.
const writer, reader, password = "writer", "reader", "a simulated password"

const forever = time.Duration(math.MaxInt64)

// table is the operator's knowledge of a table.
type table struct {
	name       string
	partitions int32
	// spans has the layouts that the table has had. Two overlap while one may replace the other.
	spans []layoutSpan
}

type layoutSpan struct {
	layout   string
	from, to time.Duration
}

// layout returns the last layout that the table is known to have had.
func (t *table) layout() string {
	return t.spans[slices.IndexFunc(t.spans, func(s layoutSpan) bool { return s.to == forever })].layout
}

// mayHave reports whether the table may have had one of some layouts during a time.
func (t *table) mayHave(from, to time.Duration, layouts ...string) bool {
	return slices.ContainsFunc(t.spans, func(s layoutSpan) bool {
		return s.from <= to && from <= s.to && slices.Contains(layouts, s.layout)
	})
}

// has reports whether the table has had one layout throughout a time.
func (t *table) has(from, to time.Duration, layout string) bool {
	return !slices.ContainsFunc(t.spans, func(s layoutSpan) bool { return s.from <= to && from <= s.to && s.layout != layout })
}

// joinsTags reports whether keys of several hash tags could be used together throughout a time.
func (t *table) joinsTags(from, to time.Duration) bool {
	return !t.mayHave(from, to, none, proto.LayoutSlots)
}

func (w *world) createTables() bool {
	if w.cluster.Logins && !w.must("progress", "the creation of the users", time.Minute, w.createUsers) {
		return false
	}
	w.audits = append(w.audits, w.checkStores)
	return w.createTable(nativeTable) && w.createTable(changingTable)
}

func (w *world) createUsers(ctx context.Context) error {
	a, both := w.cluster.Admin, []string{"read", "write"}
	return errors.Join(
		a.SetPassword(ctx, writer, password), a.SetPassword(ctx, reader, password),
		a.Grant(ctx, admin.Grant{To: writer, On: "*", Rights: append(both, "settings", "control")}),
		a.Grant(ctx, admin.Grant{To: writer, On: admin.TheCluster, Rights: []string{"metrics", "settings", "control"}}),
		a.Grant(ctx, admin.Grant{To: reader, On: tableNames[nativeTable], Rights: both}),
		a.Grant(ctx, admin.Grant{To: reader, On: tableNames[changingTable], Rights: both[:1]}))
}

func (w *world) createTable(i int) bool {
	t := &table{name: tableNames[i], partitions: w.partitions[i], spans: []layoutSpan{{w.layouts[i], 0, forever}}}
	spec := clientlib.TableSpec{Name: t.name, Partitions: t.partitions, IfMissing: true, Envs: map[string]string{"redis.notify_keyspace_events": "Ex"}}
	if w.layouts[i] != none {
		spec.Envs[proto.EnvRedisLayout] = w.layouts[i]
	}
	if w.local != nil {
		spec.Envs[proto.EnvLocalReads] = "true"
	}
	w.tables[i] = t
	return w.must("progress", "the creation of "+t.name, time.Minute, func(ctx context.Context) error {
		_, err := w.cluster.Client.CreateTable(ctx, spec)
		return cmp.Or(err, w.cluster.Client.WaitHealthy(ctx, t.name, 3))
	})
}

// healthy waits until all partitions have all their members, and no split is in progress.
func (w *world) healthy(ctx context.Context) error {
	for _, t := range w.tables {
		if t == nil {
			continue
		}
		if err := w.cluster.Client.WaitHealthy(ctx, t.name, 3); err != nil {
			return err
		}
	}
	return nil
}

// checkStores lets the cluster compare its replicas, and the records of its Redis keys.
func (w *world) checkStores() {
	command, name := pick(w.newRandom(), "check_replicas", "check_keys"), pick(w.newRandom(), tableNames[:sharedTables]...)
	var out string
	err := w.call(recoveryTime, func(ctx context.Context) (err error) {
		out, err = w.cluster.Shell(ctx, command, name, "--wait")
		return err
	})
	if err != nil {
		w.fail("stores", "%s %s: %v\n%s", command, name, err, out)
	}
}
