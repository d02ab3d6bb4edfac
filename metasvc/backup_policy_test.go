package metasvc

import (
	"bufio"
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"os"
	"path"
	"reflect"
	"strings"
	"testing"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// localBackups is a configuration with one provider, in a folder of the test.
func localBackups(t *testing.T) objstore.Backups {
	t.Helper()
	all, err := objstore.OpenAll(objstore.Rates{}, map[string]objstore.Settings{
		"local_service": {Type: objstore.TypeLocal, Root: t.TempDir()},
	})
	if err != nil {
		t.Fatal(err)
	}
	return objstore.Backups{Providers: all, Root: "onebox"}
}

func storeOf(t *testing.T, b objstore.Backups) objstore.Store {
	t.Helper()
	s, err := b.Providers.Get("local_service")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// backUp sends a partition of one small file.
func (n *node) backUp(m *proto.BackupOrder) *proto.BackupState {
	answer := &proto.BackupState{GPID: m.GPID, BackupID: m.BackupID, Step: proto.BackupDone, Total: 4, Done: 4}
	data := []byte("data")
	sum := md5.Sum(data)
	p := backup.Partition{
		Table: backup.Table{Place: backup.Place{Root: m.Root, ID: m.BackupID}, Name: m.AppName, ID: m.GPID.App}, Index: m.GPID.Part,
		Folder:     backup.FolderOf(n.address.Host, n.address.Port),
		Checkpoint: backup.Checkpoint{Files: []backup.File{{Name: "CURRENT", Size: 4, MD5: hex.EncodeToString(sum[:])}}, Total: 4, Time: m.BackupID},
	}
	_, err := n.store.Write(context.Background(), p.Path(p.Files[0]), bytes.NewReader(data), 4)
	if err == nil {
		err = p.Finish(context.Background(), n.store)
	}
	if err != nil {
		answer.Step, answer.Reason = proto.BackupFailed, err.Error()
	}
	return answer
}

// recordedLine is a line of policy.jsonl: a request about policies with its answer, or what a query
// said when that changed.
type recordedLine struct {
	K       string          `json:"k"`
	RPC     string          `json:"rpc"`
	Request json.RawMessage `json:"request"`
	Answer  json.RawMessage `json:"answer"`
}

// fill decodes a recording, matching its IDL field names to Go names without underscores.
func fill(t *testing.T, into any, from json.RawMessage) {
	t.Helper()
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(from, &fields); err != nil {
		t.Fatal(err)
	}
	v := reflect.ValueOf(into).Elem()
	for key, value := range fields {
		f := v.FieldByNameFunc(func(name string) bool { return strings.EqualFold(name, strings.ReplaceAll(key, "_", "")) })
		if !f.IsValid() {
			t.Fatalf("%T has no field for %s", into, key)
		}
		if err := json.Unmarshal(value, f.Addr().Interface()); err != nil {
			t.Fatalf("%s: %v", key, err)
		}
	}
}

// TestRecordedPolicies replays what a real Apache Pegasus was asked about policies. Table 16 of the
// recording is table 1 here.
func TestRecordedPolicies(t *testing.T) {
	t.Parallel()
	place := localBackups(t)
	g := startGroup(t, 1, func(o *server.Options) { o.Backup = place })
	n := startNode(t, 1, g.metas())
	g.create("bp", 2, 1)
	meta := g.peers[0].Address

	file, err := os.Open("testdata/backup_policies.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	query := func(r *proto.QueryBackupPolicyRequest) (resp proto.QueryBackupPolicyResponse) {
		if err := ask(t, meta, proto.CodeCMQueryBackupPolicy, r, &resp); err != proto.ErrOK {
			t.Fatal(err)
		}
		return resp
	}
	played := 0
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var l recordedLine
		if err := json.Unmarshal([]byte(strings.ReplaceAll(lines.Text(), "[16", "[1")), &l); err != nil {
			t.Fatal(err)
		}
		var want struct {
			Err     string            `json:"err"`
			Hint    string            `json:"hint_message"`
			HintMsg string            `json:"hint_msg"`
			Policys []json.RawMessage `json:"policys"`
			Infos   [][]struct {
				End int64 `json:"end_time_ms"`
			} `json:"backup_infos"`
		}
		if l.K == "shell" {
			continue
		}
		if strings.Contains(string(l.Answer), "in prometheus") { // names that are allowed here
			played++
			continue
		}
		if err := json.Unmarshal(l.Answer, &want); err != nil {
			t.Fatal(err)
		}
		played++
		gotErr, gotHint := proto.ErrOK, ""
		switch {
		case l.K == "query" && len(want.Infos) == 1:
			// The node ignores backup orders until the recording shows the backup's end.
			ended := want.Infos[0][0].End > 0
			if ended {
				store := storeOf(t, place)
				n.mu.Lock()
				n.store = store
				n.mu.Unlock()
			}
			testenv.Eventually(t, "the backup of the policy", func() bool {
				r := query(&proto.QueryBackupPolicyRequest{PolicyNames: []string{"pol_1"}, BackupInfoCount: 1})
				return len(r.BackupInfos) == 1 && len(r.BackupInfos[0]) == 1 && (r.BackupInfos[0][0].EndTimeMS > 0) == ended
			})
			continue
		case l.K == "query":
			r := query(&proto.QueryBackupPolicyRequest{PolicyNames: []string{"pol_1"}, BackupInfoCount: 1})
			gotErr, gotHint = r.Err, *r.HintMsg
		case l.RPC == "RPC_CM_ADD_BACKUP_POLICY":
			var r proto.AddBackupPolicyRequest
			var resp proto.AddBackupPolicyResponse
			fill(t, &r, l.Request)
			ask(t, meta, proto.CodeCMAddBackupPolicy, &r, &resp)
			gotErr, gotHint = resp.Err, resp.HintMessage
		case l.RPC == "RPC_CM_MODIFY_BACKUP_POLICY":
			var r proto.ModifyBackupPolicyRequest
			var resp proto.ModifyBackupPolicyResponse
			fill(t, &r, l.Request)
			ask(t, meta, proto.CodeCMModifyBackupPolicy, &r, &resp)
			gotErr, gotHint = resp.Err, resp.HintMessage
			if strings.Contains(string(l.Request), "99:99") { // Apache Pegasus ignores an invalid time; here it is refused
				want.Err, want.Hint = "ERR_INVALID_PARAMETERS", "invalid app 999"
			}
		case l.RPC == "RPC_CM_QUERY_BACKUP_POLICY":
			var r proto.QueryBackupPolicyRequest
			fill(t, &r, l.Request)
			resp := query(&r)
			gotErr = resp.Err
			if resp.HintMsg != nil {
				gotHint = *resp.HintMsg
			}
			if len(resp.Policys) != len(want.Policys) {
				t.Errorf("%s: %d policies, want %d", l.Request, len(resp.Policys), len(want.Policys))
			}
			for i, p := range want.Policys {
				var w struct {
					Interval string `json:"backup_interval_seconds"`
					Keep     int32  `json:"backup_history_count_to_keep"`
					Start    string `json:"start_time"`
				}
				if err := json.Unmarshal(p, &w); err != nil {
					t.Fatal(err)
				}
				if got := &resp.Policys[i]; got.BackupIntervalSeconds != w.Interval || got.BackupHistoryCountToKeep != w.Keep ||
					got.StartTime != w.Start || len(resp.BackupInfos[i]) != len(want.Infos[i]) {
					t.Errorf("%s: %+v %+v, want %s", l.Request, *got, resp.BackupInfos[i], l.Answer)
				}
			}
		}
		if gotErr.String() != want.Err || gotHint != want.Hint+want.HintMsg {
			t.Errorf("%s %s: %v %q, want %s %q", l.RPC, l.Request, gotErr, gotHint, want.Err, want.Hint+want.HintMsg)
		}
	}
	if played != 24 {
		t.Errorf("only %d lines played", played)
	}
	checkTree(t, storeOf(t, place))
}

// checkTree: the backup is complete, sound, and in the layout that was recorded.
func checkTree(t *testing.T, s objstore.Store) {
	all, err := backup.List(context.Background(), s, "onebox")
	if err != nil || len(all) != 1 || all[0].Info == nil || all[0].Info.Apps[1] != "bp" {
		t.Fatalf("%+v, %v", all, err)
	}
	if problems, err := backup.Verify(context.Background(), s, all[0].Place, nil); err != nil || len(problems) > 0 {
		t.Errorf("%v, %v", problems, err)
	}
	for _, name := range []string{"backup_info", "bp_1/meta/app_metadata", "bp_1/meta/app_backup_status", "bp_1/0/current_checkpoint"} {
		if _, err := s.Stat(context.Background(), path.Join(all[0].Dir(), name)); err != nil {
			t.Error(err)
		}
	}
}
