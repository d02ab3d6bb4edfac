package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/proto"
)

// A restore is planned before it changes anything. The planner does no I/O: it knows the cluster
// only through its fields.

// planner plans the restore of one table or of all tables.
type planner struct {
	source
	history  []proto.BackupView // newest first
	existing []proto.AppInfo    // the cluster's tables; only for --all
	check    func(*proto.RestoreCheckRequest) (proto.RestoreCheck, error)
	isEmpty  func(table string) bool
}

// plan says what a restore does. It may start only if no table has a problem.
type plan struct {
	until   time.Time // the moment of all tables; zero: each table has that of its backup
	tables  []plannedTable
	cluster *proto.BackupView // has the users, options and policies; nil: they are not restored
	omitted []proto.RestoreItem
	// In a search for the last shared moment, limitedBy is the table that has decided it, and
	// furthest the last moment of the table that reaches furthest.
	limitedBy string
	furthest  time.Time
}

// plannedTable is a table with the backup that it comes from.
type plannedTable struct {
	name     string // in the new cluster
	id       int32  // in the backup
	backup   *proto.BackupView
	replaces []int32 // other tables that had the name in earlier backups
	late     bool    // all its backups are later than the moment

	request *proto.RestoreRequest
	base    int64 // the backup that the servers read, which differs if they skip a damaged one
	present int32 // its ID, if the cluster has the table already
	problem string
	earlier int64 // see proto.RestoreCheck

	otherMoment bool // the cluster has the table from another moment
}

// momentText formats a moment so that --time reads it back exactly.
func momentText(t time.Time) string { return t.Format(time.RFC3339Nano) }

// plan returns the plan, and the reason why it must not start. The plan is nil if there is none.
func (p *planner) plan() (*plan, error) {
	asked, err := p.at(p.until)
	if err != nil {
		return nil, err
	}
	shared, err := p.lastShared(asked)
	switch {
	case p.latest && err != nil:
		return nil, err
	case p.latest:
		asked = shared
	case err != nil: // the search only serves the advice
		shared = asked
	}
	return asked, p.refusal(asked, shared)
}

// lastShared goes back from a plan until no archive rules out the moment. One step is not enough:
// the end of one archive may lie in a gap of another.
func (p *planner) lastShared(from *plan) (*plan, error) {
	for {
		moment, limitedBy, furthest := from.until, "", from.furthest
		for _, t := range from.tables {
			end := from.until
			if t.earlier > 0 {
				end = time.UnixMicro(t.earlier)
			}
			if end.Before(moment) {
				moment, limitedBy = end, t.name
			}
			if end.After(furthest) && !t.late {
				furthest = end
			}
		}
		if limitedBy == "" {
			return from, nil
		}
		next, err := p.at(moment)
		if err != nil {
			return nil, err
		}
		next.limitedBy, next.furthest = limitedBy, furthest
		from = next
	}
}

// at selects and checks the tables for one moment.
func (p *planner) at(until time.Time) (*plan, error) {
	r := p.source
	r.until = until
	out, err := r.selectTables(p.history)
	if err != nil {
		return nil, err
	}
	total := proto.RestoreCheckRequest{WithCluster: out.cluster != nil}
	var tables []plannedTable
	for _, t := range out.tables {
		t.request, t.base = r.request(&t), t.backup.ID
		at := slices.IndexFunc(p.existing, func(a proto.AppInfo) bool { return a.AppName == t.name })
		if at >= 0 && t.isRestoredAs(&p.existing[at]) {
			t.present = p.existing[at].AppID
			tables = append(tables, t)
			continue
		}
		total.Restore = *t.request
		check, err := p.check(&total)
		if err != nil {
			return nil, err
		}
		t.otherMoment = at >= 0 && t.comesFrom(&p.existing[at])
		t.base, t.problem, t.earlier = cmp.Or(check.Backup, t.base), check.Problem, check.Earlier
		switch {
		case t.late && check.Created >= until.Unix():
			out.omit("table", t.name, "it was created after the moment")
			continue
		case t.late:
			t.problem = "its first backup is later than the moment"
		case at >= 0 && (check.NameTaken || check.Problem == ""):
			t.problem = p.nameConflict(&t, &p.existing[at])
		}
		total.Partitions += check.Partitions
		total.Replicas += check.Replicas
		tables = append(tables, t)
	}
	out.tables = tables
	return out, nil
}

func (p *plan) omit(kind, name, why string) {
	p.omitted = append(p.omitted, proto.RestoreItem{Kind: kind, Name: name, Omitted: why})
}

