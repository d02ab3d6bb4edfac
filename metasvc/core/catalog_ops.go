package core

import (
	"slices"

	"pegasus/metasvc/core/catalog"
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

func init() {
	proposes(proto.CodeCMRecallApp, func(r *proto.RecallAppRequest) subjects {
		if r.NewAppName == "" {
			return numbered(r.AppID)
		}
		return subjects{ids: []int32{r.AppID}, names: []string{r.NewAppName}}
	}, judgedBy(catalogOf, (*catalog.Controller).RecallTable), func(a *proto.RecallAppResponse, o outcome) {
		a.Err, a.Info = o.Err, noTable
		if t := o.core.st.App(o.AppID); o.Err == proto.ErrOK && t != nil {
			a.Info = t.Info
		}
	})
	proposes(proto.CodeCMRenameApp, func(r *proto.RenameAppRequest) subjects { return named(r.OldAppName, r.NewAppName) },
		judgedBy(catalogOf, (*catalog.Controller).RenameTable), func(a *proto.RenameAppResponse, o outcome) { a.Err, a.HintMessage = o.Err, o.Hint })
	ownProposes(judgedBy(catalogOf, (*catalog.Controller).ReplaceTable))
	reads(proto.CodeCMGetAtomicIdempotent, func(r *proto.GetAtomicIdempotentRequest) subjects { return named(r.AppName) },
		readBy(catalogOf, (*catalog.Controller).IdempotentOf), func(a *proto.GetAtomicIdempotentResponse, o outcome) { a.Err, a.HintMessage = o.Err, o.Hint })
	proposes(proto.CodeCMSetAtomicIdempotent, func(r *proto.SetAtomicIdempotentRequest) subjects { return named(r.AppName) },
		judgedBy(catalogOf, (*catalog.Controller).ChangeIdempotent), func(a *proto.SetAtomicIdempotentResponse, o outcome) {
			a.Err, a.OldAtomicIdempotent, a.HintMessage = o.Err, o.OldFlag, o.Hint
		})
	proposes(proto.CodeCMCreateApp, func(r *proto.CreateAppRequest) subjects { return subjects{created: r} },
		judgedBy(catalogOf, (*catalog.Controller).CreateTable), func(a *proto.CreateAppResponse, o outcome) {
			a.Err, a.AppID, a.Hint = o.Err, o.AppID, control.HintOf(o.Result)
		})
	proposes(proto.CodeCMDropApp, func(r *proto.DropAppRequest) subjects { return named(r.AppName) },
		judgedBy(catalogOf, (*catalog.Controller).DropTable), func(a *proto.DropAppResponse, o outcome) { a.Err = o.Err })
	reads(proto.CodeCMGetMaxReplicaCount, func(r *proto.GetMaxReplicaCountRequest) subjects { return named(r.AppName) },
		readBy(catalogOf, (*catalog.Controller).ReplicasOf), func(a *proto.GetMaxReplicaCountResponse, o outcome) { a.Err, a.HintMessage = o.Err, o.Hint })
	proposes(proto.CodeCMSetMaxReplicaCount, func(r *proto.SetMaxReplicaCountRequest) subjects { return named(r.AppName) },
		judgedBy(catalogOf, (*catalog.Controller).ChangeReplicas), func(a *proto.SetMaxReplicaCountResponse, o outcome) {
			a.Err, a.OldMaxReplicaCount, a.HintMessage = o.Err, o.OldCount, o.Hint
		})
	proposes(proto.CodeCMUpdateAppEnv, func(r *proto.UpdateAppEnvRequest) subjects { return named(r.AppName) },
		judgedBy(catalogOf, (*catalog.Controller).ChangeEnvs), func(a *proto.UpdateAppEnvResponse, o outcome) { a.Err, a.HintMessage = o.Err, o.Hint })
	writes(proto.CodeCMStartManualCompact, func(r *proto.StartAppManualCompactRequest) subjects { return named(r.AppName) },
		func(c *Core, now Now, r *proto.StartAppManualCompactRequest, w waiter, out *Effects) {
			c.carryOut(c.catalog.StartCompact(now, r, out), w, out)
		}, func(a *proto.StartAppManualCompactResponse, o outcome) {
			a.Err, a.HintMsg = o.Err, o.Hint
			if o.Err == proto.ErrOK {
				a.HintMsg = "succeed"
			}
		})
	readsMany(proto.CodeCMQueryManualCompactStatus, func(r *proto.QueryAppManualCompactRequest) subjects { return named(r.AppName) },
		sweptBy(catalogOf, (*catalog.Controller).QueryCompact), func(a *proto.QueryAppManualCompactResponse, o outcome) { a.Err, a.HintMsg = o.Err, o.Hint })
	trims(reads(proto.CodeCMListApps, allTables, readBy(catalogOf, (*catalog.Controller).ListApps), func(a *proto.ListAppsResponse, o outcome) { a.Err = o.Err }),
		func(_ *state.State, a *proto.ListAppsResponse, visible tableFilter) {
			a.Infos = slices.DeleteFunc(slices.Clone(a.Infos), func(i proto.AppInfo) bool { return !visible(access.TableOf(&i)) })
		})
}

// noTable is the table in an answer that has none.
var noTable = proto.AppInfo{InitPartitionCount: -1, Duplicating: new(bool), IsBulkLoading: new(bool), AtomicIdempotent: new(bool)}
