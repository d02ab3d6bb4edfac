package tablecmd

import (
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/proto"
)

// A probe may arrive before the server refuses writes, and a user's record may have its key.
func TestMergeProbeChangesNoRecord(t *testing.T) {
	cluster, key := clienttest.New(t, 1, 1, 1), []byte("merge-0")
	probes := 0
	cluster.SetRule(func(_ int, r *proto.Request) (clienttest.Action, proto.ErrCode) {
		if r.Code == proto.CodeCheckAndSet {
			if probes++; probes > 1 {
				return clienttest.Serve, proto.ErrInvalidState
			}
		}
		return clienttest.Serve, proto.ErrOK
	})
	client, err := clientlib.Dial(clientlib.Options{Metas: cluster.Metas(), Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	m := stepwiseMerge{replacement: &replacement{copier: copier{Call: &cli.Call{Ctx: t.Context()}}}}
	if m.from, err = client.OpenTable(m.Ctx, cluster.Table); err != nil {
		t.Fatal(err)
	}
	if err := m.from.Set(m.Ctx, key, nil, []byte("kept")); err != nil {
		t.Fatal(err)
	}
	if err := m.awaitDenied(1); err != nil {
		t.Fatal(err)
	}
	if value, err := m.from.Get(m.Ctx, key, nil); string(value) != "kept" {
		t.Errorf("the record is %q: %v", value, err)
	}
}
