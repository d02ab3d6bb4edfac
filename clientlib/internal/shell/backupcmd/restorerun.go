package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/dupcmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/netcore/proto"
)

// restoreRun plans a restore, prints the plan and carries it out.
type restoreRun struct {
	*cli.Call
	planner
	found     []proto.BackupView // of all clusters, newest first
	plan      *plan
	old       *proto.BackedUpCluster // of plan.cluster; nil without one
	unchecked bool                   // the meta leader is too old to check a restore
	doc       report.Doc
}

func restore(c *cli.Call, r *source, dryRun, wait bool) error {
	run := &restoreRun{Call: c}
	err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
		run.found, err = r.find(ctx, a)
		if err == nil && r.all {
			run.existing, err = a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
		}
		return err
	})
	if err == nil {
		run.history, err = r.oneHistory(slices.Clone(run.found))
	}
	if err != nil {
		return err
	}
	run.source, run.isEmpty = *r, func(table string) bool { return isEmpty(c, table) }
	run.check = func(request *proto.RestoreCheckRequest) (proto.RestoreCheck, error) {
		return run.askCheck(request, dryRun || r.latest)
	}
	var refusal error
	run.plan, refusal = run.planner.plan()
	if run.plan == nil {
		return refusal
	}
	refusal = errors.Join(refusal, run.readCluster())
	run.describe(time.Now())
	switch {
	case dryRun || r.all && refusal != nil:
		return errors.Join(c.Print(&run.doc), refusal)
	case refusal != nil:
		return refusal
	case r.all:
		return run.restoreAll(wait)
	}
	return run.restoreOne(wait)
}

// askCheck has the meta leader check a table. An old leader cannot, which is an error if required.
func (r *restoreRun) askCheck(request *proto.RestoreCheckRequest, required bool) (check proto.RestoreCheck, err error) {
	err = r.Ask(func(ctx context.Context, a admin.Admin) (err error) {
		check, err = a.CheckRestore(ctx, request)
		return err
	})
	if errors.Is(err, errors.ErrUnsupported) && !required {
		r.unchecked = true
	} else if err != nil {
		return check, fmt.Errorf("restore failed: %w", err)
	}
	return check, nil
}

// readCluster reads what the plan restores besides tables.
func (r *restoreRun) readCluster() error {
	b := r.plan.cluster
	if b == nil {
		return nil
	}
	err := r.Ask(func(ctx context.Context, a admin.Admin) (err error) {
		r.old, err = a.BackedUpCluster(ctx, b)
		return err
	})
	if err == nil && r.old.Problem != "" {
		err = errors.New(r.old.Problem)
	}
	if err != nil {
		return fmt.Errorf("nothing was started, because the users, options and policies of backup %d cannot be restored; --tables_only leaves them out: %w", b.ID, err)
	}
	return nil
}

// archiveSpread is how far the ends of healthy archives may be apart.
const archiveSpread = time.Minute

// describe adds the plan to the report, and prints its warnings.
func (r *restoreRun) describe(now time.Time) {
	p := r.plan
	age := func(id int64) time.Duration { return now.Sub(time.UnixMilli(id)) }
	rows := r.doc.Table("plan", "app_name", "old_app_id", "backup_id", "age", "moment", "unused_newer_backups", "action")
	for _, t := range p.tables {
		moment, action := time.UnixMilli(t.base), report.Good("restore")
		if !p.until.IsZero() {
			moment = p.until
		}
		if t.problem != "" {
			action = report.Bad("cannot be restored")
		} else if t.present != 0 {
			action = report.Good(existsAlready)
		}
		rows.Row(t.name, int(t.id), strconv.FormatInt(t.base, 10), age(t.base), momentText(moment), cli.OrNil(t.unused(r.history)), action)
	}
	if len(p.tables) > 0 && isForeign(p.tables[0].backup) && p.tables[0].backup.ClusterUUID != "" {
		fmt.Fprintf(r.Opt.Err, "note: restoring from the backups of another cluster, %s\n", p.tables[0].backup.ClusterUUID)
	}
	if b := r.newerElsewhere(r.found, r.history); b != nil {
		fmt.Fprintf(r.Opt.Err, "warning: cluster %s has a newer backup, %d, which is not used; --old_cluster_uuid selects it\n", clusterOfBackup(b), b.ID)
	}
	if behind := p.furthest.Sub(p.until); p.limitedBy != "" && behind > archiveSpread && len(p.tables) > 1 {
		fmt.Fprintf(r.Opt.Err, "warning: the archive of table %s sets the moment, and others reach %v further; if that table was dropped, use --exclude\n",
			proto.Printable(p.limitedBy), behind.Round(time.Second))
	}
	if r.unchecked {
		fmt.Fprintln(r.Opt.Err, "warning: the plan is not checked, because the meta leader runs a release before 1.7.0")
	}
	if r.all {
		r.describeCluster(age)
	}
}

