package backup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Backup policy requests, which answer like Apache Pegasus.

const (
	minReserve  = 10 * 60 // Apache Pegasus' cold_backup_checkpoint_reserve_minutes
	minInterval = 86400
	anyHour     = 24

	hintReserve  = "backup interval must be larger than cold_backup_checkpoint_reserve_minutes=10"
	hintInterval = "backup interval must be >= 86400 (1 day)"
)

func checkInterval(seconds int64) string {
	switch {
	case seconds <= minReserve:
		return hintReserve
	case seconds < minInterval:
		return hintInterval
	}
	return ""
}

func (c *Controller) checkApps(ids []int32) string {
	for _, id := range ids {
		if c.State().App(id) == nil {
			return fmt.Sprintf("invalid app %d", id)
		}
	}
	return ""
}

// checkPolicyName allows names that need no quoting. Apache Pegasus makes a metric of each
// policy, whose names have no dashes.
func checkPolicyName(name string) string {
	switch {
	case strings.Contains(name, "backup_info"):
		return fmt.Sprintf("invalid policy name: '%s', policy name is reserved", name)
	case !proto.ValidTableName(name):
		return fmt.Sprintf("invalid policy name: '%s', want %s", name, proto.TableNameRule)
	}
	return ""
}

// startTime parses h:m. For any other text ok is false, which means any time of day.
func startTime(text string) (hour, minute int32, ok bool) {
	h, m, cut := strings.Cut(text, ":")
	a, errH := strconv.Atoi(h)
	b, errM := strconv.Atoi(m)
	if !cut || errH != nil || errM != nil || a < 0 || b < 0 || b > 59 || a > anyHour || a == anyHour && b > 0 {
		return anyHour, 0, false
	}
	return int32(a), int32(b), true
}

func (c *Controller) AddPolicy(now control.Now, r *proto.AddBackupPolicyRequest) (state.Body, state.Result) {
	if c.opt.Disabled {
		return control.Refuse(proto.ErrServiceNotActive, "%s", hintBackupOff)
	}
	hint := checkInterval(r.BackupIntervalSeconds)
	if hint == "" {
		hint = c.checkApps(r.AppIDs)
	}
	if hint == "" {
		hint = checkPolicyName(r.PolicyName)
	}
	provider, known := c.opt.Providers[r.BackupProviderType]
	switch {
	case hint != "":
	case c.State().Policy(r.PolicyName) != nil:
		hint = state.PolicyTaken(r.PolicyName)
	case !known:
		hint = "invalid backup_provider_type: " + r.BackupProviderType
	case len(r.PolicyName) > state.MaxNameLen:
		hint = fmt.Sprintf("a policy name of more than %d bytes", state.MaxNameLen)
	}
	if hint != "" {
		return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
	}
	p := state.Policy{
		Name: r.PolicyName, Provider: r.BackupProviderType, Apps: ascending(r.AppIDs), Interval: r.BackupIntervalSeconds,
		Keep: max(r.BackupHistoryCountToKeep, 1), Incremental: provider.Incremental, Added: now.Unix,
	}
	p.Hour, p.Minute, _ = startTime(r.StartTime)
	extend(&p, r.More)
	return &state.SetPolicy{Policy: p, New: true}, state.Result{}
}

func ascending(ids []int32) []int32 { return slices.Compact(slices.Sorted(slices.Values(ids))) }

// extend copies the policy fields that only our own clients send.
func extend(p *state.Policy, e *proto.PolicyMore) {
	if e == nil {
		return
	}
	if e.AllTables != nil {
		p.All = *e.AllTables
	}
	if e.Incremental != nil {
		p.Incremental = *e.Incremental
	}
	if e.KeepSeconds != nil {
		p.KeepSeconds = max(*e.KeepSeconds, 0)
	}
	if e.Disabled != nil {
		p.Disabled = *e.Disabled
	}
}

