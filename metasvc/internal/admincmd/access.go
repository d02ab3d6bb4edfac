package admincmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"pegasus/metasvc/core"
	"pegasus/metasvc/core/acl"
	"pegasus/metasvc/internal/monitor"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// Commands for users and their rights.
var accessCommands = []command{
	{"whoami", anybody, "Show who you are to this server, and your rights on the cluster", "", nil},
	{"security", seeing, "Show the security settings that this server lacks, and the hosts that still connect without a login or without TLS", "", (*Commands).cmdSecurity},
	asking("user.list", seeing, "List the users that have a password or are in groups", "",
		func(*Commands, []string) (any, error) { return &acl.SnapshotRequest{}, nil }, usersText),
	asking("user.set", changing, "Add a user, or change the password or the groups of one; the key is computed from the password by the client", "<name> [key=KEY] [groups=GROUP,...]", userAsked, JustDone),
	asking("user.remove", changing, "Remove a user, and all rights that were granted to the name", "<name>",
		withOne("the name of a user", func(name string) any { return &acl.RemoveUserRequest{Name: name} }), JustDone),
	asking("access.list", seeing, "List all grants", "", func(*Commands, []string) (any, error) { return &acl.SnapshotRequest{}, nil }, grantsText),
	asking("access.grant", changing, "Grant rights on a table, on all tables with a prefix, or on the cluster", "<user|@group|*> <right,...|all> <table|prefix*|@cluster>", granted(true), JustDone),
	asking("access.revoke", changing, "Revoke granted rights", "<user|@group|*> <right,...|all> <table|prefix*|@cluster>", granted(false), JustDone),
}

func usersText(r *core.AdminResponse) any {
	return map[string]any{"error": "ok", "users": monitor.Users(r.Access)}
}

func grantsText(r *core.AdminResponse) any {
	return map[string]any{"error": "ok", "grants": monitor.Grants(r.Access)}
}

func userAsked(_ *Commands, args []string) (any, error) {
	if len(args) == 0 {
		return nil, errors.New("invalid arguments: want the name of a user")
	}
	r := &acl.UserRequest{Name: args[0]}
	for _, a := range args[1:] {
		switch name, value, _ := strings.Cut(a, "="); name {
		case "key":
			k, err := access.ParseKey(value)
			if err != nil {
				return nil, err
			}
			r.Key = k
		case "groups":
			groups := []string{}
			if value != "" {
				groups = strings.Split(value, ",")
			}
			r.Groups = &groups
		default: // it may be a password, so do not echo it
			return nil, errors.New("invalid arguments: after the name, want key=KEY or groups=LIST")
		}
	}
	return r, nil
}

func granted(give bool) func(*Commands, []string) (any, error) {
	return func(_ *Commands, args []string) (any, error) {
		if len(args) != 3 {
			return nil, fmt.Errorf("%w: want a grantee, rights and a target", errArguments)
		}
		rights, err := access.ParseRights(args[1])
		if err != nil {
			return nil, err
		}
		r := &acl.GrantRequest{To: args[0], On: args[2]}
		switch r.On {
		case access.ClusterWord:
			r.On = access.TheCluster
		case access.TheCluster:
			return nil, fmt.Errorf("%w: want a table, a prefix followed by *, or %s", errArguments, access.ClusterWord)
		}
		if give {
			r.Give = rights
			return r, nil
		}
		r.Take = rights
		if slices.Contains(strings.Split(args[1], ","), "all") {
			r.Take |= proto.RightMetrics
		}
		return r, nil
	}
}

// cmdSecurity reports on this meta server only.
func (s *Commands) cmdSecurity(_ []string, reply func(string)) {
	reply(server.Pretty(struct {
		Error        string         `json:"error"`
		Warning      string         `json:"warning"` // "": none
		WithoutLogin map[string]int `json:"without_login"`
		WithoutTLS   map[string]int `json:"without_tls"`
	}{"ok", s.Options.Exposed, nonNilMap(s.Options.Door.UnauthenticatedHosts()), nonNilMap(s.Options.TLS.Plain())}))
}

// nonNilMap replaces a nil map with an empty one, which JSON encodes as an object.
func nonNilMap(m map[string]int) map[string]int {
	if m == nil {
		return map[string]int{}
	}
	return m
}

type WhoText struct {
	Error         string   `json:"error"`
	Login         string   `json:"login"` // login.mode
	Name          string   `json:"name"`  // "": not authenticated
	How           string   `json:"how"`
	Administrator bool     `json:"administrator"`
	Cluster       []string `json:"cluster"` // permissions on the cluster
	// MinPasswordLength is for clients to enforce, since servers receive only derived keys.
	MinPasswordLength int `json:"min_password_length,omitempty"`
}

// IdentityOf describes the caller's identity and permissions on this server.
func (s *Commands) IdentityOf(v *server.Caller) WhoText {
	door := s.Options.Door
	w := WhoText{Error: "ok", Login: door.Mode().String(), MinPasswordLength: s.Options.MinPasswordLength}
	if v.Who != nil {
		w.Name, w.How, w.Administrator = v.Who.Name, v.Who.How, door.Rules().IsAdministrator(v.Who)
	}
	rights := door.Rules().OnCluster(v.Who)
	if door.Unrestricted(v.Who) {
		rights = access.AllRights
	}
	w.Cluster = access.Words(rights)
	return w
}

func (s *Commands) whoami(v *server.Caller) string { return server.Pretty(s.IdentityOf(v)) }

// auditedArguments returns a command's arguments for the audit log. It omits unexpected arguments
// after a user name, which may be a password given by mistake.
func auditedArguments(name string, args []string) string {
	if strings.HasPrefix(name, "user.") {
		args = slices.DeleteFunc(slices.Clone(args), func(a string) bool { return a != args[0] && !strings.HasPrefix(a, "groups=") })
	}
	return strings.Join(args, " ")
}
