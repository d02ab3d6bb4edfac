package backupcmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// Times in these tests are seconds since 1970. A backup is named by its time.

// backupAt describes a backup of tables that are written as NAME:ID. "*" marks one of the cluster.
func backupAt(second int64, tables string) proto.BackupView {
	b := proto.BackupView{ID: second * 1000, Status: "complete", Root: "root", Origin: proto.OriginEarlier}
	for _, word := range strings.Fields(tables) {
		name, number, isTable := strings.Cut(word, ":")
		if !isTable {
			b.Cluster = true
			continue
		}
		id, _ := strconv.Atoi(number)
		b.Tables, b.TableIDs = append(b.Tables, name), append(b.TableIDs, int32(id))
	}
	return b
}

// archives has the restorable intervals of each table, in ascending order.
type archives map[string][][2]int64

// check stands in for the meta leader. Table N was created at second 10 N.
func (a archives) check(r *proto.RestoreCheckRequest) (proto.RestoreCheck, error) {
	usable := proto.RestoreCheck{Backup: r.Restore.TimeStamp, Created: 10 * int64(r.Restore.AppID)}
	moment := r.Restore.More.Time / 1e6
	if moment == 0 {
		return usable, nil
	}
	for _, span := range slices.Backward(a[r.Restore.AppName]) {
		if moment > span[1] {
			return proto.RestoreCheck{Problem: "not archived", Earlier: span[1] * 1e6}, nil
		} else if moment >= span[0] {
			return usable, nil
		}
	}
	return proto.RestoreCheck{Problem: "no archive"}, nil
}

func summary(p *plan, history []proto.BackupView) string {
	var parts []string
	for _, t := range p.tables {
		text := fmt.Sprintf("%s:%d from %d", t.name, t.id, t.base/1000)
		if unused := t.unused(history); unused != "" {
			text += " not " + unused
		}
		if t.present != 0 {
			text += " present"
		}
		parts = append(parts, text)
	}
	slices.Sort(parts)
	for _, item := range p.omitted {
		parts = append(parts, "without "+item.Name)
	}
	if p.cluster != nil {
		parts = append(parts, fmt.Sprint("users from ", p.cluster.ID/1000))
	}
	if !p.until.IsZero() {
		parts = append(parts, fmt.Sprint("at ", p.until.Unix()))
	}
	return strings.Join(parts, ", ")
}