// ModifyPolicy refuses invalid changes, which Apache Pegasus silently ignores.
func (c *Controller) ModifyPolicy(_ control.Now, r *proto.ModifyBackupPolicyRequest) (state.Body, state.Result) {
	old := c.State().Policy(r.PolicyName)
	switch {
	case c.opt.Disabled:
		return control.Refuse(proto.ErrServiceNotActive, "%s", hintBackupOff)
	case old == nil:
		return control.Refuse(proto.ErrInvalidParameters, "")
	}
	p, hint := *old, c.checkApps(r.AddAppIDs)
	p.Apps = ascending(append(slices.Clone(old.Apps), r.AddAppIDs...))
	p.Apps = slices.DeleteFunc(p.Apps, func(id int32) bool { return slices.Contains(r.RemovalAppIDs, id) })
	if s := r.NewBackupIntervalSec; s != nil && hint == "" {
		p.Interval, hint = *s, checkInterval(*s)
	}
	if n := r.BackupHistoryCountToKeep; n != nil && hint == "" {
		p.Keep = *n
		if *n <= 0 {
			hint = fmt.Sprintf("invalid backup_history_count_to_keep: %d", *n)
		}
	}
	if t := r.StartTime; t != nil && hint == "" {
		var ok bool
		if p.Hour, p.Minute, ok = startTime(*t); !ok {
			hint = "invalid start_time: " + *t
		}
	}
	if hint != "" {
		return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
	}
	if d := r.IsDisable; d != nil {
		force := r.ForceDisable != nil && *r.ForceDisable
		if *d && !force && c.State().RunningBackup(p.Name, 0) != nil {
			return control.Refuse(proto.ErrBusy, "")
		}
		p.Disabled = *d
	}
	extend(&p, r.More)
	return &state.SetPolicy{Policy: p}, state.Result{}
}

// Policies lists policies, each with its newest backups; one that is running comes first.
func (c *Controller) Policies(now control.Now, r *proto.QueryBackupPolicyRequest) *proto.QueryBackupPolicyResponse {
	resp := &proto.QueryBackupPolicyResponse{Policys: []proto.PolicyEntry{}, BackupInfos: [][]proto.BackupEntry{}}
	if c.opt.Disabled {
		hint := hintBackupOff
		resp.Err, resp.HintMsg = proto.ErrServiceNotActive, &hint
		return resp
	}
	names := r.PolicyNames
	if len(names) == 0 {
		for _, p := range c.State().Policies() {
			names = append(names, p.Name)
		}
	}
	var unknown []string
	for _, name := range names {
		p := c.State().Policy(name)
		if p == nil {
			unknown = append(unknown, "invalid policy_name "+name)
			continue
		}
		entry := viewPolicy(p)
		if r.WantMore != nil && *r.WantMore {
			entry.More = &proto.PolicyMore{AllTables: &p.All, Incremental: &p.Incremental, KeepSeconds: &p.KeepSeconds}
			entry.Status = c.PolicyStatus(now, p)
		}
		resp.Policys = append(resp.Policys, entry)
		resp.BackupInfos = append(resp.BackupInfos, c.history(name, int(r.BackupInfoCount)))
	}
	if len(unknown) > 0 {
		hint := strings.Join(unknown, "\n\t")
		resp.HintMsg = &hint
		if len(resp.Policys) == 0 {
			resp.Err = proto.ErrInvalidParameters
		}
	}
	return resp
}

func viewPolicy(p *state.Policy) proto.PolicyEntry {
	e := proto.PolicyEntry{
		PolicyName: p.Name, BackupProviderType: p.Provider, BackupIntervalSeconds: strconv.FormatInt(p.Interval, 10),
		AppIDs: map[int32]struct{}{}, BackupHistoryCountToKeep: p.Keep, StartTime: p.StartTime(),
		IsDisable: p.Disabled,
	}
	for _, id := range p.Apps {
		e.AppIDs[id] = struct{}{}
	}
	return e
}

// PolicyStatus returns the health of a policy.
func (c *Controller) PolicyStatus(now control.Now, p *state.Policy) *proto.PolicyStatus {
	s := &proto.PolicyStatus{LastGood: p.LastGood, Failures: p.Failures, Waiting: c.troubles[p.Name].why}
	if last := c.lastEnded(p.Name); s.Waiting == "" && last != nil && len(last.Missing) > 0 {
		s.Waiting = "the last backup is not whole: " + last.Reason
	}
	if !p.Disabled {
		s.Next = p.Next(time.UnixMilli(now.UnixMilli()), c.zone()).UnixMilli()
		if now.Unconfirmed && s.Next <= now.UnixMilli() {
			s.Waiting = "the cluster time is not confirmed"
		}
	}
	return s
}

