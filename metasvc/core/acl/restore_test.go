package acl

import (
	"reflect"
	"strings"
	"testing"

	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestRestoreAddsOnlyMissingUsersAndGrants(t *testing.T) {
	key := &access.Key{Iterations: 4096}
	old := &access.Snapshot{
		Revision: 9,
		Users:    []access.User{{Name: "admin", Key: key}, {Name: "app", Key: key}, {Name: "ops", Groups: []string{"web"}}},
		Grants: append(access.Original().Grants,
			access.Grant{To: "app", On: "t", Rights: proto.RightRead}, access.Grant{To: "ops", On: "t", Rights: proto.RightControl}),
	}
	st := state.New()
	apply := func(b state.Body) { st.Apply(&state.Command{Body: b}, new(state.Delta)) }
	apply(&state.SetUser{Name: "admin", Key: &access.Key{Iterations: 1}})
	apply(&state.SetUser{Name: "ops"})
	apply(&state.ChangeGrant{To: access.Everyone, On: "*", Take: access.AllRights})
	apply(&state.ChangeGrant{To: "ops", On: "t", Give: proto.RightRead})

	if add, items := PlanRestore(st, old); add != nil || !strings.Contains(items[1].Omitted, "finalize_upgrade") {
		t.Errorf("before the gate: %+v, %+v", add, items)
	}
	apply(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.BackedUpUsers)})
	add, items := PlanRestore(st, old)
	if want := (&state.AddAccess{Users: old.Users[1:2], Grants: old.Grants[1:2]}); !reflect.DeepEqual(add, want) {
		t.Fatalf("the command is %+v", add)
	}
	want := []proto.RestoreItem{
		{Kind: "user", Name: "admin", Exists: true},
		{Kind: "user", Name: "app"},
		{Kind: "user", Name: "ops", Exists: true, Omitted: "it exists with other groups; the backup has web"},
		{Kind: "grant", Name: "* read,write *", Omitted: "the default grant would open every table to every user"},
		{Kind: "grant", Name: "app read t"},
		{Kind: "grant", Name: "ops control t", Exists: true, Omitted: "it exists with the rights read"},
	}
	if !reflect.DeepEqual(items, want) {
		t.Errorf("the items are %+v", items)
	}
	apply(add)
	if again, _ := PlanRestore(st, old); again != nil {
		t.Errorf("a second restore adds %+v", again)
	}
	if add, items := PlanRestore(st, access.Original()); add != nil || items != nil {
		t.Errorf("from a cluster without users: %+v, %+v", add, items)
	}
}
