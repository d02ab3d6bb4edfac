//go:build system

package conf_test

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/metasvc"
	"pegasus/metasvc/core"
	"pegasus/metasvc/core/catalog"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	replicaadmin "pegasus/shard/admin"
)

// TestIsolation walks the tables of RPCs, remote commands, HTTP paths and table settings as a user
// with all permissions on mine.*, and aims everything that can name a table at the table "secret".
// A new operation, request field or setting fails the test until it is classified here.

// The RPCs of meta servers that a user without permissions on the cluster can make, without the
// prefix RPC_CM_. Every other RPC must be denied outright.
var (
	tableRPCs = strings.Fields(`ADD_DUPLICATION CLEAR_BULK_LOAD CONTROL_BULK_LOAD CONTROL_PARTITION_SPLIT CREATE_APP DROP_APP
		GET_ATOMIC_IDEMPOTENT GET_MAX_REPLICA_COUNT MODIFY_DUPLICATION PROPOSE_BALANCER QUERY_BACKUP_STATUS QUERY_BULK_LOAD_STATUS
		QUERY_DUPLICATION QUERY_MANUAL_COMPACT_STATUS QUERY_PARTITION_SPLIT QUERY_RESTORE_STATUS RECALL_APP RENAME_APP
		SET_ATOMIC_IDEMPOTENT SET_MAX_REPLICA_COUNT START_BACKUP_APP START_BULK_LOAD START_MANUAL_COMPACT START_PARTITION_SPLIT
		START_RESTORE UPDATE_APP_ENV`)
	// listRPCs answer with the tables that the user may see.
	listRPCs = strings.Fields("LIST_APPS LIST_DUPLICATION DDD_DIAGNOSE")
	// routingRPC tells any user where the partitions of a table are, as in Apache Pegasus.
	routingRPC = proto.CodeCMQueryPartitionConfigByIndex
)

// The fields of table RPCs that can name something: strings, 32-bit integers and their collections.
var (
	tableFields = strings.Fields("AppName OldAppName NewAppName RemoteAppName AppID RestoreAppID GPID.App")
	// locationFields select a place at a provider; any but the cluster's own is denied.
	locationFields = strings.Fields(`StartBackupAppRequest.BackupPath RestoreRequest.ClusterName RestoreRequest.RestorePath`)
	// settingFields hold table settings, see tableSettings.
	settingFields = strings.Fields("Options.Envs Keys Values")
	// inertFields cannot lead to another table. The folder of a bulk load ends in the name of the
	// table, and its files must have the table's ID. A policy only extends the path to a backup that is
	// identified by the other fields. Only administrators add providers and remote clusters.
	inertFields = strings.Fields(`StartBulkLoadRequest.ClusterName RemoteRootPath FileProviderType PolicyName RemoteClusterName
		BackupProviderType BackupProviderName FinalPartitionCount ClearPrefix Options.AppType Options.PartitionCount Options.ReplicaCount More.PartitionCount GPID.Part DupID
		RemoteReplicaCount MaxReplicaCount NewPartitionCount OldPartitionCount ParentPidx TargetLevel MaxRunningCount ActionList`)
)

// sourceSettings name the source of a table's records; inertSettings are prefixes of the others.
var (
	sourceSettings = strings.Fields("duplication.master_cluster duplication.master_metas duplication.master_app_name")
	inertSettings  = strings.Fields(`default_ttl business.info backup.archive replica. rocksdb. manual_compact. redis.layout redis.chunk_above
		redis.numbered redis.notify_keyspace_events redis.raw_loads user_specified_compaction replica_access_controller. duplication.follower_app_status`)
)

// The remote commands and HTTP paths that answer without permissions on the cluster. None of the
// answers may mention the secret table. wantRestoreDenied tests the refusals of restore.check.
var (
	openCommands = strings.Fields("help whoami backup.list jobs meta-servers replica.query-oversized restore.check")
	openPaths    = strings.Fields(`/ /version /ready /recentStartTime /envs/list /console/ /meta/apps /api/v1/login /api/v1/logout
		/api/v1/me /api/v1/metas /api/v1/overview /api/v1/map`)
)

const (
	secretValue  = "CONFIDENTIAL"
	testPassword = "a password for tests"
)

