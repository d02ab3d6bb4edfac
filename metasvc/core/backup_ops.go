package core

import (
	"cmp"

	"pegasus/metasvc/core/acl"
	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

func init() {
	ownReads(func(c *Core, _ *backup.ListRequest) *AdminResponse { return &AdminResponse{Backups: c.backups.List()} })
	ownProposes(judgedBy((*Core).Backups, (*backup.Controller).RemoveBackup))
	reportsProblems(func(c *Core, _ Now) []proto.Problem { return c.backups.Gaps() })
	ownWrites(decidedBy((*Core).Backups, (*backup.Controller).ListRemote)).reads = true
	ownWrites(decidedBy((*Core).Backups, (*backup.Controller).CheckRestore)).reads = true
	ownWrites(decidedBy((*Core).Backups, (*backup.Controller).RestoreUsers))
	writes(proto.CodeCMStartBackupApp, func(r *proto.StartBackupAppRequest) subjects { return numbered(r.AppID) },
		decidedBy((*Core).Backups, (*backup.Controller).StartBackupApp), func(a *proto.StartBackupAppResponse, o outcome) {
			a.Err, a.HintMessage = o.Err, o.Hint
			if o.Err == proto.ErrOK {
				a.HintMessage, a.BackupID = backup.HintBackupBegun(o.args.(*proto.StartBackupAppRequest).AppID), &o.Backup
			}
		})
	reads(proto.CodeCMQueryBackupStatus, func(r *proto.QueryBackupStatusRequest) subjects { return numbered(r.AppID) },
		readBy((*Core).Backups, (*backup.Controller).QueryBackup), func(a *proto.QueryBackupStatusResponse, o outcome) { a.Err, a.HintMessage = o.Err, o.Hint })
	ownWrites(decidedBy((*Core).Backups, (*backup.Controller).Start))
	proposes(proto.CodeCMAddBackupPolicy, theCluster, judgedBy((*Core).Backups, (*backup.Controller).AddPolicy), func(a *proto.AddBackupPolicyResponse, o outcome) { a.Err, a.HintMessage = o.Err, o.Hint })
	proposes(proto.CodeCMModifyBackupPolicy, theCluster, judgedBy((*Core).Backups, (*backup.Controller).ModifyPolicy), func(a *proto.ModifyBackupPolicyResponse, o outcome) {
		a.Err, a.HintMessage = o.Err, o.Hint
		if off := o.args.(*proto.ModifyBackupPolicyRequest).IsDisable; o.Err == proto.ErrOK && off != nil && !*off && !o.OldFlag {
			a.HintMessage = "policy is already enabled"
		}
	})
	readsLater(proto.CodeCMQueryBackupPolicy, theCluster, (*Core).queryPolicies, func(a *proto.QueryBackupPolicyResponse, o outcome) { a.Err, a.HintMsg = o.Err, &o.Hint })
	ownProposes(judgedBy((*Core).Backups, (*backup.Controller).RemovePolicy))
	writes(proto.CodeCMStartRestore, func(r *proto.RestoreRequest) subjects {
		return named(r.AppName, cmp.Or(r.NewAppName, r.AppName)) // the new table exposes the records of the source
	}, decidedBy((*Core).Backups, (*backup.Controller).StartRestore), func(a *proto.CreateAppResponse, o outcome) {
		a.Err, a.AppID = o.Err, o.AppID
		if o.Err != proto.ErrOK {
			a.AppID = -1
		}
		if o.Err == proto.ErrAppExist { // created while the backup was being read
			a.Err = proto.ErrInvalidParameters
		}
		if o.args.(*proto.RestoreRequest).More != nil { // other clients cannot decode a hint
			a.Hint = control.HintOf(o.Result)
		}
	})
	readsMany(proto.CodeCMQueryRestoreStatus, func(r *proto.QueryRestoreRequest) subjects { return numbered(r.RestoreAppID) },
		sweptBy((*Core).Backups, (*backup.Controller).QueryRestore), func(a *proto.QueryRestoreResponse, o outcome) { a.Err = o.Err })
}

func (c *Core) queryPolicies(now Now, r *proto.QueryBackupPolicyRequest, w waiter, out *Effects) {
	out.Reply = append(out.Reply, Reply{Token: w.token, Body: c.backups.Policies(now, r)})
}

func (c *Core) remoteBackupsListed(e TaskDone, w waiter, out *Effects) {
	if e.Err != proto.ErrOK {
		c.answerResult(w, state.Result{Err: e.Err, Hint: e.Hint}, out)
		return
	}
	if _, restores := w.args.(*backup.RestoreUsersRequest); restores {
		c.restoreUsers(e.Cluster, w, out)
		return
	}
	out.Reply = append(out.Reply, Reply{Token: w.token, Body: &AdminResponse{Backups: e.Found, Cluster: c.viewBackedUp(e.Cluster)}})
}

// viewBackedUp describes what a restore into this cluster does with a backed-up state, if any.
func (c *Core) viewBackedUp(old *state.State) *proto.BackedUpCluster {
	if old == nil {
		return nil
	}
	view := old.BackedUp()
	add, items := acl.PlanRestore(c.st, old.Access())
	view.Items = append(append(old.Unrestorable(c.st), items...), c.backups.UnrestorablePolicies(view.Policies)...)
	if add != nil {
		view.Problem = add.Try(c.st).Hint
	}
	return view
}

func (c *Core) restoreUsers(old *state.State, w waiter, out *Effects) {
	add, _ := acl.PlanRestore(c.st, old.Access())
	if add == nil {
		c.answerResult(w, state.Result{}, out)
		return
	}
	c.propose(add, w, out)
}

// tableFound creates the table of a restore, or answers the check of one.
func (c *Core) tableFound(now Now, do *backup.FindTable, e TaskDone, w waiter, out *Effects) {
	if r, checks := w.args.(*proto.RestoreCheckRequest); checks {
		check := c.backups.RestoreChecked(now, r, do, control.TaskResult(e))
		out.Reply = append(out.Reply, Reply{Token: w.token, Body: &AdminResponse{Check: check}})
		return
	}
	cmd, res := c.backups.TableFound(now, do, control.TaskResult(e))
	c.conclude(cmd, res, w, out)
}

// restoreReported extends the guardian's deadline while a future primary restores its partition.
func (c *Core) restoreReported(now Now, m *member, msg *proto.RestoreState) {
	goesOn := c.backups.RecordRestore(now, m.server(), msg)
	if a := c.asks[msg.GPID]; goesOn && a != nil && a.to == m && a.typ == proto.CTAssignPrimary {
		a.deadline = now.Mono + int64(backup.RestoreTimeout)
		if !a.restores {
			a.restores = true
			m.restores++
		}
	}
}
