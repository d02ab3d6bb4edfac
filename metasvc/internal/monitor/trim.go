package monitor

import (
	"slices"

	"pegasus/metasvc/console"
	"pegasus/netcore/access"
	"pegasus/netcore/health/statename"
	"pegasus/netcore/proto"
)

// This file filters the console's data for users who may see some tables but not the cluster.

// TrimOverview keeps only the data about tables that the user may see.
func TrimOverview(o *console.Overview, all bool, sees func(access.Table) bool) *console.Overview {
	if all {
		return o
	}
	visible := map[string]bool{}
	o.Tables = slices.DeleteFunc(o.Tables, func(t console.Table) bool {
		app := proto.AppInfo{AppName: t.Name, Envs: t.Envs}
		if t.Status == statename.Of(proto.AppDropped) {
			app.Status = proto.AppDropped
		}
		see := sees(access.TableOf(&app))
		visible[t.Name] = visible[t.Name] || see
		return !see
	})
	o.Concerns = slices.DeleteFunc(o.Concerns, func(c console.Concern) bool { return !visible[c.Table] })
	// Problems of servers and jobs can name keys, paths and other tables.
	o.Problems = slices.DeleteFunc(o.Problems, func(p proto.Problem) bool { return !visible[p.Table] || p.Server != "" || p.Subject != "" })
	o.Nodes, o.Jobs, o.Hot, o.MoreConcerns = []console.Node{}, []proto.Job{}, []console.Hot{}, 0
	return o
}

// TrimMap keeps only the tables of a map that the user may see.
func TrimMap(m *console.Map, table func(name string) access.Table, sees func(access.Table) bool) *console.Map {
	m.Tables = slices.DeleteFunc(m.Tables, func(t console.MapTable) bool { return !sees(table(t.Name)) })
	return m
}