// tenants is a secured cluster with the tables secret and mine.a, and a backup of both.
type tenants struct {
	*testcluster.Cluster
	root, owner      admin.Admin
	secretID, mineID int32
	backup           proto.BackupView
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startSecured(t *testing.T, tables ...string) (*testcluster.Cluster, admin.Admin) {
	t.Helper()
	o := onebox.Options{Secure: true, Metas: 1, Replicas: 1}
	for _, name := range tables {
		o.Tables = append(o.Tables, onebox.Table{Name: name, Partitions: 1, Replicas: 1})
	}
	c := testcluster.Start(t, o)
	return c, dial(t, c, c.AsAdministrator)
}

func dial(t *testing.T, c *testcluster.Cluster, as func(*clientlib.Options)) admin.Admin {
	t.Helper()
	o := clientlib.Options{Timeout: testcluster.Timeout}
	as(&o)
	return admin.New(c.In(t).ConnectWith(o))
}

// addUser returns a client of a new user, once the replica server knows the user and the grants.
func addUser(t *testing.T, c *testcluster.Cluster, root admin.Admin, name string, grants ...admin.Grant) admin.Admin {
	t.Helper()
	for _, g := range grants {
		g.To = name
		check(t, root.Grant(t.Context(), g))
	}
	check(t, root.SetPassword(t.Context(), name, testPassword))
	as := func(o *clientlib.Options) {
		o.TLSFiles, o.User, o.Password = &clientlib.TLSFiles{Authorities: c.Access().Authorities}, name, testPassword
	}
	testenv.Succeeds(t, "the login of "+name, func() error {
		_, err := dial(t, c, as).Command(t.Context(), c.Replicas()[0], "version")
		if errors.Is(err, proto.ErrACLDeny) {
			return nil
		}
		return err
	})
	return dial(t, c, as)
}

func openTable(t *testing.T, a admin.Admin, name string) *clientlib.Table {
	t.Helper()
	table, err := a.Client().OpenTable(t.Context(), name)
	check(t, err)
	return table
}

func backUp(t *testing.T, root admin.Admin, tables ...string) proto.BackupView {
	t.Helper()
	job, b, err := root.Backup(t.Context(), "local", tables, admin.BackupOptions{})
	check(t, err)
	testenv.Eventually(t, "the end of the backup", func() bool {
		j, err := root.Job(t.Context(), job.ID)
		return err == nil && j.Status == "done"
	})
	return b
}

func TestIsolation(t *testing.T) {
	t.Parallel()
	w := &tenants{}
	w.Cluster, w.root = startSecured(t, "secret", "mine.a")
	secret := openTable(t, w.root, "secret")
	check(t, secret.Set(t.Context(), []byte("k"), nil, []byte(secretValue)))
	w.secretID, w.mineID = secret.ID(), openTable(t, w.root, "mine.a").ID()
	// The registered cluster is this one, so that a copy from it would find the secret table.
	check(t, w.root.SetClusterID(t.Context(), 1))
	check(t, w.root.AddCluster(t.Context(), "far", admin.Cluster{ID: 2, Metas: w.Metas()}))
	w.backup = backUp(t, w.root, "secret", "mine.a")
	w.owner = addUser(t, w.Cluster, w.root, "owner", admin.Grant{On: "mine.*", Rights: []string{"all"}})
	describe := func() []proto.AppInfo {
		list, err := w.root.ListTables(t.Context(), proto.AppInvalid, "secret", proto.PMTMatchExact)
		check(t, err)
		return list
	}
	before := describe()

	t.Run("RPCs", w.rpcs)
	t.Run("settings", w.tableSettings)
	t.Run("commands", w.commands)
	t.Run("HTTP", w.paths)
	t.Run("restore", w.restores)
	t.Run("recall", w.recalls)
	t.Run("write-only", w.writeOnly)
	t.Run("no grant", w.noGrant)
	t.Run("metrics", w.metricsOnly)

	if after := describe(); len(before) != 1 || !reflect.DeepEqual(before, after) {
		t.Errorf("the secret table was %+v and is %+v", before, after)
	}
	if value, err := secret.Get(t.Context(), []byte("k"), nil); err != nil || string(value) != secretValue {
		t.Errorf("the secret record is %q: %v", value, err)
	}
}

// denied makes a request as the owner and reports whether authorization has stopped it.
func (w *tenants) denied(t *testing.T, address string, code proto.Code, request any) bool {
	t.Helper()
	var answer struct {
		Err proto.ErrCode `thrift:"1,opt"`
	}
	err := w.owner.Client().AskNode(t.Context(), address, code, proto.GPID{}, request, &answer)
	if err != nil && !errors.Is(err, proto.ErrACLDeny) {
		t.Fatalf("%v: %v", code, err)
	}
	return err != nil || answer.Err == proto.ErrACLDeny
}

func (w *tenants) rpcs(t *testing.T) {
	secret := openTable(t, w.owner, "secret")
	for code := proto.CodeUnknown + 1; code.String() != ""; code++ {
		name, request := strings.TrimPrefix(code.String(), "RPC_CM_"), core.NewRequest(code)
		switch {
		case code == routingRPC, code == proto.CodeNegotiation, code == proto.CodeCLICall: // see commands
		case code == proto.CodeClearScanner, code == proto.CodeCallRawMessage, code == proto.CodeCallRawSessionDisconnect: // no reply
		case slices.Contains(tableRPCs, name):
			w.tableRPC(t, code)
		case slices.Contains(listRPCs, name):
			if !metasvc.Trimmed(code) {
				t.Errorf("the answer to %v is not filtered", code)
			}
		case request != nil:
			if !w.denied(t, w.Metas()[0], code, request) {
				t.Errorf("%v is not denied and not classified", code)
			}
		case code.Need().On == proto.ScopeTable:
			if _, err := secret.ExecOn(t.Context(), w.secretID, code, 0, proto.AppendBlobArg(nil, nil)); !errors.Is(err, proto.ErrACLDeny) {
				t.Errorf("%v on the secret table: %v", code, err)
			}
		case !w.denied(t, w.Replicas()[0], code, &struct{}{}):
			t.Errorf("%v is not denied and not classified", code)
		}
	}
	tables, err := w.owner.ListTables(t.Context(), proto.AppInvalid, "", proto.PMTMatchAll)
	if err != nil || len(tables) != 1 || tables[0].AppName != "mine.a" {
		t.Errorf("the owner sees %+v: %v", tables, err)
	}
}

// tableRPC checks that a request passes while all its fields name tables of the owner, and is denied
// as soon as one of them does not.
func (w *tenants) tableRPC(t *testing.T, code proto.Code) {
	own := func() (any, map[string]reflect.Value) {
		request, fields := core.NewRequest(code), map[string]reflect.Value{}
		nameFields(reflect.ValueOf(request), "", fields)
		for path, f := range fields {
			if slices.Contains(tableFields, path) {
				setTable(f, "mine.absent", w.mineID)
			}
		}
		if r, ok := request.(*proto.RestoreRequest); ok {
			r.BackupProviderName, r.ClusterName = w.backup.Provider, w.backup.Root
			r.NewAppName = "mine.a" // exists, so that nothing is restored
		}
		return request, fields
	}
	request, fields := own()
	if w.denied(t, w.Metas()[0], code, request) {
		t.Errorf("%v is denied for the owner's tables", code)
	}
	for _, path := range slices.Sorted(maps.Keys(fields)) {
		request, fields := own()
		in := func(class []string) bool {
			return slices.Contains(class, path) || slices.Contains(class, reflect.TypeOf(request).Elem().Name()+"."+path)
		}
		switch {
		case in(tableFields):
			setTable(fields[path], "secret", w.secretID)
		case in(locationFields):
			fields[path].SetString("elsewhere")
		case in(settingFields), in(inertFields):
			continue
		default:
			t.Errorf("%v: field %s is not classified", code, path)
			continue
		}
		if !w.denied(t, w.Metas()[0], code, request) {
			t.Errorf("%v is not denied for a foreign %s", code, path)
		}
	}
}

// nameFields collects the fields that can name something, and allocates the optional ones.
func nameFields(v reflect.Value, path string, out map[string]reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		nameFields(v.Elem(), path, out)
	case reflect.Struct:
		for i := range v.NumField() {
			nameFields(v.Field(i), strings.TrimPrefix(path+"."+v.Type().Field(i).Name, "."), out)
		}
	case reflect.Int32:
		if v.Type().PkgPath() == "" { // not an enumeration
			out[path] = v
		}
	case reflect.String, reflect.Slice, reflect.Map:
		out[path] = v
	}
}

