package onebox

import (
	"cmp"
	"fmt"
	"slices"

	"pegasus/netcore/proto"
)

// SpreadLayout is the value of Options.RedisLayout for databases with several partitions.
const SpreadLayout = proto.LayoutSpread

// SpreadPartitions is the partition count of a new Redis database with the spread layout.
const SpreadPartitions = 16

// CheckRedisLayout returns an error unless layout is a value of Options.RedisLayout.
func CheckRedisLayout(layout string) error {
	if layout != "" && layout != proto.LayoutSingle && layout != proto.LayoutSpread {
		return fmt.Errorf("unsupported Redis layout %q: want %s or %s", layout, proto.LayoutSingle, proto.LayoutSpread)
	}
	return nil
}

// layoutOfDatabase0 returns "" if the table is missing or has no layout.
func layoutOfDatabase0(tables []proto.AppInfo) string {
	if i := slices.IndexFunc(tables, func(t proto.AppInfo) bool { return t.AppName == "db0" }); i >= 0 {
		return tables[i].RedisLayout()
	}
	return ""
}

// layoutOfNewDatabases follows database 0 by default, so that a start without options completes an
// interrupted one.
func layoutOfNewDatabases(asked string, existing []proto.AppInfo) string {
	if asked == "" && layoutOfDatabase0(existing) == proto.LayoutSpread {
		return proto.LayoutSpread
	}
	return asked
}

// layoutNotes returns a sentence for each other layout than the requested one that existing
// databases have.
func layoutNotes(asked string, existing []proto.AppInfo) (notes []string) {
	if asked == "" {
		return nil
	}
	var layouts []string
	names := map[string][]string{}
	for _, name := range DevDatabaseNames() {
		i := slices.IndexFunc(existing, func(t proto.AppInfo) bool { return t.AppName == name })
		if i < 0 || existing[i].RedisLayout() == asked {
			continue
		}
		layout := cmp.Or(existing[i].RedisLayout(), "none")
		if names[layout] = append(names[layout], name); len(names[layout]) == 1 {
			layouts = append(layouts, layout)
		}
	}
	for _, layout := range layouts {
		first := names[layout][0]
		subject := "table " + first + " exists and keeps"
		if more := len(names[layout]) - 1; more > 0 {
			subject = fmt.Sprintf("table %s and %d more exist and keep", first, more)
		}
		notes = append(notes, fmt.Sprintf("%s the layout %s instead of %s; `set_layout %s %[3]s` in the shell changes a table",
			subject, layout, asked, first))
	}
	return notes
}
