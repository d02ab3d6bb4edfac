package onebox

import (
	"fmt"
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

func databasesWith(layouts ...string) (tables []proto.AppInfo) {
	for i, layout := range layouts {
		tables = append(tables, proto.AppInfo{AppName: fmt.Sprint("db", i), Envs: map[string]string{proto.EnvRedisLayout: layout}})
	}
	return append(tables, proto.AppInfo{AppName: DevTable})
}

func TestLayoutOfNewDatabases(t *testing.T) {
	for _, c := range []struct{ asked, first, want string }{
		{"", "", "single 1"}, {"", "slots", "single 1"}, {"", "spread", "spread 16"},
		{"spread", "single", "spread 16"}, {"single", "spread", "single 1"},
	} {
		specs := (&Options{DevDatabases: true, RedisLayout: c.asked}).tables(databasesWith(c.first))
		last := specs[DevDatabases-1]
		if got := fmt.Sprint(last.Envs[proto.EnvRedisLayout], " ", last.Partitions); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestDatabasesWithAnotherLayoutAreNamed(t *testing.T) {
	existing := databasesWith("spread", "single", "", "single")
	want := []string{
		"table db1 and 1 more exist and keep the layout single instead of spread; `set_layout db1 spread` in the shell changes a table",
		"table db2 exists and keeps the layout none instead of spread; `set_layout db2 spread` in the shell changes a table",
	}
	if got := layoutNotes("spread", existing); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	if got := layoutNotes("", existing); got != nil {
		t.Errorf("without a requested layout: %q", got)
	}
}

func TestOnlyTheSpreadDatabaseHasLocalReads(t *testing.T) {
	for _, o := range []Options{{SpreadDatabase: true, Tables: DefaultTables}, {DevDatabases: true}} {
		for _, spec := range o.tables(nil) {
			want := o.SpreadDatabase && spec.Name == "db0"
			if got := spec.Envs[proto.EnvLocalReads] == "true"; got != want {
				t.Errorf("%+v: table %s has local reads: %v", o, spec.Name, got)
			}
		}
	}
}
