package access

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

const (
	read    = proto.RightRead
	write   = proto.RightWrite
	list    = proto.RightList
	control = proto.RightControl
)

func book() *Snapshot {
	return &Snapshot{
		Revision: 7,
		Users:    []User{{Name: "ann", Groups: []string{"web"}}, {Name: "bob"}},
		Grants: []Grant{
			{To: Everyone, On: "public", Rights: read},
			{To: "@web", On: "shop.*", Rights: read | write},
			{To: "bob", On: TheCluster, Rights: control},
			{To: "bob", On: "private", Rights: read},
		},
	}
}

func TestRights(t *testing.T) {
	r := NewRules(book(), []string{"root"})
	for _, c := range []struct {
		who   *Principal
		table Table
		want  proto.Right
	}{
		{nil, Table{Name: "public"}, 0},
		{&Principal{Name: "eve"}, Table{Name: "public"}, read | list},
		{&Principal{Name: "eve"}, Table{Name: "shop.carts"}, 0},
		{&Principal{Name: "ann"}, Table{Name: "shop.carts"}, read | write | list},
		{&Principal{Name: "ann"}, Table{Name: "shop"}, 0},
		{&Principal{Name: "root"}, Table{Name: "shop"}, AllRights},
		{&Principal{Name: "n1", Member: true}, Table{Name: "shop"}, AllRights},
		{&Principal{Name: "eve"}, Table{Name: "public", Allowed: []string{"ann"}}, 0},
		{&Principal{Name: "ann"}, Table{Name: "public", Allowed: []string{"ann"}}, read | write | list},
		{&Principal{Name: "bob"}, Table{Name: "private", Allowed: []string{"ann"}}, read | list},
	} {
		if got := r.OnTable(c.who, c.table); got != c.want {
			t.Errorf("%v on %v: rights %b, want %b", c.who, c.table, got, c.want)
		}
	}
	if got := r.OnCluster(&Principal{Name: "bob"}); got != control {
		t.Errorf("rights of bob on the cluster: %b", got)
	}
}

func TestGuard(t *testing.T) {
	eve, table := &Principal{Name: "eve"}, Table{Name: "private"}
	need := proto.OnTable(read)
	for _, c := range []struct {
		mode         Mode
		nobody, eves bool
	}{{Off, true, true}, {Allowed, true, false}, {Required, false, false}} {
		g := NewGuard(c.mode, nil)
		g.Install(book())
		if got := g.May(nil, need, table); got != c.nobody {
			t.Errorf("mode %d: nobody may: %v", c.mode, got)
		}
		if got := g.May(eve, need, table); got != c.eves {
			t.Errorf("mode %d: eve may: %v", c.mode, got)
		}
	}
	if g := NewGuard(Required, nil); !g.May(eve, need, table) {
		t.Error("without grants, whoever has logged in may read")
	}
}

// Every RPC declares a permission.
func TestNeeds(t *testing.T) {
	for c := proto.CodeUnknown + 1; c.String() != ""; c++ {
		if n := c.Need(); n.On == proto.ScopeUnset || n.On >= proto.ScopeCluster && n.Right == 0 {
			t.Errorf("%v does not say what it needs", c)
		}
	}
	if proto.CodeUnknown.Need().On != proto.ScopeUnset {
		t.Error("an unknown RPC is allowed")
	}
}

// An older ACL snapshot is installed only by an explicit rollback.
func TestOlderBooks(t *testing.T) {
	g := NewGuard(Required, nil)
	older := *book()
	older.Revision--
	if !g.Install(book()) || g.Install(&older) || g.Rules().Revision() != 7 {
		t.Errorf("revision %d after an older book", g.Rules().Revision())
	}
	if g.RollBack(book()) || !g.RollBack(&older) || g.Rules().Revision() != 6 {
		t.Errorf("revision %d after the return", g.Rules().Revision())
	}
}

// Permissions and names are parsed correctly, and keys survive a round trip through text.
func TestWords(t *testing.T) {
	for text, want := range map[string]proto.Right{"read": read, "write,read": read | write, "all": AllRights} {
		if got, err := ParseRights(text); got != want || err != nil {
			t.Errorf("%s: %b, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "reads", "read,", "READ"} {
		if _, err := ParseRights(text); err == nil {
			t.Errorf("%q is taken for rights", text)
		}
	}
	key := &Key{Salt: []byte("salt"), Iterations: 4096, Stored: make([]byte, 32), Server: bytes.Repeat([]byte{7}, 32)}
	back, err := ParseKey(key.Text())
	if err != nil || !reflect.DeepEqual(back, key) {
		t.Errorf("%+v, %v", back, err)
	}
	for _, text := range []string{
		"", "password", key.Text() + "=", strings.Replace(key.Text(), "4096", "4095", 1), strings.Replace(key.Text(), "4096", "9999999", 1),
		strings.Replace(key.Text(), "SHA-256", "SHA-1", 1), key.Text()[:60], "SCRAM-SHA-256$4096:$:",
	} {
		if _, err := ParseKey(text); err == nil || text != "" && strings.Contains(err.Error(), text) {
			t.Errorf("%q is taken for a key, or repeated: %v", text, err)
		}
	}
}

// Env lists are written by hand.
func TestAllowedUsers(t *testing.T) {
	if got := TableOf(&proto.AppInfo{AppName: "t", Envs: map[string]string{AllowedEnv: " ann, bob,,ann "}}); !slices.Equal(got.Allowed, []string{"ann", "bob"}) {
		t.Errorf("%q", got.Allowed)
	}
	if got := TableOf(&proto.AppInfo{AppName: "t"}); got.Allowed != nil || got.Name != "t" {
		t.Errorf("%+v", got)
	}
}
