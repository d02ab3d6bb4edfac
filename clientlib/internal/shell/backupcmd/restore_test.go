package backupcmd

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// The choice of a backup for a table. The name t belonged to table 1, then to table 2.
func TestPickBackup(t *testing.T) {
	day := func(d int) time.Time { return time.Date(2026, 12, d, 2, 0, 0, 0, time.UTC) }
	backup := func(d int, status, name string, id int32) proto.BackupView {
		return proto.BackupView{ID: day(d).UnixMilli(), Status: status, Tables: []string{"u", name}, TableIDs: []int32{9, id}}
	}
	all := []proto.BackupView{
		backup(5, "running", "t", 2), backup(4, "complete", "t", 2), backup(3, "complete", "t", 1), backup(2, "failed", "t", 1), backup(1, "complete", "t", 1),
	}
	for _, c := range []struct {
		name    string
		source  source
		day     int // 0: none
		tableID int32
	}{
		{"the newest", source{table: "t"}, 4, 2},
		{"by its ID", source{tableID: 1}, 3, 1},
		{"name and ID of different tables", source{table: "u", tableID: 1}, 0, 0},
		{"a moment", source{table: "t", until: day(6)}, 4, 2},
		{"a moment of the table of before", source{table: "t", until: day(4).Add(-time.Hour)}, 3, 1},
		{"a moment between a failed backup and the next", source{table: "t", until: day(2).Add(time.Hour)}, 1, 1},
		{"a moment before all that are listed", source{table: "t", until: day(1)}, 4, 2}, // where others may lie
	} {
		b, err := c.source.pick(all)
		if err != nil || (b != nil) != (c.day > 0) {
			t.Errorf("%s: %+v, %v", c.name, b, err)
			continue
		}
		if b == nil {
			continue
		}
		if err := c.source.choose(b); err != nil || b.ID != day(c.day).UnixMilli() || c.source.tableID != c.tableID {
			t.Errorf("%s: backup %d of table %d, %v", c.name, b.ID, c.source.tableID, err)
		}
	}
}