func (p *plan) omits(kind, name string) bool {
	return slices.ContainsFunc(p.omitted, func(i proto.RestoreItem) bool { return i.Kind == kind && i.Name == name })
}

// omitPolicyTables lists the tables that a policy loses, and leaves out a policy that loses all.
func (p *plan) omitPolicyTables(policy *proto.BackupPolicy) {
	lost := slices.DeleteFunc(slices.Clone(policy.Tables), func(id int32) bool {
		return slices.ContainsFunc(p.tables, func(t plannedTable) bool { return t.id == id || slices.Contains(t.replaces, id) })
	})
	switch {
	case policy.AllTables || len(lost) == 0:
	case len(lost) == len(policy.Tables):
		p.omit("policy", policy.Name, "none of its tables is restored")
	default:
		p.omit("tables of policy", policy.Name, fmt.Sprintf("the old tables %v are not restored; `modify_backup_policy` adds tables", lost))
	}
}

// selectTables returns an unchecked plan.
func (r *source) selectTables(history []proto.BackupView) (*plan, error) {
	first, err := r.pick(history)
	switch {
	case err != nil:
		return nil, err
	case first == nil:
		return nil, r.notFound()
	case !r.all:
		err := r.choose(first)
		return &plan{until: r.until, tables: []plannedTable{{name: r.name(), id: r.tableID, backup: first}}}, err
	}
	out := &plan{until: r.until}
	for _, b := range r.backupsFrom(first, history) {
		out.add(b, !r.precedes(b))
		if b.Cluster && !r.tablesOnly && (out.cluster == nil || r.precedes(b)) {
			out.cluster = b
		}
	}
	out.tables = slices.DeleteFunc(out.tables, func(t plannedTable) bool {
		excluded := slices.Contains(r.exclude, t.name)
		if excluded {
			out.omit("table", t.name, "--exclude names it")
		}
		return excluded
	})
	for _, name := range r.exclude {
		if !slices.ContainsFunc(history, func(b proto.BackupView) bool { return slices.Contains(b.Tables, name) }) {
			return nil, cli.Usagef("--exclude: no backup has a table %q", name)
		}
	}
	for _, t := range out.tables {
		for _, id := range t.replaces {
			out.omit("table", fmt.Sprintf("%s (%d)", t.name, id), fmt.Sprintf("table %d has its name in a later backup, as after a merge", t.id))
		}
	}
	return out, nil
}

// backupsFrom returns the backups that --all draws on, oldest first. A backup of the cluster hides
// the older ones: a table that it lacks had been dropped.
func (r *source) backupsFrom(first *proto.BackupView, history []proto.BackupView) (backups []*proto.BackupView) {
	if r.backup != 0 || r.policy != "" && r.until.IsZero() {
		return []*proto.BackupView{first}
	}
	for i := range history {
		b := &history[i]
		if b.Status != "complete" || !r.inScope(b) {
			continue
		}
		backups = append(backups, b)
		if b.Cluster && r.precedes(b) {
			break
		}
	}
	slices.Reverse(backups)
	return backups
}

// add updates the tables from the next backup, which shows those that were created, renamed or
// replaced. A late backup only reveals tables that no other backup has.
func (p *plan) add(b *proto.BackupView, late bool) {
	for i, name := range b.Tables {
		t := plannedTable{name: name, id: b.TableIDs[i], backup: b, late: late}
		if late && slices.ContainsFunc(p.tables, func(old plannedTable) bool { return old.id == t.id || old.name == name }) {
			continue
		}
		p.tables = slices.DeleteFunc(p.tables, func(old plannedTable) bool {
			switch {
			case old.id == t.id:
				t.replaces = append(t.replaces, old.replaces...)
				if !p.until.IsZero() && !old.late && (old.backup.Provider != b.Provider || old.backup.Root != b.Root) {
					t.backup = old.backup // an archive continues only the backups in its own directory
				}
			case old.name == name && !slices.Contains(b.TableIDs, old.id):
				t.replaces = slices.Concat(t.replaces, old.replaces, []int32{old.id})
			default:
				return false
			}
			return true
		})
		p.tables = append(p.tables, t)
	}
}