const existsAlready = "exists already, left as it is"

// describeCluster adds the users, options and policies, and all that the restore leaves out.
func (r *restoreRun) describeCluster(age func(int64) time.Duration) {
	const access = "users and grants"
	p := r.plan
	switch {
	case r.tablesOnly:
		p.omit(access, "all", "--tables_only leaves them out, with options and backup policies")
	case p.cluster == nil:
		p.omit(access, "all", "only a backup with --all has them, with options, backup policies and the list of duplications")
	case r.old == nil: // readCluster has the reason
	case r.old.Items == nil:
		p.omit(access, "all", "the meta leader runs a release before 1.7.0")
	case !slices.ContainsFunc(r.old.Items, func(i proto.RestoreItem) bool { return i.Kind == "user" || i.Kind == "grant" }):
		p.omit(access, "all", fmt.Sprintf("backup %d has none", p.cluster.ID))
	}
	if r.old != nil {
		r.doc.Fields("cluster_state").Set("backup_id", strconv.FormatInt(p.cluster.ID, 10)).Set("age", age(p.cluster.ID))
		r.describeSettings()
	}
	if len(p.omitted) > 0 {
		rows := r.doc.Table("not_restored", "kind", "name", "reason")
		for _, item := range p.omitted {
			rows.Row(item.Kind, item.Name, item.Omitted)
		}
	}
}

// describeSettings lists what comes from the backup of the cluster.
func (r *restoreRun) describeSettings() {
	p := r.plan
	rows := sync.OnceValue(func() *report.Table { return r.doc.Table("cluster_plan", "kind", "name", "action") })
	for _, item := range r.old.Items {
		switch {
		case item.Omitted != "":
			p.omitted = append(p.omitted, item)
		case item.Exists:
			rows().Row(item.Kind, item.Name, existsAlready)
		default:
			rows().Row(item.Kind, item.Name, "add")
		}
	}
	for _, key := range cli.SortedKeys(r.old.Options) {
		rows().Row("option", key, "set to "+r.old.Options[key])
	}
	for _, policy := range r.old.Policies {
		p.omitPolicyTables(&policy)
		if !p.omits("policy", policy.Name) {
			rows().Row("policy", policy.Name, "add if missing")
		}
	}
}

// start starts the restore of a table. The cluster limits its jobs, so --all waits for room.
func (r *restoreRun) start(t *plannedTable) (id int32, err error) {
	for waited := false; ; waited = true {
		err = r.Ask(func(ctx context.Context, a admin.Admin) (err error) {
			id, err = a.Restore(ctx, t.request)
			return err
		})
		if !r.all || !errors.Is(err, proto.ErrBusy) {
			return id, err
		}
		if !waited {
			fmt.Fprintf(r.Opt.Err, "waiting to start table %s: %s\n", proto.Printable(t.name), cli.ErrorText(err))
		}
		if err := r.Sleep(time.Second); err != nil {
			return 0, err
		}
	}
}

// restoreOne prints the plan to the standard error, because scripts read the output. Scripts see it
// only if it has news: an unused backup, or the moment that was found.
func (r *restoreRun) restoreOne(wait bool) error {
	t := &r.plan.tables[0]
	if r.Out.Terminal || r.latest || t.unused(r.history) != "" {
		_ = (&report.Printer{W: r.Opt.Err}).Print(&r.doc) // a note is no reason to fail
	}
	id, err := r.start(t)
	if err != nil {
		return fmt.Errorf("restore failed: %w", err)
	}
	dupcmd.WarnOfDuplication(r.Call, t.name)
	if wait {
		return followRestore(r.Call, t.name)
	}
	return r.Out.Object(fmt.Sprintf("table %s is being restored\n\tnew app_id = %d", t.name, id), "app_name", t.name, "app_id", int(id))
}

