//go:build system

package conf_test

import (
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/testcluster"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/tlsconn/securetest"
)

// The parts of TestIsolation that take several steps or another user.

func (w *tenants) restoreOf(table string, id int32, newName string) *proto.RestoreRequest {
	return &proto.RestoreRequest{
		BackupProviderName: w.backup.Provider, ClusterName: w.backup.Root, TimeStamp: w.backup.ID,
		AppName: table, AppID: id, NewAppName: newName, More: &proto.RestoreMore{},
	}
}

func wantDenied(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, proto.ErrACLDeny) {
		t.Errorf("%s: %v, want %v", what, err, proto.ErrACLDeny)
	}
}

// wantRestoreDenied expects the same refusal for a restore and for its check.
func (w *tenants) wantRestoreDenied(t *testing.T, what string, r *proto.RestoreRequest) {
	t.Helper()
	_, err := w.owner.Restore(t.Context(), r)
	wantDenied(t, what, err)
	_, err = w.owner.CheckRestore(t.Context(), &proto.RestoreCheckRequest{Restore: *r})
	// Remote commands refuse in text.
	if err == nil || !strings.HasPrefix(err.Error(), proto.ErrACLDeny.String()) {
		t.Errorf("the check of %s: %v, want %v", what, err, proto.ErrACLDeny)
	}
}

func (w *tenants) restores(t *testing.T) {
	w.wantRestoreDenied(t, "another user's table", w.restoreOf("secret", w.secretID, "mine.stolen"))
	for what, change := range map[string]func(*proto.RestoreRequest){
		"a name with ..":    func(r *proto.RestoreRequest) { r.AppName = "mine./../secret" },
		"the newest by ID":  func(r *proto.RestoreRequest) { r.TimeStamp = 0 },
		"the archive by ID": func(r *proto.RestoreRequest) { r.More.Time = time.Now().UnixMicro() },
	} {
		r := w.restoreOf("mine.a", w.secretID, "mine.stolen")
		change(r)
		w.wantRestoreDenied(t, what, r)
	}
	// The owner restores an own table, which keeps its access list.
	check(t, w.owner.SetEnvs(t.Context(), "mine.a", map[string]string{access.AllowedEnv: "hr"}))
	_, err := w.owner.Restore(t.Context(), w.restoreOf("mine.a", w.mineID, "mine.b"))
	check(t, err)
	if got := settingsOf(t, w.root, "mine.b")[access.AllowedEnv]; got != "hr" {
		t.Errorf("the restored table allows %q", got)
	}
	// After a rename, the old name in the backup gives no access to the table.
	check(t, w.root.RenameTable(t.Context(), "mine.a", "taken"))
	w.wantRestoreDenied(t, "a table that was renamed", w.restoreOf("mine.a", w.mineID, "mine.stolen"))
}

func (w *tenants) recalls(t *testing.T) {
	id, err := w.root.Client().CreateTable(t.Context(), clientlib.TableSpec{Name: "other", Partitions: 1, Replicas: 1})
	check(t, err)
	janitor := addUser(t, w.Cluster, w.root, "janitor", admin.Grant{On: "*", Rights: []string{"drop"}}, admin.Grant{On: "mine.*", Rights: []string{"all"}})
	check(t, janitor.DropTable(t.Context(), "other", 0))
	_, err = janitor.RecallTable(t.Context(), id, "mine.stolen")
	wantDenied(t, "a recall under another name", err)
	testenv.Succeeds(t, "a recall under the same name", func() error {
		_, err := janitor.RecallTable(t.Context(), id, "other")
		return err
	})
}