func TestRestorePlan(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	all, latest := source{all: true}, source{all: true, latest: true, until: at(1000)}
	nightly := []proto.BackupView{backupAt(300, "a:1"), backupAt(200, "* a:1 b:2"), backupAt(100, "* a:1 b:2 dropped:3")}
	uneven := archives{"a": {{100, 400}}, "b": {{100, 350}}}
	restored := func(backup, moment string) []proto.AppInfo {
		return []proto.AppInfo{{AppName: "a", AppID: 7, Envs: map[string]string{
			"restore.cluster_name": "root", "restore.app_id": "1", "restore.backup_id": backup, "restore.time": moment,
		}}}
	}
	interrupted := backupAt(400, "a:1")
	interrupted.Status = "incomplete"
	for _, c := range []struct {
		name          string
		source        source
		history       []proto.BackupView
		archives      archives
		existing      []proto.AppInfo
		want, refusal string
	}{
		{name: "each table comes from its newest backup", source: all, history: nightly, want: "a:1 from 300, b:2 from 200, users from 200"},
		{name: "a named backup leaves newer ones unused", source: source{all: true, backup: 200_000}, history: nightly,
			want: "a:1 from 200 not 300000, b:2 from 200, users from 200"},
		{name: "an incomplete backup is named", source: source{table: "a"}, history: append([]proto.BackupView{interrupted}, nightly...),
			want: "a:1 from 300 not 400000 (incomplete)"},
		{name: "without a backup of the cluster all backups count", source: all, history: []proto.BackupView{backupAt(200, "a:1"), backupAt(100, "b:2")},
			want: "a:1 from 200, b:2 from 100"},
		{name: "tables are followed through renames and merges", source: all,
			history: []proto.BackupView{backupAt(200, "renamed:2 merged:4 new:5"), backupAt(100, "* same:1 old:2 merged:3")},
			want:    "merged:4 from 200, new:5 from 200, renamed:2 from 200, same:1 from 100, without merged (3), users from 100"},
		{name: "latest is the end of the shortest archive", source: latest, history: nightly, archives: uneven,
			want: "a:1 from 300, b:2 from 200, users from 200, at 350"},
		{name: "latest avoids a gap in another archive", source: latest, history: nightly, archives: archives{"a": {{100, 250}, {300, 400}}, "b": {{100, 280}}},
			want: "a:1 from 200 not 300000, b:2 from 200, users from 200, at 250"},
		{name: "latest of one table", source: source{table: "a", latest: true, until: at(1000)}, history: nightly, archives: uneven, want: "a:1 from 300, at 400"},
		{name: "a moment beyond one archive names the shared moment", source: source{all: true, until: at(380)}, history: nightly, archives: uneven,
			refusal: "table b: not archived\nThe last moment before it that can be restored is --time " + momentText(at(350))},
		{name: "a table without an archive must be excluded", source: latest, history: nightly, archives: archives{"a": {{100, 400}}},
			refusal: "--exclude b --time " + momentText(at(400))},
		{name: "an excluded table does not limit the moment", source: source{all: true, latest: true, until: at(1000), exclude: []string{"b"}, tablesOnly: true},
			history: nightly, archives: uneven, want: "a:1 from 300, without b, at 400"},
		{name: "a mistyped exclusion is refused", source: source{all: true, exclude: []string{"c"}}, history: nightly, refusal: `no backup has a table "c"`},
		{name: "a table from after the moment is listed", source: source{all: true, until: at(150)}, archives: uneven,
			history: []proto.BackupView{backupAt(200, "young:16"), backupAt(100, "* a:1")}, want: "a:1 from 100, without young, users from 100, at 150"},
		{name: "an older table without an earlier backup is refused", source: source{all: true, until: at(150)}, archives: uneven,
			history: []proto.BackupView{backupAt(200, "old:14"), backupAt(100, "* a:1")}, refusal: "table old: its first backup is later"},
		{name: "a repeated restore keeps its tables", source: all, history: nightly, existing: restored("300000", ""),
			want: "a:1 from 300 present, b:2 from 200, users from 200"},
		{name: "a repeated search finds the same moment", source: latest, history: nightly, existing: restored("300000", "320000000"),
			archives: archives{"a": {{100, 320}}, "b": {{100, 350}}}, want: "a:1 from 300 present, b:2 from 200, users from 200, at 320"},
		{name: "a table from an older backup is refused", source: all, history: nightly, existing: restored("200000", ""), refusal: "another moment"},
		{name: "a table from a point in time is refused", source: all, history: nightly, existing: restored("300000", "320000000"), refusal: "another moment"},
		{name: "a foreign table is refused", source: all, history: nightly, existing: []proto.AppInfo{{AppName: "b", AppID: 2}}, refusal: "table b: another table"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := planner{source: c.source, history: c.history, existing: c.existing, check: c.archives.check, isEmpty: func(string) bool { return false }}
			got, err := p.plan()
			switch {
			case err != nil && c.refusal == "another moment" && strings.Contains(err.Error(), "--exclude"):
				t.Errorf("the advice would mix moments: %v", err)
			case c.refusal != "":
				if err == nil || !strings.Contains(err.Error(), c.refusal) {
					t.Errorf("got %v, want %q", err, c.refusal)
				}
			case err != nil:
				t.Error(err)
			case summary(got, c.history) != c.want:
				t.Errorf("got  %s\nwant %s", summary(got, c.history), c.want)
			}
		})
	}
}