func setTable(field reflect.Value, name string, id int32) {
	if field.Kind() == reflect.String {
		field.SetString(name)
	} else {
		field.SetInt(int64(id))
	}
}

func (w *tenants) tableSettings(t *testing.T) {
	for key := range catalog.EnvHelp() {
		inert := slices.ContainsFunc(inertSettings, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		if !inert && !slices.Contains(sourceSettings, key) {
			t.Errorf("setting %s is not classified", key)
		}
	}
	// The settings of a real restore say which ones there are.
	_, err := w.root.Restore(t.Context(), w.restoreOf("secret", w.secretID, "secret_restored"))
	check(t, err)
	restored := settingsOf(t, w.root, "secret_restored")
	copyOf := func(cluster, metas, table string) map[string]string {
		return map[string]string{sourceSettings[0]: cluster, sourceSettings[1]: metas, sourceSettings[2]: table}
	}
	attempts := []map[string]string{restored, copyOf("far", w.Metas()[0], "secret"), copyOf("x", w.Metas()[0], "secret"), copyOf("x", w.Replicas()[0], "mine.a")}
	for _, key := range slices.Concat(slices.Collect(maps.Keys(restored)), sourceSettings) {
		attempts = append(attempts, map[string]string{key: "secret"})
	}
	for _, envs := range attempts {
		_, err := w.owner.Client().CreateTable(t.Context(), clientlib.TableSpec{Name: "mine.copy", Partitions: 1, Replicas: 1, Envs: envs})
		if !errors.Is(err, proto.ErrACLDeny) {
			t.Errorf("create with %v: %v", envs, err)
		}
		if err := w.owner.SetEnvs(t.Context(), "mine.a", envs); !errors.Is(err, proto.ErrACLDeny) {
			t.Errorf("set %v: %v", envs, err)
		}
	}
	// A registered cluster may be copied from, at its registered addresses only.
	_, err = w.owner.Client().CreateTable(t.Context(), clientlib.TableSpec{Name: "mine.copy", Partitions: 1, Replicas: 1, Envs: copyOf("far", w.Replicas()[0], "mine.a")})
	check(t, err)
	if got := settingsOf(t, w.root, "mine.copy")[sourceSettings[1]]; got != w.Metas()[0] {
		t.Errorf("the copy is made from %s", got)
	}
}

func settingsOf(t *testing.T, a admin.Admin, table string) map[string]string {
	t.Helper()
	list, err := a.ListTables(t.Context(), proto.AppAvailable, table, proto.PMTMatchExact)
	if err != nil || len(list) != 1 {
		t.Fatalf("table %s: %+v, %v", table, list, err)
	}
	return list[0].Envs
}

func (w *tenants) commands(t *testing.T) {
	for address, names := range map[string][]string{
		w.Metas()[0]: slices.Collect(maps.Keys(metasvc.NeedsOfCommands())), w.Replicas()[0]: slices.Collect(maps.Keys(replicaadmin.Commands())),
	} {
		for _, name := range names {
			if name == "table.replace" {
				w.replaceSteps(t, name)
				continue
			}
			for _, args := range [][]string{nil, {"secret"}, {"local", "secret"}} {
				text, err := w.owner.Command(t.Context(), address, name, args...)
				denied := errors.Is(err, proto.ErrACLDeny) || strings.Contains(text, proto.ErrACLDeny.String())
				if !denied && (!slices.Contains(openCommands, name) || args == nil && strings.Contains(text, "secret")) {
					t.Errorf("%s %v at %s is not denied and not classified: %s %v", name, args, address, text, err)
				}
			}
		}
	}
}

// replaceSteps checks the command of merge and set_layout, which names two tables by their IDs.
func (w *tenants) replaceSteps(t *testing.T, name string) {
	denied := func(step proto.ReplaceStep, table, replacement int32) bool {
		text, err := w.owner.Command(t.Context(), w.Metas()[0], name, string(step), strconv.Itoa(int(table)), strconv.Itoa(int(replacement)), "0")
		check(t, err)
		return strings.Contains(text, proto.ErrACLDeny.String())
	}
	if denied(proto.ReplacePrepare, w.mineID, 0) || !denied(proto.ReplacePrepare, w.secretID, 0) {
		t.Errorf("%s does not prepare exactly the owner's tables", name)
	}
	for _, step := range []proto.ReplaceStep{
		proto.ReplaceRenew, proto.ReplaceBlock, proto.ReplaceSeal, proto.ReplaceExchange, proto.ReplaceRelease, proto.ReplaceAbandon,
	} {
		if denied(step, w.mineID, w.mineID) || !denied(step, w.secretID, w.mineID) || !denied(step, w.mineID, w.secretID) {
			t.Errorf("%s %s is not limited to exactly the owner's tables", name, step)
		}
	}
}

// httpAs makes a request that names the secret table wherever a path can take a table.
func (w *tenants) httpAs(t *testing.T, user, method, address, path string) (status int, body string) {
	t.Helper()
	url, content := "http://"+address+path, ""
	if method == http.MethodPost {
		content = `{"app_name": "secret", "table": "secret"}`
	}
	if !strings.HasPrefix(path, "/metrics") && path != "/meta/apps" {
		url += "?name=secret"
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(content))
	check(t, err)
	req.SetBasicAuth(user, testPassword)
	resp, err := (&http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return w.owner.Client().Connect(ctx, address)
	}}).RoundTrip(req)
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, string(text)
}

func (w *tenants) paths(t *testing.T) {
	for address, paths := range map[string]map[string]proto.Need{w.Metas()[0]: metasvc.NeedsOfPages(), w.Replicas()[0]: replicaadmin.PageNeeds()} {
		for path, need := range paths {
			method := http.MethodGet
			if need.Right == proto.RightControl {
				method = http.MethodPost
			}
			status, body := w.httpAs(t, "owner", method, address, path)
			if status != http.StatusForbidden && (!slices.Contains(openPaths, path) || strings.Contains(body, `"secret`)) {
				t.Errorf("%s %s at %s is not denied and not classified: %d %.200s", method, path, address, status, body)
			}
		}
	}
}
