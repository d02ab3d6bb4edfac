package serversim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/sim/simcluster"
)

// operator changes the tables, one operation after the other.
type operator struct {
	*world
	rand  random
	index int // of the table of the current operation
	table *table
}

var allOperations = []func(*operator){
	(*operator).split, (*operator).merge, (*operator).setLayout, (*operator).setLayout, (*operator).rename, (*operator).drop,
	(*operator).throttle, (*operator).deny, (*operator).movePrimaries, (*operator).moveReplica, (*operator).inspect,
}

func startOperations(w *world) {
	defer startAdministration(w)
	if len(w.operations) == 0 {
		return
	}
	w.spawn(&w.troublemakers, func(r random) {
		for w.stormGoesOn(r.between(0, 1500*time.Millisecond)) {
			if i := r.IntN(tableCount); w.tables[i] != nil {
				pick(r, w.operations...)(&operator{w, r, i, w.tables[i]})
			}
		}
	})
}

// shell runs a command, which only a fault or small limits may keep from succeeding.
func (o *operator) shell(args ...string) {
	err := o.call(recoveryTime, func(ctx context.Context) error {
		_, err := o.cluster.Shell(ctx, args...)
		return err
	})
	if err == nil {
		o.Counts["completed "+args[0]]++
		return
	}
	o.note("%v fails: %v", args, err)
	if len(o.faults) == 0 && !o.small {
		o.fail("progress", "%v fails without a fault: %v", args, err)
	}
}

// find returns the table with a name, or an error.
func (o *operator) find(ctx context.Context, name string) (proto.AppInfo, error) {
	apps, err := o.cluster.Client.ListTables(ctx, proto.AppAvailable)
	i := slices.IndexFunc(apps, func(a proto.AppInfo) bool { return a.AppName == name })
	if i < 0 {
		return proto.AppInfo{}, cmp.Or(err, fmt.Errorf("there is no table %s", name))
	}
	return apps[i], nil
}

// look reads the table after a command whose outcome may be unknown.
func (o *operator) look() (app proto.AppInfo) {
	o.must("progress", "the lookup of "+o.table.name, recoveryTime, func(ctx context.Context) (err error) {
		app, err = o.find(ctx, o.table.name)
		return err
	})
	o.table.partitions = app.PartitionCount
	return app
}

func (o *operator) split() {
	if o.table.layout() == proto.LayoutSingle || o.table.partitions >= 16 {
		return
	}
	defer o.disturb(reshaping, "split", o.table.name)()
	o.shell("split", o.table.name, "--wait")
	o.look()
}

func (o *operator) merge() {
	if o.table.partitions == 1 {
		return
	}
	defer o.disturb(reshaping, "merge", o.table.name)()
	o.shell("merge", o.table.name, "--to", fmt.Sprint(o.table.partitions/2), "--yes")
	o.look()
}

// routeAge is how long a port may go by a former layout before it refuses a command by it.
const routeAge = 2 * time.Second

// routeWait is how long a port waits for newer routes before it goes by the ones that it has.
const routeWait = time.Second

// oldestRoutes returns the time from which a port's routes may date when it refuses a request. The
// manual bounds their age only while the meta servers answer.
func (w *world) oldestRoutes(began time.Duration) time.Duration {
	oldest := began
	for _, d := range w.disturbances {
		if d.effects&outage != 0 && began <= d.to && began+routeWait <= w.now() {
			oldest = min(oldest, d.from)
		}
	}
	return oldest
}

func (o *operator) setLayout() {
	if o.index == nativeTable {
		o.index, o.table = changingTable, o.tables[changingTable]
	}
	t, layout := o.table, drawLayout(o.rand, o.index)
	if layout == t.layout() {
		return
	}
	defer o.disturb(reshaping, "set_layout", t.name, layout)()
	t.spans = append(t.spans, layoutSpan{layout, o.now(), forever})
	o.shell("set_layout", t.name, layout, "--partitions", fmt.Sprint(drawPartitions(o.rand, layout)), "--yes")
	now := cmp.Or(o.look().Envs[proto.EnvRedisLayout], none)
	for i := range t.spans {
		if s := &t.spans[i]; s.to == forever && s.layout != now && o.Failure == nil {
			s.to = o.now() + routeAge
		}
	}
}

// change repeats a request until its effect shows, because its outcome may be unknown.
func (o *operator) change(step string, request, check func(context.Context) error) {
	o.must("progress", step+" of "+o.table.name, recoveryTime, func(ctx context.Context) error {
		if err := request(ctx); err != nil && check(ctx) != nil {
			return err
		}
		return nil
	})
}

