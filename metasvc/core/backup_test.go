package core

import (
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/datadriven"

	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/bulkload"
	"pegasus/metasvc/core/catalog"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// The commands of the scripts that are about backups:
//
//	backups [disabled] | provider NAME [fixed] [incremental]  what is configured; before lead
//	backup ID PROVIDER [path=P]              RPC_CM_START_BACKUP_APP
//	backup-tables PROVIDER [of=T+T] [incremental]
//	backup-status ID [id=N]                  RPC_CM_QUERY_BACKUP_STATUS
//	backup-list | backup-remove ID
//	policy add|modify|query|remove NAME [provider=P] [apps=1+2] [every=S] [keep=N] [at=H.M] [disable|enable] [force] [all] [age=S]
//	restore PROVIDER id=N app=ID name=NAME [new=NAME] [parts=N] [envs] [skip] [time=US]
//	restored ID                              RPC_CM_QUERY_RESTORE_STATUS
//	sent link=L part=G id=N|newest step=STEP [done=N] [total=N] [reason=TEXT]
//	archived link=L part=G begun=MS until=MS
//	restorable                               how old the newest moment of each table is
//	regained link=L part=G progress=N [err=NAME] [reason=TEXT]
//	done [err=NAME] [hint=TEXT] [bytes=N] [parts=N] [name=NAME]   all tasks end
func (s *script) runBackup(d *datadriven.TestData, request func(any), arg func(string) string, has func(string) bool,
	num func(string, int64) int64) bool {
	word := func(i int) string {
		if i < len(d.CmdArgs) {
			return d.CmdArgs[i].Key
		}
		return ""
	}
	number := func(text string) (n int64) {
		fmt.Sscan(text, &n)
		return n
	}
	gpid := func(text string) (g proto.GPID) {
		fmt.Sscanf(text, "%d.%d", &g.App, &g.Part)
		return g
	}
	ids := func(text string) (list []int32) {
		for _, id := range splitList(text) {
			list = append(list, int32(number(id)))
		}
		return list
	}
	backupID := func() int64 {
		if n := len(s.c.st.Backups()); arg("id") == "newest" && n > 0 {
			return s.c.st.Backups()[n-1].ID
		}
		return num("id", 0)
	}
	switch d.Cmd {
	case "backups":
		s.opt.Backups = backup.Options{Root: "onebox", Disabled: has("disabled"), Providers: map[string]backup.Provider{}}
		s.c = New(s.opt)
	case "provider":
		s.opt.Backups.Providers[word(0)] = backup.Provider{Fixed: has("fixed"), Incremental: has("incremental")}
		s.c = New(s.opt)
	case "backup":
		r := &proto.StartBackupAppRequest{AppID: int32(number(word(0))), BackupProviderType: word(1)}
		path := arg("path")
		if has("path") {
			r.BackupPath = &path
		}
		request(r)
	case "backup-tables":
		r := &backup.Request{Provider: word(0), Tables: splitList(arg("of"))}
		if yes := has("incremental"); yes {
			r.Incremental = &yes
		}
		request(r)
	case "backup-status":
		r := &proto.QueryBackupStatusRequest{AppID: int32(number(word(0)))}
		if id := num("id", 0); id != 0 {
			r.BackupID = &id
		}
		request(r)
	case "backup-list":
		request(&backup.ListRequest{})
	case "backup-remove":
		request(&backup.RemoveRequest{ID: number(word(0))})
	case "policy":
		s.runPolicy(word(0), word(1), request, arg, has, num, ids)
	case "restore":
		r := &proto.RestoreRequest{
			ClusterName: "onebox", BackupProviderName: word(0), TimeStamp: num("id", 0), AppID: int32(num("app", 0)), AppName: arg("name"),
			NewAppName: arg("new"), SkipBadPartition: has("skip"),
			More: &proto.RestoreMore{PartitionCount: int32(num("parts", 0)), KeepEnvs: has("envs"), Time: num("time", 0)},
		}
		request(r)
	case "restored":
		request(&proto.QueryRestoreRequest{RestoreAppID: int32(number(word(0)))})
	case "sent":
		s.step(BackupNews{Link: uint64(num("link", 0)), Msg: &proto.BackupState{
			GPID: gpid(arg("part")), BackupID: backupID(), Step: backupSteps[arg("step")], Done: num("done", 0), Total: num("total", 0),
			Reason: arg("reason"),
		}})
	case "archived":
		s.step(BackupNews{Link: uint64(num("link", 0)), Msg: &proto.BackupState{Step: proto.BackupDone, Archives: []proto.ArchiveState{
			{GPID: gpid(arg("part")), Begun: num("begun", 0) * 1000, Until: num("until", 0) * 1000},
		}}})
	case "restorable":
		for _, a := range s.c.st.Tables() {
			var archived backup.Archived
			s.c.backups.AddArchived(&archived, a, 0, len(a.Partitions))
			if r, ok := s.c.backups.Restorable(s.now, a, archived); ok && a.Available() {
				s.say("%s: %d, %v old, at most %v", a.Info.AppName, r.At, time.Duration(s.now.Unix*1000-r.At)*time.Millisecond, r.Limit)
			}
		}
	case "regained":
		s.step(RestoreNews{Link: uint64(num("link", 0)), Msg: &proto.RestoreState{
			GPID: gpid(arg("part")), Progress: int32(num("progress", 0)), Err: errNames[arg("err")], Reason: arg("reason"),
		}})
	case "done":
		all := s.errands
		s.errands = nil
		for _, e := range all {
			r := TaskDone{ID: e.ID, Err: errNames[arg("err")], Hint: arg("hint"), Bytes: num("bytes", 0)}
			if f, ok := e.Do.(*backup.FindTable); ok && r.Err == proto.ErrOK {
				r.Backup = max(f.Request.TimeStamp, num("found", 0))
				r.App = proto.AppInfo{AppID: f.Request.AppID, AppName: f.Request.AppName, PartitionCount: int32(num("parts", 1)), AppType: "pegasus",
					MaxReplicaCount: 1, IsStateful: true, InitPartitionCount: int32(num("init", num("parts", 1))), CreateSecond: 77,
					Envs: map[string]string{"default_ttl": "9", state.EnvRestoreBackup: "1", catalog.EnvCompactTime: "5", state.EnvMaster: "old"}}
			}
			if _, ok := e.Do.(*bulkload.FindLoad); ok && r.Err == proto.ErrOK {
				r.App = proto.AppInfo{AppID: int32(num("app", 1)), PartitionCount: int32(num("parts", 1))}
			}
			s.step(r)
		}
	default:
		return false
	}
	return true
}

func (s *script) runPolicy(what, name string, request func(any), arg func(string) string, has func(string) bool,
	num func(string, int64) int64, ids func(string) []int32) {
	more := &proto.PolicyMore{}
	if all := has("all"); all {
		more.AllTables = &all
	}
	if age := num("age", 0); age != 0 {
		more.KeepSeconds = &age
	}
	at := strings.Replace(arg("at"), ".", ":", 1)
	switch what {
	case "add":
		request(&proto.AddBackupPolicyRequest{
			PolicyName: name, BackupProviderType: arg("provider"), AppIDs: ids(arg("apps")), BackupIntervalSeconds: num("every", 86400),
			BackupHistoryCountToKeep: int32(num("keep", 2)), StartTime: at, More: more,
		})
	case "modify":
		r := &proto.ModifyBackupPolicyRequest{PolicyName: name, AddAppIDs: ids(arg("apps")), RemovalAppIDs: ids(arg("less")), More: more}
		every := num("every", 0)
		if has("every") {
			r.NewBackupIntervalSec = &every
		}
		keep := int32(num("keep", 0))
		if has("keep") {
			r.BackupHistoryCountToKeep = &keep
		}
		if has("at") {
			r.StartTime = &at
		}
		if off, force := has("disable"), has("force"); off || has("enable") {
			r.IsDisable, r.ForceDisable = &off, &force
		}
		request(r)
	case "remove":
		request(&backup.RemovePolicyRequest{Name: name})
	case "query":
		yes := true
		request(&proto.QueryBackupPolicyRequest{PolicyNames: splitList(name), BackupInfoCount: 9, WantMore: &yes})
	}
}

var backupSteps = map[string]proto.BackupStep{
	"waiting": proto.BackupWaiting, "checkpoint": proto.BackupCheckpointing, "upload": proto.BackupUploading,
	"verify": proto.BackupVerifying, "done": proto.BackupDone, "failed": proto.BackupFailed,
}

var errNames = map[string]proto.ErrCode{
	"": proto.ErrOK, "missing": proto.ErrObjectNotFound, "damaged": proto.ErrCorruption, "full": proto.ErrFSInternal,
	"skipped": proto.ErrIgnoreBadData, "refused": proto.ErrInvalidParameters,
}

func showErrand(do any) string {
	switch d := do.(type) {
	case *backup.DescribeTables:
		return fmt.Sprintf("describe %d tables in %s/%d at %s", len(d.Apps), d.Backup.Root, d.Backup.ID, d.Backup.Provider)
	case *backup.CompleteBackup:
		return fmt.Sprintf("complete %s/%d, dropped %v", d.Backup.Root, d.Backup.ID, d.Gone)
	case *backup.RemoveBackup:
		return fmt.Sprintf("remove %s/%d", d.Backup.Root, d.Backup.ID)
	case *bulkload.FindLoad:
		return fmt.Sprintf("find load %s at %s", d.Folder, d.Request.FileProviderType)
	case *backup.FindTable:
		return fmt.Sprintf("find %s in %d", d.Request.AppName, d.Request.TimeStamp)
	}
	return fmt.Sprintf("%T", do)
}

func showPolicies(b *proto.QueryBackupPolicyResponse) string {
	w := []string{b.Err.String()}
	if b.HintMsg != nil {
		w = append(w, fmt.Sprintf("%q", *b.HintMsg))
	}
	for i, p := range b.Policys {
		w = append(w, fmt.Sprintf("%s: %s every %s at %s keep %d tables %v disabled=%v", p.PolicyName, p.BackupProviderType,
			p.BackupIntervalSeconds, p.StartTime, p.BackupHistoryCountToKeep, sortedKeys(p.AppIDs), p.IsDisable))
		if s := p.Status; s != nil {
			w = append(w, fmt.Sprintf("next=%d good=%d failures=%d waiting=%q", s.Next, s.LastGood, s.Failures, s.Waiting))
		}
		for _, e := range b.BackupInfos[i] {
			w = append(w, fmt.Sprintf("[%d-%d %v]", e.StartTimeMS, e.EndTimeMS, sortedKeys(e.AppIDs)))
		}
	}
	return strings.Join(w, " ")
}
