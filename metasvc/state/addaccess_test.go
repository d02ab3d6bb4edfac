package state

import (
	"encoding/hex"
	"reflect"
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestAddAccessKeepsExistingUsersAndGrants(t *testing.T) {
	s := New()
	s.Apply(&Command{Body: &SetUser{Name: "bob", SetGroups: true, Groups: []string{"new"}}}, new(Delta))
	s.Apply(&Command{Body: &ChangeGrant{To: "bob", On: "t", Give: proto.RightRead}}, new(Delta))
	add := &AddAccess{
		Users:  []access.User{{Name: "ann"}, {Name: "bob", Key: &access.Key{Iterations: 1}}},
		Grants: []access.Grant{{To: "ann", On: "t", Rights: proto.RightWrite}, {To: "bob", On: "t", Rights: proto.RightWrite}},
	}
	before := s.Access()
	if res := add.Try(s); res.Err != proto.ErrOK || s.Access() != before {
		t.Fatalf("Try: %+v, %+v", res, s.Access())
	}
	s.Apply(&Command{Body: add}, new(Delta))
	users := []access.User{{Name: "ann"}, {Name: "bob", Groups: []string{"new"}}}
	grants := append(access.Original().Grants, add.Grants[0], access.Grant{To: "bob", On: "t", Rights: proto.RightRead})
	if got := s.Access(); !reflect.DeepEqual(got.Users, users) || !reflect.DeepEqual(got.Grants, grants) {
		t.Errorf("got %+v", got)
	}
}

func TestAddAccessFormat(t *testing.T) {
	add := &AddAccess{Users: []access.User{{Name: "a"}}, Grants: []access.Grant{{To: "a", On: "t", Rights: proto.RightRead}}}
	const want = "012900000000000000000000000000000000" + "0f00010c000000010b00010000000161000f00020c000000010b000100000001610b00020000000174080003000000010000"
	if got := hex.EncodeToString(AppendCommand(nil, &Command{Body: add})); got != want {
		t.Errorf("got %s", got)
	}
	if CheckEnabled(add, clusterversion.BackedUpUsers-1) == nil || CheckEnabled(add, clusterversion.BackedUpUsers) != nil {
		t.Error("the command is not enabled by BackedUpUsers")
	}
}
