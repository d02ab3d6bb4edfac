package reference

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pegasus/metasvc"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/shard/admin"
)

// permission describes a requirement, and fails the test if the operation declares none.
func permission(t *testing.T, operation string, n proto.Need) string {
	t.Helper()
	right := strings.Join(access.Words(n.Right), " or ")
	switch n.On {
	case proto.ScopeNone:
		return "none"
	case proto.ScopeLogin:
		return "a login"
	case proto.ScopeMember:
		return "servers only"
	case proto.ScopeCluster:
		return right + " on the cluster"
	case proto.ScopeDatabase, proto.ScopeTable:
		return right + " on the table"
	}
	t.Errorf("%s declares no permission", operation)
	return ""
}

// rpcs returns all RPC codes, sorted by name.
func rpcs() (all []proto.Code) {
	for c := proto.CodeUnknown + 1; c.String() != ""; c++ {
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b proto.Code) int { return strings.Compare(a.String(), b.String()) })
	return all
}

func sortedUnion[A, B any](a map[string]A, b map[string]B) []string {
	all := slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
	slices.Sort(all)
	return slices.Compact(all)
}

func TestPermissions(t *testing.T) {
	var s Section
	s.Printf("\n## RPCs\n")
	s.Table("RPC", "permission")
	for _, c := range rpcs() {
		need := permission(t, c.String(), metasvc.NeedOf(c))
		switch {
		case c == proto.CodeCLICall:
			need = "see remote commands"
		case metasvc.Trimmed(c):
			need = "a login; lists only tables on which the caller has a permission"
		}
		s.Row(Code(c.String()), need)
	}

	s.Printf("\n## Remote commands\n")
	s.Table("command", "meta servers", "replica servers")
	metas, replicas := metasvc.NeedsOfCommands(), admin.Commands()
	for _, name := range sortedUnion(metas, replicas) {
		meta, replica := "-", "-"
		if n, ok := metas[name]; ok {
			meta = permission(t, name, n.NoArgs)
			if n.WithArgs != n.NoArgs {
				meta += "; to change it, " + permission(t, name, n.WithArgs)
			}
		}
		if c, ok := replicas[name]; ok {
			replica = permission(t, name, c.Need())
		}
		s.Row(Code(name), meta, replica)
	}
	s.Check(t, "permissions.md")
}

func TestHTTPRoutes(t *testing.T) {
	var s Section
	s.Table("path", "meta servers", "replica servers")
	metas, replicas := metasvc.NeedsOfPages(), admin.PageNeeds()
	for _, path := range sortedUnion(metas, replicas) {
		cells := []string{Code(path), "-", "-"}
		for i, routes := range []map[string]proto.Need{metas, replicas} {
			if n, ok := routes[path]; ok {
				cells[i+1] = permission(t, path, n)
			}
		}
		s.Row(cells...)
	}
	s.Check(t, "http-api.md")
}
