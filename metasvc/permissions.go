package metasvc

import (
	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/admincmd"
	"pegasus/metasvc/internal/httpapi"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Permissions holds the permission that a remote command requires without and with arguments.
type Permissions struct{ NoArgs, WithArgs proto.Need }

// NeedOf is like proto.Code.Need, but has cluster scope for requests that name no table.
func NeedOf(code proto.Code) proto.Need {
	n, args := code.Need(), core.NewRequest(code)
	if n.On == proto.ScopeDatabase && args != nil && core.Subjects(state.New(), args) == nil {
		n.On = proto.ScopeCluster
	}
	return n
}

// NeedsOfCommands returns the permissions of the remote commands by name.
func NeedsOfCommands() map[string]Permissions {
	out := map[string]Permissions{}
	for name, c := range admincmd.ByName {
		out[name] = Permissions{c.Need.Bare, c.Need.More}
	}
	return out
}

// NeedsOfPages returns the permissions of the HTTP paths, including those of the console.
func NeedsOfPages() map[string]proto.Need {
	out := map[string]proto.Need{"/console/": proto.NeedNothing, "/api/v1/login": proto.NeedNothing, "/api/v1/logout": proto.NeedNothing}
	for path, p := range httpapi.Pages {
		out["/"+path] = p.Need
	}
	for name, l := range httpapi.Looks {
		out["/api/v1/"+name] = l.Need
	}
	for name, c := range httpapi.Changes {
		out["/api/v1/"+name] = c.Need
	}
	return out
}

// Trimmed reports whether an RPC answers any authenticated caller and omits the tables on which the
// caller has no permission.
func Trimmed(code proto.Code) bool {
	args := core.NewRequest(code)
	return args != nil && core.Lists(args)
}
