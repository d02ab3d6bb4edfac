package acl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// PlanRestore compares the users and grants of a backup with those of a cluster. It returns the
// command that adds the missing ones, or nil, and the outcome for each. Password hashes go from the
// backup into the command, and so never reach a client.
func PlanRestore(st *state.State, old *access.Snapshot) (*state.AddAccess, []proto.RestoreItem) {
	if old.Revision == 0 { // it has only the default grant
		return nil, nil
	}
	var add state.AddAccess
	var items []proto.RestoreItem
	gate := state.CheckEnabled(&add, st.ClusterVersion())
	isMissing := func(item proto.RestoreItem) bool {
		if !item.Exists && item.Omitted == "" && gate != nil {
			item.Omitted = gate.Error()
		}
		items = append(items, item)
		return !item.Exists && item.Omitted == ""
	}
	users, rights := map[string]access.User{}, map[[2]string]proto.Right{}
	for _, u := range st.Access().Users {
		users[u.Name] = u
	}
	for _, g := range st.Access().Grants {
		rights[[2]string{g.To, g.On}] = g.Rights
	}
	for _, u := range old.Users {
		item := proto.RestoreItem{Kind: "user", Name: u.Name}
		present, exists := users[u.Name]
		item.Exists = exists
		lacksGroup := slices.ContainsFunc(u.Groups, func(g string) bool { return !slices.Contains(present.Groups, g) })
		switch {
		case exists && lacksGroup:
			item.Omitted = "it exists with other groups; the backup has " + strings.Join(u.Groups, ",")
		case exists && present.Key == nil && u.Key != nil:
			item.Omitted = "it exists without a password; the backup has one"
		}
		if isMissing(item) {
			add.Users = append(add.Users, u)
		}
	}
	for _, g := range old.Grants {
		words := strings.Join(access.Words(g.Rights), ",")
		item := proto.RestoreItem{Kind: "grant", Name: fmt.Sprintf("%s %s %s", g.To, words, cmp.Or(g.On, access.ClusterWord))}
		present, exists := rights[[2]string{g.To, g.On}]
		item.Exists = exists
		switch {
		case exists && g.Rights&^present != 0:
			item.Omitted = "it exists with the rights " + strings.Join(access.Words(present), ",")
		case !exists && g == access.Original().Grants[0]: // no operator has chosen this grant
			item.Omitted = "the default grant would open every table to every user"
		}
		if isMissing(item) {
			add.Grants = append(add.Grants, g)
		}
	}
	if len(add.Users)+len(add.Grants) == 0 {
		return nil, items
	}
	return &add, items
}
