package backupcmd

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
)

func TestOneHistory(t *testing.T) {
	view := func(id int64, cluster, origin string) proto.BackupView {
		return proto.BackupView{ID: id, Status: "complete", Cluster: true, Tables: []string{"t"}, TableIDs: []int32{1}, ClusterUUID: cluster, Origin: origin}
	}
	later, own := view(40, "d", proto.OriginLater), view(30, "c", proto.OriginOwn)
	earlier, unmarked := view(20, "b", proto.OriginEarlier), view(10, "", proto.OriginEarlier)
	const refused = -1
	for _, c := range []struct {
		name   string
		source source
		all    []proto.BackupView
		want   int64 // the backup; 0: none
	}{
		{"its own", source{}, []proto.BackupView{later, own, earlier}, 30},
		{"only of a later cluster", source{}, []proto.BackupView{later}, 0},
		{"a later cluster by UUID", source{clusterUUID: "d"}, []proto.BackupView{later, own}, 40},
		{"a later cluster by backup ID", source{backup: 40}, []proto.BackupView{later, own}, 40},
		{"before its own", source{until: time.UnixMilli(25)}, []proto.BackupView{own, earlier}, 20},
		{"two earlier clusters", source{}, []proto.BackupView{earlier, unmarked}, refused},
		{"the one without a UUID", source{clusterUUID: noUUID}, []proto.BackupView{earlier, unmarked}, 10},
		{"all tables, beside a later cluster", source{all: true}, []proto.BackupView{later, own}, 30},
		{"all tables, beside an earlier cluster", source{all: true}, []proto.BackupView{own, earlier}, refused},
	} {
		got := int64(refused)
		if history, err := c.source.oneHistory(c.all); err == nil {
			got = 0
			if b, _ := c.source.pick(history); b != nil {
				got = b.ID
			}
		}
		if got != c.want {
			t.Errorf("%s: backup %d, want %d", c.name, got, c.want)
		}
	}
}
