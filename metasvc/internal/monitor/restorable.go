package monitor

import (
	"maps"
	"slices"
	"time"

	backupctl "pegasus/metasvc/core/backup"
	"pegasus/metasvc/state"
	"pegasus/netcore/metric/export"
)

// restorableAge measure how much data would be lost if a table had to be restored now.
type restorableAge struct {
	known      bool
	age, limit time.Duration // limit is 0 without a backup policy or archive
}

func (w *Watcher) backupFigures(a *state.App, archived backupctl.Archived) restorableAge {
	now := w.now()
	r, ok := w.s.Core.Backups().Restorable(now, a, archived)
	return restorableAge{known: ok, age: time.Duration(now.UnixMilli()-r.At) * time.Millisecond, limit: r.Limit}
}

// missing counts, for each enabled policy, its tables that no longer exist.
func (w *Watcher) missing() map[string]int {
	out := map[string]int{}
	for _, p := range w.s.Core.State().Policies() {
		if !p.Disabled {
			out[p.Name] = len(w.s.Core.State().Missing(p))
		}
	}
	return out
}

func missingFamilies(e *export.Families, missing map[string]int) {
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		e.Gauge("pegasus_meta_backup_policy_missing_tables", "Tables of a backup policy that do not exist any more.", float64(missing[name]), "policy", name)
	}
}

func (b *restorableAge) families(e *export.Families, table string) {
	if !b.known {
		return
	}
	e.Gauge("pegasus_meta_restorable_age_seconds", "Age of the newest moment that a table can be restored to.", b.age.Seconds(), "table", table)
	if b.limit > 0 {
		e.Gauge("pegasus_meta_restorable_age_limit_seconds", "Maximum restorable age that the backup policies and the archive of the table allow.", b.limit.Seconds(), "table", table)
	}
}
