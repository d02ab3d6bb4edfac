package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file decides which tables a policy backs up. Users know a table by its name and the protocol
// by its ID, and both can pass to another table. So a policy remembers both, with these rules:
//
//   - A table with the name of one of the policy's tables belongs to the policy: the result of a
//     merge, a restored table, or a recreated table.
//   - A renamed table stays in the policy, which remembers the last name that the table gave up.
//   - A table that is gone is forgotten once another table has its name. Until then it is missing.

// setTables sets a policy's tables from their IDs, which is all that requests and earlier releases
// provide. Tables that stay keep their remembered names.
func (s *State) setTables(p *Policy, ids []int32, old []BackedUpTable) {
	p.Tables = nil
	for _, id := range ids {
		t := BackedUpTable{ID: id}
		if i := slices.IndexFunc(old, func(o BackedUpTable) bool { return o.ID == id }); i >= 0 {
			t = old[i]
		} else {
			t.Name = s.nameFor(p.Name, id)
		}
		p.Tables = append(p.Tables, t)
	}
	// Removing a table also removes earlier tables that had its name.
	for i := range p.Tables {
		t := &p.Tables[i]
		holder := s.names[t.Name]
		if a := s.App(t.ID); a != nil && a.Available() && holder != nil && !slices.Contains(ids, holder.Info.AppID) &&
			slices.ContainsFunc(old, func(o BackedUpTable) bool { return o.ID == holder.Info.AppID }) {
			t.Name = a.Info.AppName
		}
	}
	s.followTables(p)
}

// nameFor returns the name that a table had at the policy's last backup of it, or its current name.
func (s *State) nameFor(policy string, id int32) string {
	for _, b := range slices.Backward(s.backups) {
		if b.Policy == policy && b.Has(id) && (s.App(id) == nil || !s.App(id).Available()) {
			return b.NameOf(id)
		}
	}
	if a := s.App(id); a != nil {
		return a.Info.AppName
	}
	return ""
}

// followTables applies the rules above to a policy after the cluster's tables have changed.
func (s *State) followTables(p *Policy) {
	for _, t := range slices.Clone(p.Tables) {
		if a := s.names[t.Name]; a != nil && !p.Lists(a.Info.AppID) {
			p.Tables = append(p.Tables, BackedUpTable{ID: a.Info.AppID, Name: t.Name})
		}
	}
	p.Tables = slices.DeleteFunc(p.Tables, func(t BackedUpTable) bool {
		a := s.App(t.ID)
		return (a == nil || !a.Available()) && s.names[t.Name] != nil
	})
	p.Apps = p.Apps[:0:0]
	for _, t := range p.Tables {
		p.Apps = append(p.Apps, t.ID)
	}
	slices.Sort(p.Apps)
	p.Apps = slices.Compact(p.Apps)
}

// tablesChanged applies followTables to all policies.
func (s *State) tablesChanged() {
	for _, p := range s.policies {
		s.followTables(p)
	}
}

// renaming makes policies remember the name that a table gives up: a merge hands it to the
// successor.
func (s *State) renaming(a *App, to string) {
	for _, p := range s.policies {
		for i := range p.Tables {
			if t := &p.Tables[i]; t.ID == a.Info.AppID && t.Name != to {
				t.Name = a.Info.AppName
			}
		}
	}
}

// dropping makes policies remember a table by its last name, unless another table has the name that
// they know.
func (s *State) dropping(a *App) {
	for _, p := range s.policies {
		for i := range p.Tables {
			if t := &p.Tables[i]; t.ID == a.Info.AppID && s.names[t.Name] == nil {
				t.Name = a.Info.AppName
			}
		}
	}
}

// Lists reports whether the policy names a table.
func (p *Policy) Lists(id int32) bool {
	return slices.ContainsFunc(p.Tables, func(t BackedUpTable) bool { return t.ID == id })
}

