package core

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/duplication"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

func TestNamesAreValidated(t *testing.T) {
	const old = "old/../a\nFORGED\x1b[2J"
	opt := testOptions()
	opt.Backups.Providers = map[string]backup.Provider{"local": {}}
	opt.Duplication = duplication.Options{ID: 1, Clusters: map[string]duplication.RemoteCluster{"far": {ID: 2, Metas: []string{"far:1"}}}}
	c := withState(t, opt, tableNamed("t"), tableNamed(old), tableNamed("dropped"),
		&state.DropApp{Request: proto.DropAppRequest{AppName: "dropped"}, ExpireAt: 1 << 40})
	now := Now{Mono: int64(time.Hour), Unix: 1000}
	stepAll(t, c, now, Leadership{Role: Leading})
	for n := 1; n <= 3; n++ {
		stepAll(t, c, now, Hello{Link: uint64(n), Msg: &proto.NodeHello{Node: nodeID(n), Address: proto.NewHostPort(fmt.Sprint("n", n), 1), Incarnation: 1}})
	}
	expect := func(want proto.ErrCode, args any) {
		t.Helper()
		replies := stepAll(t, c, now, Request{Args: args}).Reply
		if len(replies) != 1 || reflect.ValueOf(replies[0].Body).Elem().FieldByName("Err").Interface() != want {
			t.Errorf("%+v: %+v, want %v", args, replies, want)
		}
	}
	for _, name := range []string{"Az09.-_:", "orders_日本", "my table"} {
		expect(proto.ErrOK, createIfMissing(name))
	}
	for _, name := range []string{"a/../../b", "a\nb", "\x1b[2J", "@cluster", "..", "a*"} {
		expect(proto.ErrInvalidParameters, createIfMissing(name))
		expect(proto.ErrInvalidParameters, &proto.RenameAppRequest{OldAppName: "t", NewAppName: name})
		expect(proto.ErrInvalidParameters, &proto.RecallAppRequest{AppID: 3, NewAppName: name})
		expect(proto.ErrInvalidParameters, &proto.RestoreRequest{BackupProviderName: "local", AppName: "t", NewAppName: name})
	}
	for _, path := range []string{"a/../b", "a\nb"} {
		expect(proto.ErrInvalidParameters, &proto.RestoreRequest{BackupProviderName: "local", AppName: "t", ClusterName: path})
		expect(proto.ErrInvalidParameters, &proto.StartBackupAppRequest{BackupProviderType: "local", AppID: 1, BackupPath: &path})
		expect(proto.ErrInvalidParameters, &backup.Request{Provider: "local", Path: path})
		expect(proto.ErrInvalidParameters, &proto.StartBulkLoadRequest{FileProviderType: "local", AppName: "t", RemoteRootPath: path})
	}
	remote := "a\nb"
	expect(proto.ErrInvalidParameters, &proto.DuplicationAddRequest{AppName: "t", RemoteClusterName: "far", RemoteAppName: &remote})

	// A table that an earlier release has named stays usable.
	expect(proto.ErrOK, createIfMissing(old))
	expect(proto.ErrOK, &proto.DropAppRequest{AppName: old})
	expect(proto.ErrOK, &proto.RecallAppRequest{AppID: 2, NewAppName: old})
	expect(proto.ErrOK, &proto.RenameAppRequest{OldAppName: old, NewAppName: "new"})
	c.st.ApplyAt(1, &state.Command{Body: tableNamed(old)}, &state.Delta{})
	notes, _ := c.st.Notes(0)
	if text := notes[len(notes)-1].Text; !strings.Contains(text, `a\nFORGED\x1b[2J`) {
		t.Errorf("the event is %q", text)
	}
}
