// Package access makes authorization decisions. The principal comes from package login or from a
// certificate. The required permission (proto.Need) is declared in the table that lists the
// request. Users and grants form an ACL snapshot, which the meta servers store and every server
// caches. Rules combines the three. The package is pure: it knows no connection, file or clock.
package access

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"pegasus/netcore/proto"
)

// Principal is an authenticated principal; nil means unauthenticated. It is immutable, so
// permission caches use its address as the key.
type Principal struct {
	Name string
	// Member marks a server of this cluster, which has every permission.
	Member bool
	// Host reports that the principal presented the certificate of a host outside this cluster.
	// Servers of other clusters that have no server identity in their certificates connect so.
	Host bool
	// How is the authentication method, for logs: "password", "kerberos", "certificate", "secret"
	// or "console".
	How string
	// Key is the password key that the principal authenticated with. The login ends when the key
	// changes.
	Key *Key
}

func (w *Principal) String() string {
	if w == nil {
		return "nobody known"
	}
	return w.Name
}

// Table holds the attributes of a table that permissions depend on.
type Table struct {
	Name string
	// Allowed are the users in the setting replica_access_controller.allowed_users. If there are
	// any, grants to Everyone do not apply to the table.
	Allowed []string
	// Original is set for a copy or a replaced table. Its records are those of the table with that
	// name, so a grant that happens to cover the derived name must not open it.
	Original string
}

// GrantName is the name to which grants and policies apply.
func (t Table) GrantName() string { return cmp.Or(t.Original, t.Name) }

// Rules is an ACL snapshot prepared for lookups. It is immutable: each snapshot gets new Rules.
type Rules struct {
	book     *Snapshot
	revision int64
	admins   []string
	users    map[string]*User
	grants   []Grant
	tokens   []byte
	ranger   *Ranger
}

// NewRules prepares an ACL snapshot. admins are the users with every permission.
func NewRules(b *Snapshot, admins []string) *Rules {
	r := &Rules{
		book: b, revision: b.Revision, admins: admins, users: make(map[string]*User, len(b.Users)), grants: b.Grants, tokens: b.Tokens, ranger: b.Ranger,
	}
	for i := range b.Users {
		r.users[b.Users[i].Name] = &b.Users[i]
	}
	return r
}

// Revision returns the revision of the ACL snapshot.
func (r *Rules) Revision() int64 { return r.revision }

// User returns a user's entry, or nil. Users who authenticate without a password may have none.
func (r *Rules) User(name string) *User { return r.users[name] }

// Tokens returns the key that signs HTTP tokens.
func (r *Rules) Tokens() []byte { return r.tokens }

// LoginValid reports whether a login is still valid. A user who was removed or whose password was
// changed has to authenticate again.
func (r *Rules) LoginValid(w *Principal) bool {
	if w == nil || w.Key == nil {
		return true
	}
	u := r.users[w.Name]
	return u != nil && u.Key != nil && bytes.Equal(u.Key.Stored, w.Key.Stored)
}

// AllRights allow everything. RightMetrics is left out because RightSettings includes it.
const AllRights = proto.RightRead | proto.RightWrite | proto.RightCreate | proto.RightDrop | proto.RightList |
	proto.RightSettings | proto.RightControl

// ByRanger reports whether Ranger policies decide in place of grants.
func (r *Rules) ByRanger() bool { return r.ranger != nil }

// IsAdministrator reports whether a principal has every permission.
func (r *Rules) IsAdministrator(w *Principal) bool {
	return w != nil && (w.Member || slices.Contains(r.admins, w.Name))
}

// OnCluster returns a principal's permissions on the cluster.
func (r *Rules) OnCluster(w *Principal) proto.Right {
	if w == nil {
		return 0
	}
	if r.IsAdministrator(w) {
		return AllRights
	}
	if r.ranger != nil {
		return r.ranger.onCluster(w.Name, r.groupsOf(w))
	}
	var have proto.Right
	for i := range r.grants {
		if g := &r.grants[i]; g.On == TheCluster && r.appliesTo(g, w) {
			have |= g.Rights
		}
	}
	return have
}

// OnTable returns a principal's permissions on a table, which need not exist.
func (r *Rules) OnTable(w *Principal, t Table) proto.Right {
	if w == nil {
		return 0
	}
	if r.IsAdministrator(w) {
		return AllRights
	}
	if r.ranger != nil {
		return r.ranger.onTable(w.Name, r.groupsOf(w), t.GrantName())
	}
	var have proto.Right
	if slices.Contains(t.Allowed, w.Name) {
		have = proto.RightRead | proto.RightWrite
	}
	for i := range r.grants {
		g := &r.grants[i]
		if g.To == Everyone && len(t.Allowed) > 0 {
			continue
		}
		if covers(g.On, t.GrantName()) && r.appliesTo(g, w) {
			have |= g.Rights
		}
	}
	if have != 0 {
		have |= proto.RightList
	}
	return have
}

// May reports whether a principal has a permission. t is used only for permissions on a table.
func (r *Rules) May(w *Principal, n proto.Need, t Table) bool {
	switch n.On {
	case proto.ScopeNone:
		return true
	case proto.ScopeLogin:
		return w != nil
	case proto.ScopeMember:
		return w != nil && w.Member
	case proto.ScopeCluster:
		return r.OnCluster(w)&n.Right != 0
	case proto.ScopeDatabase, proto.ScopeTable:
		return r.OnTable(w, t)&n.Right != 0
	}
	return false
}

// appliesTo reports whether a grant applies to a principal.
func (r *Rules) appliesTo(g *Grant, w *Principal) bool {
	if g.To == Everyone {
		return true
	}
	if g.To == AnyCluster { // see AdmitsCluster
		return false
	}
	group, ok := strings.CutPrefix(g.To, GroupMark)
	if !ok {
		return g.To == w.Name
	}
	return slices.Contains(r.groupsOf(w), group)
}

func (r *Rules) groupsOf(w *Principal) []string {
	if u := r.users[w.Name]; u != nil {
		return u.Groups
	}
	return nil
}

// covers reports whether the target of a grant includes a table.
func covers(on, table string) bool {
	if on == TheCluster {
		return false
	}
	if prefix, ok := strings.CutSuffix(on, "*"); ok {
		return strings.HasPrefix(table, prefix)
	}
	return on == table
}