// TablesOf returns the tables that a backup of the policy includes, by ID, and the policy's missing
// tables.
func (s *State) TablesOf(p *Policy) (tables []*App, missing []BackedUpTable) {
	for _, a := range s.apps {
		if a.Available() && (p.All || p.Lists(a.Info.AppID)) {
			tables = append(tables, a)
		}
	}
	return tables, s.Missing(p)
}

// Missing are the tables of a policy that do not exist any more.
func (s *State) Missing(p *Policy) (missing []BackedUpTable) {
	for _, t := range p.Tables {
		if a := s.App(t.ID); a == nil || !a.Available() {
			missing = append(missing, t)
		}
	}
	return missing
}

// DescribeMissing names tables that a backup lacks.
func DescribeMissing(tables []BackedUpTable) string {
	names := make([]string, len(tables))
	for i, t := range tables {
		names[i] = fmt.Sprintf("%s (%d)", t.Name, t.ID)
		if t.Name == "" {
			names[i] = strconv.Itoa(int(t.ID))
		}
	}
	if len(names) == 1 {
		return "table " + names[0] + " does not exist any more"
	}
	return "tables " + strings.Join(names, ", ") + " do not exist any more"
}

// Superseded lists the expired backups of a policy: complete ones beyond its count or age limit,
// and failed ones once a newer backup has ended. The newest complete backup always stays. Each
// table of the policy also keeps its full count of backups, even if newer backups lack the table.
func (s *State) Superseded(p *Policy, now int64) (ids []int64) {
	kept, ended := int32(0), false
	having := map[int32]int32{} // the number of kept backups that include each table
	backups := s.Backups()
	began := startTimes(backups, now*1000)
	for i, b := range slices.Backward(backups) {
		if b.Policy != p.Name || b.Status == BackupRunning || b.Status == BackupRemoving {
			continue
		}
		old := p.KeepSeconds > 0 && now-began[i]/1000 > p.KeepSeconds
		surplus := func(kept, keep int32) bool { return kept > 0 && (kept >= keep || old) }
		needed := false
		for _, t := range b.Tables {
			if id, keep := s.keptOf(p, t); keep > 0 && !surplus(having[id], keep) {
				needed = true
			}
		}
		switch {
		case b.Status == BackupFailed && ended, b.Status == BackupComplete && surplus(kept, p.Keep) && !needed:
			ids = append(ids, b.ID)
		case b.Status == BackupComplete:
			kept++
			for _, t := range b.Tables {
				id, _ := s.keptOf(p, t)
				having[id]++
			}
		}
		ended = true
	}
	return ids
}

// startTimes returns when backups began, in Unix milliseconds. Their order corrects the IDs from
// wrong clocks: a backup is no older than its predecessors, and one from the future is as old as
// its successor.
func startTimes(backups []*Backup, now int64) []int64 {
	began, latest := make([]int64, len(backups)), int64(0)
	for i, b := range backups {
		if !InFuture(b.ID, now) {
			latest = max(latest, b.ID)
		}
		began[i] = latest
	}
	next := now
	for i, b := range slices.Backward(backups) {
		if InFuture(b.ID, now) {
			began[i] = next
		}
		next = began[i]
	}
	return began
}

// keptOf returns how many backups of a table the policy keeps, and the ID under which they are
// counted. A table that is gone for good counts as the policy's table of the same name. For a
// dropped table that can still be recalled, the newest backup is kept in addition.
func (s *State) keptOf(p *Policy, t BackedUpTable) (id, keep int32) {
	a, successor := s.App(t.ID), s.names[t.Name]
	named := slices.IndexFunc(p.Tables, func(l BackedUpTable) bool { return l.Name == t.Name })
	switch {
	case p.Lists(t.ID), p.All && a != nil && a.Available():
		return t.ID, p.Keep
	case a != nil && !a.Available() && (p.All || named >= 0):
		return t.ID, 1
	case a != nil:
		return t.ID, 0
	case named >= 0:
		return p.Tables[named].ID, p.Keep
	case p.All && successor != nil:
		return successor.Info.AppID, p.Keep
	}
	return t.ID, 0
}