func (o *operator) exists(name string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := o.find(ctx, name)
		return err
	}
}

func (o *operator) last() {
	o.sleep(o.rand.between(100*time.Millisecond, pick[time.Duration](o.rand, 3, 3, 3, 20)*time.Second))
}

func (o *operator) rename() {
	defer o.disturb(outage|missingTable, "rename", o.table.name)()
	rename := func(from, to string) {
		o.change("the renaming", func(ctx context.Context) error { return o.cluster.Admin.RenameTable(ctx, from, to) }, o.exists(to))
	}
	rename(o.table.name, "renamed")
	o.last()
	rename("renamed", o.table.name)
}

func (o *operator) drop() {
	if o.Counts["loss of replicas"] > 0 {
		return // a recall needs the replicas of the last primaries
	}
	defer o.disturb(outage|delay|missingTable, "drop", o.table.name)()
	name, id := o.table.name, o.look().AppID
	o.change("the drop", func(ctx context.Context) error { return o.cluster.Client.DropTable(ctx, name) }, func(ctx context.Context) error {
		dropped, err := o.cluster.Client.ListTables(ctx, proto.AppDropped)
		if !slices.ContainsFunc(dropped, func(a proto.AppInfo) bool { return a.AppID == id }) {
			return cmp.Or(err, errors.New("it is not dropped"))
		}
		return nil
	})
	o.last()
	o.change("the recall", func(ctx context.Context) error {
		_, err := o.cluster.Admin.RecallTable(ctx, id, name)
		return err
	}, o.exists(name))
}

// setForAWhile gives the table a setting, and removes it again.
func (o *operator) setForAWhile(effects effect, name, key, value string) {
	defer o.disturb(effects, name, o.table.name, key, value)()
	a := o.cluster.Admin
	o.must("progress", "a setting", recoveryTime, func(ctx context.Context) error {
		return a.SetEnvs(ctx, o.table.name, map[string]string{key: value})
	})
	o.last()
	o.must("progress", "the removal of a setting", recoveryTime, func(ctx context.Context) error { return a.DelEnvs(ctx, o.table.name, key) })
}

func (o *operator) throttle() {
	rule := strconv.Itoa(pick(o.rand, 1, 10, 50)*int(o.table.partitions)) + pick(o.rand, "*delay*20", "*delay*200", "*reject*0", "*reject*50")
	o.setForAWhile(outage|delay|shedding, "throttle", pick(o.rand, "replica.write_throttling", "replica.read_throttling"), rule)
}

func (o *operator) deny() {
	o.setForAWhile(outage|delay, "denial", "replica.deny_client_request", pick(o.rand, "timeout*", "reconfig*")+pick(o.rand, "all", "read", "write"))
}

// movePrimaries drains a server and takes it back.
func (o *operator) movePrimaries() {
	s, a := pick(o.rand, o.cluster.Replicas...), o.cluster.Admin
	defer o.disturb(outage, "drain", s.Name)()
	_ = o.call(10*time.Second, func(ctx context.Context) error { // it is refused while other servers are down
		_, err := a.Drain(ctx, s.Address())
		return err
	})
	o.last()
	o.must("progress", "the return of "+s.Name, recoveryTime, func(ctx context.Context) error { return a.Return(ctx, s.Address()) })
}

// moveReplica moves a replica to the other disk of its server. Most guesses are refused.
func (o *operator) moveReplica() {
	app := o.look()
	defer o.disturb(outage|delay, "disk migration", o.table.name)()
	for _, s := range o.cluster.Replicas {
		g, disks := proto.GPID{App: app.AppID, Part: o.rand.Int32N(max(app.PartitionCount, 1))}, some(o.rand, 2, simcluster.DiskTags)
		if o.call(time.Second, func(ctx context.Context) error {
			return o.cluster.Admin.MigrateDisk(ctx, s.Address(), g, disks[0], disks[1])
		}) == nil {
			o.Counts["moved replicas"]++
		}
	}
}

// inspect runs a command that must not affect clients.
func (o *operator) inspect() {
	name := o.table.name
	commands := [][]string{
		{"start_manual_compact", name}, {"check_replicas", name, "--wait"}, {"check_keys", name, "--wait"}, {"-t", name, "count_data", "--precise"},
		{"server_info"}, {"disk_replica"}, {"slow_log"}, {"disk_capacity"}, {"-t", name, "trace", "get", "k", "s"},
	}
	if !o.cluster.Logins { // a login for HTTP needs TLS
		commands = append(commands, []string{"app_stat"}, []string{"server_stat"})
	}
	o.shell(pick(o.rand, commands...)...)
}