// restoreAll restores the parts of the plan that do not exist yet, so that it can be repeated.
func (r *restoreRun) restoreAll(wait bool) error {
	if !r.Out.JSON { // scripts get the plan and the outcome as one object
		if err := r.Print(&r.doc); err != nil {
			return err
		}
		r.doc = report.Doc{}
		r.doc.Text("", "")
	}
	rows := r.doc.Table("restored", "app_name", "old_app_id", "app_id", "result")
	var restoring []string
	var failed error
	ids := map[int32]int32{} // new table IDs by old ID
	for _, t := range r.plan.tables {
		id, result := t.present, existsAlready
		if id == 0 {
			id, failed = r.start(&t)
			result = "is being restored"
		}
		if failed != nil {
			rows.Row(t.name, int(t.id), nil, report.Bad(failed.Error()))
			break
		}
		rows.Row(t.name, int(t.id), int(id), result)
		for _, old := range append(t.replaces, t.id) {
			ids[old] = id
		}
		if t.present != t.id || isForeign(t.backup) { // an earlier run may have left it unfinished
			restoring = append(restoring, t.name)
		}
	}
	if failed == nil && r.old != nil {
		failed = r.restoreCluster(ids)
	}
	if failed != nil {
		again := "repeat the command"
		if r.latest {
			again += " with --time " + momentText(r.plan.until)
		}
		failed = fmt.Errorf("the restore is incomplete; %s: %w", again, failed)
	}
	if err := r.Print(&r.doc); err != nil {
		return err
	}
	if wait && len(restoring) > 0 {
		return errors.Join(failed, followRestore(r.Call, restoring...))
	}
	return failed
}

var errSomeRecord = errors.New("there is a record")

// isEmpty reports whether a table is known to have no record.
func isEmpty(c *cli.Call, table string) bool {
	return c.Ask(func(ctx context.Context, a admin.Admin) error {
		t, err := a.Client().OpenTable(ctx, table)
		if err != nil {
			return err
		}
		return sweep.Table(ctx, t, sweep.Request{Batch: 1, NoValue: true}, sweep.All(t), sweep.Parallel, func(_ int, rows []*clientlib.Record) error {
			if len(rows) > 0 {
				return errSomeRecord
			}
			return nil
		}, func(int) {})
	}) == nil
}

// restoreCluster restores users, grants, options and backup policies. It fails if any of them could
// not be restored. ids has the new table IDs by old ID.
func (r *restoreRun) restoreCluster(ids map[int32]int32) error {
	return r.Ask(func(ctx context.Context, a admin.Admin) error {
		var failed error
		rows := r.doc.Table("settings", "kind", "name", "result")
		result := func(kind, name string, err error) {
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s %s: %w", kind, name, err))
				rows.Row(kind, name, report.Bad(err.Error()))
				return
			}
			rows.Row(kind, name, "restored")
		}
		if slices.ContainsFunc(r.old.Items, func(i proto.RestoreItem) bool { return !i.Exists && i.Omitted == "" }) {
			result("access", "users and grants", a.RestoreUsers(ctx, r.plan.cluster))
		}
		for _, key := range cli.SortedKeys(r.old.Options) {
			result("option", key, a.SetOption(ctx, key, r.old.Options[key]))
		}
		policies := slices.DeleteFunc(r.old.Policies, func(p proto.BackupPolicy) bool { return r.plan.omits("policy", p.Name) })
		if len(policies) == 0 {
			return failed
		}
		now, err := a.BackupPolicies(ctx, 0)
		if err != nil {
			return errors.Join(failed, err)
		}
		for _, p := range policies {
			if slices.ContainsFunc(now.Policys, func(x proto.PolicyEntry) bool { return x.PolicyName == p.Name }) {
				rows.Row("policy", p.Name, existsAlready)
				continue
			}
			result("policy", p.Name, a.AddBackupPolicy(ctx, policyRequest(&p, ids)))
		}
		return failed
	})
}

// policyRequest adds a policy of the old cluster, with the new IDs of its restored tables.
func policyRequest(p *proto.BackupPolicy, ids map[int32]int32) *proto.AddBackupPolicyRequest {
	r := &proto.AddBackupPolicyRequest{
		BackupProviderType: p.Provider, PolicyName: p.Name, BackupIntervalSeconds: p.Interval, BackupHistoryCountToKeep: p.Keep,
		StartTime: p.StartTime, More: &proto.PolicyMore{AllTables: &p.AllTables, Incremental: &p.Incremental, KeepSeconds: &p.KeepSeconds, Disabled: &p.Disabled},
	}
	for _, id := range p.Tables {
		if now := ids[id]; now != 0 {
			r.AppIDs = append(r.AppIDs, now)
		}
	}
	return r
}