func (r *source) request(t *plannedTable) *proto.RestoreRequest {
	b := t.backup
	more := &proto.RestoreMore{PartitionCount: r.partitions, KeepEnvs: r.envs || r.all}
	if !r.until.IsZero() && !t.late {
		more.Time = r.until.UnixMicro()
	}
	return &proto.RestoreRequest{
		ClusterName: b.Root, PolicyName: b.Policy, TimeStamp: b.ID, AppName: b.Tables[slices.Index(b.TableIDs, t.id)], AppID: t.id,
		NewAppName: t.name, BackupProviderName: b.Provider, SkipBadPartition: r.skip, More: more,
	}
}

// comesFrom reports whether a table of the cluster was restored from t, at whatever moment. A
// restore that has crossed a merge records the ID of the successor, so the name counts too.
func (t *plannedTable) comesFrom(a *proto.AppInfo) bool {
	return a.Envs["restore.cluster_name"] == t.backup.Root &&
		(a.Envs["restore.app_id"] == strconv.Itoa(int(t.id)) || a.Envs["restore.app_name"] == t.request.AppName)
}

// isRestoredAs reports whether a table of the cluster is what the plan would make of t, or is the
// backed-up table itself. A table from another moment does not count, or a repeated restore could
// mix moments.
func (t *plannedTable) isRestoredAs(a *proto.AppInfo) bool {
	if until := t.request.More.Time; until != 0 || t.late {
		return t.comesFrom(a) && a.Envs["restore.time"] == strconv.FormatInt(until, 10)
	}
	return t.comesFrom(a) && a.Envs["restore.time"] == "" && a.Envs["restore.backup_id"] == strconv.FormatInt(t.backup.ID, 10) ||
		!isForeign(t.backup) && a.AppID == t.id && a.CreateSecond*1000 <= t.backup.ID
}

// nameConflict describes the table that has the name of t.
func (p *planner) nameConflict(t *plannedTable, a *proto.AppInfo) string {
	until, _ := strconv.ParseInt(a.Envs["restore.time"], 10, 64)
	switch {
	case t.comesFrom(a) && until != 0:
		return fmt.Sprintf("it was restored to another moment, %s; `drop` it, or give --time that moment", momentText(time.UnixMicro(until)))
	case t.comesFrom(a):
		return fmt.Sprintf("it was restored to another moment, that of backup %s; `drop` or `rename` it", a.Envs["restore.backup_id"])
	case p.isEmpty(a.AppName):
		return "an empty table has this name; `drop` it"
	}
	return "another table has this name; `rename` it"
}

// refusal returns why a plan must not start, or nil. shared is the plan for the last shared moment
// up to that of asked. Every remedy that it names keeps all tables at one moment.
func (p *planner) refusal(asked, shared *plan) error {
	var text strings.Builder
	for _, t := range asked.tables {
		if t.problem != "" {
			fmt.Fprintf(&text, "\n  table %s: %s", t.name, t.problem)
		}
	}
	if text.Len() == 0 {
		return nil
	}
	var failing []string
	for _, t := range shared.tables {
		if t.problem != "" {
			failing = append(failing, t.name)
		}
	}
	switch {
	case slices.ContainsFunc(shared.tables, func(t plannedTable) bool { return t.otherMoment }): // to exclude it would mix moments
	case len(failing) == 0:
		fmt.Fprintf(&text, "\nThe last moment before it that can be restored is --time %s", momentText(shared.until))
	case p.all && len(failing) < len(shared.tables):
		fmt.Fprintf(&text, "\nTo restore only the other tables, use --exclude %s", cli.Joined(slices.Concat(p.exclude, failing)))
		if !shared.until.IsZero() {
			fmt.Fprintf(&text, " --time %s", momentText(shared.until))
		}
	}
	return errors.New("restore failed, and nothing was started:" + text.String())
}

// unused describes the backups of a table that are newer than the one it comes from, or returns "".
func (t *plannedTable) unused(history []proto.BackupView) string {
	var newer []string
	for _, b := range history[:max(slices.IndexFunc(history, func(b proto.BackupView) bool { return b.ID == t.base }), 0)] {
		hasTable := slices.Contains(b.TableIDs, t.id) || slices.Contains(b.Tables, t.request.AppName)
		switch {
		case !hasTable || b.ClusterUUID != t.backup.ClusterUUID:
		case b.Status == "complete":
			newer = append(newer, strconv.FormatInt(b.ID, 10))
		default:
			newer = append(newer, fmt.Sprintf("%d (%s)", b.ID, b.Status))
		}
	}
	if len(newer) > 2 {
		return fmt.Sprintf("%s and %d more", newer[0], len(newer)-1)
	}
	return cli.Joined(newer)
}
