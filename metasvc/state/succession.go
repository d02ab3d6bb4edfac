package state

import (
	"fmt"
	"maps"
	"slices"

	"pegasus/netcore/proto"
)

// EnvArchive names the provider at which a table's log is archived.
const EnvArchive = "backup.archive"

// recordSuccession notes on an archived table and its replacement that they were exchanged at a
// time, in Unix microseconds, which is 0 before clusterversion.ContinuousArchives. Earlier
// predecessors are remembered while they have a backup.
func (s *State) recordSuccession(table, replacement *App, at int64) {
	if at == 0 || table.Info.Envs[EnvArchive] == "" {
		return
	}
	predecessors := fmt.Sprint(table.Info.AppID)
	for _, id := range proto.PredecessorsOf(table.Info.Envs) {
		if slices.ContainsFunc(s.backups, func(b *Backup) bool { return b.Has(id) }) {
			predecessors += fmt.Sprint(" ", id)
		}
	}
	replacement.Info.Envs[proto.EnvPredecessors] = predecessors
	table.Info.Envs = maps.Clone(table.Info.Envs) // messages in flight may refer to the old map
	table.Info.Envs[proto.EnvSuccessor] = proto.Successor{ID: replacement.Info.AppID, At: at}.String()
}