func (w *tenants) writeOnly(t *testing.T) {
	table := openTable(t, addUser(t, w.Cluster, w.root, "writer", admin.Grant{On: "secret", Rights: []string{"write"}}), "secret")
	k := []byte("k")
	redis := func(commands string) []byte {
		return (&proto.RedisRequest{HashKey: k, Commands: []byte(commands), Together: true}).AppendArgs(nil)
	}
	const del = "*2\r\n$3\r\nDEL\r\n$7\r\n{k}none\r\n"
	for what, c := range map[string]struct {
		code    proto.Code
		args    []byte
		allowed bool
	}{
		"check of existence":     {proto.CodeCheckAndSet, (&proto.CheckAndSetRequest{HashKey: k, CheckType: proto.CheckNotExist}).AppendArgs(nil), true},
		"returned value":         {proto.CodeCheckAndSet, (&proto.CheckAndSetRequest{HashKey: k, CheckType: proto.CheckNotExist, ReturnCheckValue: true}).AppendArgs(nil), false},
		"comparison":             {proto.CodeCheckAndSet, (&proto.CheckAndSetRequest{HashKey: k, CheckType: proto.CheckBytesLess}).AppendArgs(nil), false},
		"mutation, with a value": {proto.CodeCheckAndMutate, (&proto.CheckAndMutateRequest{HashKey: k, ReturnCheckValue: true}).AppendArgs(nil), false},
		"incr":                   {proto.CodeIncr, (&proto.IncrRequest{Key: []byte("\x00\x01k")}).AppendArgs(nil), false},
		"MULTI that writes":      {proto.CodeRedisWrite, redis(del), true},
		"MULTI that reads":       {proto.CodeRedisWrite, redis(del + "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"), false},
	} {
		result, err := table.Exec(t.Context(), c.code, proto.KeyHash(k), c.args)
		if !c.allowed {
			wantDenied(t, what, err)
		} else if err != nil || strings.Contains(string(result), secretValue) {
			t.Errorf("%s: %q, %v", what, result, err)
		}
	}
	across := func() *clientlib.Txn {
		x := table.Txn().If(clientlib.Compare(k, []byte("none"), clientlib.CheckTypeValueNotExist, nil))
		for _, key := range "abcdefgh" {
			x.Then(clientlib.OpDel([]byte{byte(key)}, []byte("none")))
		}
		return x
	}
	if _, err := across().Commit(t.Context()); err != nil {
		t.Errorf("transaction that writes: %v", err)
	}
	_, err := across().Else(clientlib.OpGet(k, nil)).Commit(t.Context())
	wantDenied(t, "transaction that writes and reads", err)
	_, err = table.Txn().Then(clientlib.OpGet(k, nil)).Commit(t.Context())
	wantDenied(t, "transaction that reads", err)
}

func (w *tenants) noGrant(t *testing.T) {
	table := openTable(t, addUser(t, w.Cluster, w.root, "intern"), "secret")
	_, err := table.Get(t.Context(), []byte("k"), nil)
	wantDenied(t, "get", err)
	wantDenied(t, "del", table.Del(t.Context(), []byte("k"), nil))
}

func (w *tenants) metricsOnly(t *testing.T) {
	addUser(t, w.Cluster, w.root, "scraper", admin.Grant{On: admin.TheCluster, Rights: []string{"metrics"}})
	for _, address := range []string{w.Metas()[0], w.Replicas()[0]} {
		for path, want := range map[string]int{"/metrics": http.StatusOK, "/configs": http.StatusForbidden} {
			if status, _ := w.httpAs(t, "scraper", http.MethodGet, address, path); status != want {
				t.Errorf("%s at %s: status %d, want %d", path, address, status, want)
			}
		}
	}
	check(t, w.root.Revoke(t.Context(), admin.Grant{To: "scraper", On: admin.TheCluster, Rights: []string{"all"}}))
	if status, _ := w.httpAs(t, "scraper", http.MethodGet, w.Metas()[0], "/metrics"); status != http.StatusForbidden {
		t.Errorf("after revoking all: status %d", status)
	}
}

// A cluster that trusts the certificate authority of another one gives it only what was granted.
func TestDuplicationNeedsGrant(t *testing.T) {
	t.Parallel()
	near, sender := startSecured(t, "ledger")
	far, receiver := startSecured(t, "ledger")
	var authorities []byte
	for _, c := range []*testcluster.Cluster{near, far} {
		pem, err := os.ReadFile(c.Access().Authorities)
		check(t, err)
		authorities = append(authorities, pem...)
	}
	for _, c := range []*testcluster.Cluster{near, far} {
		securetest.Put(t, c.Access().Authorities, authorities)
	}
	k := []byte("k")
	check(t, openTable(t, sender, "ledger").Set(t.Context(), k, nil, []byte("v")))
	check(t, sender.SetClusterID(t.Context(), 1))
	check(t, sender.AddCluster(t.Context(), "far", admin.Cluster{ID: 2, Metas: far.Metas()}))
	_, err := sender.AddDuplication(t.Context(), &proto.DuplicationAddRequest{AppName: "ledger", RemoteClusterName: "far"})
	check(t, err)
	testenv.Eventually(t, "the denial in the state of the duplication", func() bool {
		list, _ := sender.Duplications(t.Context(), "ledger")
		return slices.ContainsFunc(list, func(d proto.DuplicationEntry) bool {
			more := d.PartitionStates[0].More
			return more != nil && strings.Contains(more.Trouble, "grant cluster:")
		})
	})
	there := openTable(t, receiver, "ledger")
	if exists, err := there.Exist(t.Context(), k, nil); exists || err != nil {
		t.Fatalf("the record arrived without a grant: %v, %v", exists, err)
	}
	check(t, receiver.Grant(t.Context(), admin.Grant{To: "cluster:onebox", On: "ledger", Rights: []string{"write"}}))
	testenv.Eventually(t, "the duplicated record", func() bool {
		value, _ := there.Get(t.Context(), k, nil)
		return string(value) == "v"
	})
}