// lastEnded is the newest backup of a policy that has ended, nil for none.
func (c *Controller) lastEnded(policy string) *state.Backup {
	for _, b := range slices.Backward(c.State().Backups()) {
		if b.Policy == policy && (b.Status == state.BackupComplete || b.Status == state.BackupFailed) {
			return b
		}
	}
	return nil
}

// history lists at most count backups of a policy.
func (c *Controller) history(policy string, count int) []proto.BackupEntry {
	out := []proto.BackupEntry{}
	for _, b := range slices.Backward(c.State().Backups()) {
		if b.Policy != policy || b.Status != state.BackupRunning && b.Status != state.BackupComplete || len(out) >= count {
			continue
		}
		e := proto.BackupEntry{BackupID: b.ID, StartTimeMS: b.ID, EndTimeMS: b.Ended, AppIDs: map[int32]struct{}{}}
		for _, t := range b.Tables {
			e.AppIDs[t.ID] = struct{}{}
		}
		out = append(out, e)
	}
	return out
}

// RemovePolicyRequest removes a policy; its backups stay until they are removed one by one. Its
// answer is *AdminResponse.
type RemovePolicyRequest struct{ Name string }

func (c *Controller) RemovePolicy(_ control.Now, r *RemovePolicyRequest) (state.Body, state.Result) {
	return &state.SetPolicy{Policy: state.Policy{Name: r.Name}, Remove: true}, state.Result{}
}

// retryState records why a backup could not start or be deleted, and when to retry.
type retryState struct {
	why   string
	again int64
}

const (
	troubleAgain = time.Minute
	beginAgain   = 10 * time.Second
)

func (c *Controller) policyFailed(now control.Now, name, why string) {
	c.troubles[name] = retryState{why, now.Mono + int64(troubleAgain)}
}

// runPolicies starts the backups that are due and marks expired ones for removal.
func (c *Controller) runPolicies(now control.Now, out *control.Effects) {
	if c.opt.Disabled || c.Recovering() || now.Unconfirmed {
		return
	}
	wall := time.UnixMilli(now.UnixMilli())
	protected := func(id int64) bool { return !now.Deletable(id, c.settle) }
	if old := slices.DeleteFunc(c.expiredGapBackups(), protected); len(old) > 0 {
		c.Propose(&state.ForgetBackups{Removing: old}, out)
	}
	for _, p := range c.State().Policies() {
		if old := slices.DeleteFunc(c.State().Superseded(p, now.Unix), protected); len(old) > 0 {
			c.Propose(&state.ForgetBackups{Removing: old}, out)
		}
		if p.Disabled || p.Next(wall, c.zone()).After(wall) || now.Mono < c.troubles[p.Name].again ||
			c.State().RunningBackup(p.Name, 0) != nil || c.beginning(p.Name) {
			continue
		}
		tables, missing := c.State().TablesOf(p)
		switch {
		case !c.HasProvider(p.Provider):
			c.policyFailed(now, p.Name, fmt.Sprintf("the provider %q is not configured any more", p.Provider))
		case len(tables) == 0 && len(missing) > 0:
			c.policyFailed(now, p.Name, state.DescribeMissing(missing))
		case p.Incremental && c.mayRemove(now):
			continue
		default:
			c.troubles[p.Name] = retryState{again: now.Mono + int64(beginAgain)} // by then the backup is in the state
			b := state.Backup{Provider: p.Provider, Policy: p.Name, Incremental: p.Incremental, Cluster: p.All, Missing: missing}
			if d := c.beginBackup(now, b, tables); d.Task != nil {
				c.StartTask(d.Task, out)
			} else {
				c.policyFailed(now, p.Name, d.Result.Hint)
			}
		}
	}
}

func (c *Controller) HasProvider(name string) bool {
	_, ok := c.opt.Providers[name]
	return ok
}

// beginning reports whether a backup of the policy is about to be recorded in the state.
func (c *Controller) beginning(policy string) bool {
	for _, task := range c.Tasks() {
		if d, ok := task.(*DescribeTables); ok && d.Backup.Policy == policy {
			return true
		}
	}
	return false
}
