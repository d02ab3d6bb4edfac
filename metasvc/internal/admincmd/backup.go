package admincmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pegasus/metasvc/core"
	backupctl "pegasus/metasvc/core/backup"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
)

// Commands for backups, beside the RPCs that Apache Pegasus has for them; docs/operate/backup.md
// describes them.
var backupCommands = []command{
	asking("backup", changing, "Start a backup of some tables, or of all tables (*) and the state of the cluster", "<provider> <table,...|*> [path=PATH] [incremental=yes|no] [table=NAME ...]", backupAsked, backupBegun),
	asking("backup.list", seeing, "List the backups that the cluster knows, or those in a directory of a provider", "[provider] [root]", backupsAsked, backupsText),
	asking("backup.cluster", seeing, "Show the options, backup policies, user names and grants in a backup of the whole cluster", "<provider> <root> <id>", clusterAsked, func(r *core.AdminResponse) any {
		return clusterText{"ok", r.Cluster}
	}),
	asking("restore.users", changing, "Add the missing users and grants from a backup of the whole cluster", "<provider> <root> <id>", usersAsked, JustDone),
	asking("backup.remove", changing, "Delete a backup at its provider, except for files that other backups need", "<id>",
		withID("the ID of a backup", func(id int64) any { return &backupctl.RemoveRequest{ID: id} }), JustDone),
	asking("backup.policy.remove", changing, "Remove a backup policy; its backups stay", "<name>",
		withOne("the name of a backup policy", func(name string) any { return &backupctl.RemovePolicyRequest{Name: name} }), JustDone),
}

var restoreCheckCommand = command{"restore.check", known, "Check a restore without starting it; needs the permissions of that restore", "<request as JSON>", nil}

// checkRestore authorizes the check like the restore, so that it also finds a missing permission.
func (s *Commands) checkRestore(by *server.Caller, args []string, reply func(string)) {
	var r proto.RestoreCheckRequest
	if len(args) != 1 || json.Unmarshal([]byte(args[0]), &r) != nil {
		reply(server.Failure("%v: want a restore request as JSON", errArguments))
		return
	}
	if res := s.AuthorizeRestore(by, &r); res.Err != proto.ErrOK {
		reply(server.Failure("%v: %s", res.Err, res.Hint))
		return
	}
	s.Ask(&r, reply, func(r *core.AdminResponse) any { return map[string]any{"error": "ok", "check": r.Check} })
}

func usersAsked(s *Commands, args []string) (any, error) {
	r, err := clusterAsked(s, args)
	if err != nil {
		return nil, err
	}
	return (*backupctl.RestoreUsersRequest)(r.(*backupctl.ListRemoteRequest)), nil
}

func backupsAsked(s *Commands, args []string) (any, error) {
	switch len(args) {
	case 0:
		return &backupctl.ListRequest{}, nil
	case 1:
		return &backupctl.ListRemoteRequest{Provider: args[0], Root: s.Options.Backup.Root}, nil
	case 2:
		return &backupctl.ListRemoteRequest{Provider: args[0], Root: args[1]}, nil
	}
	return nil, errArguments
}

func clusterAsked(_ *Commands, args []string) (any, error) {
	if len(args) == 3 {
		if id, err := strconv.ParseInt(args[2], 10, 64); err == nil && id > 0 {
			return &backupctl.ListRemoteRequest{Provider: args[0], Root: args[1], ID: id}, nil
		}
	}
	return nil, errors.New("invalid arguments: want a provider, a root and the ID of a backup")
}

type backupsAnswer struct {
	Error   string             `json:"error"`
	Backups []proto.BackupView `json:"backups"`
}

type clusterText struct {
	Error   string                 `json:"error"`
	Cluster *proto.BackedUpCluster `json:"cluster"`
}

func backupsText(r *core.AdminResponse) any {
	if r.Backups == nil {
		r.Backups = []proto.BackupView{}
	}
	slices.Reverse(r.Backups) // newest first, like jobs
	return backupsAnswer{"ok", r.Backups}
}

func backupAsked(_ *Commands, args []string) (any, error) {
	if len(args) < 2 || args[1] == "" {
		return nil, errors.New("invalid arguments: want a provider, and tables or *")
	}
	r := &backupctl.Request{Provider: args[0]}
	if args[1] != "*" {
		r.Tables = strings.Split(args[1], ",")
	}
	var exact []string // names with a comma cannot be in the list, so these replace it
	for _, a := range args[2:] {
		switch name, value, _ := strings.Cut(a, "="); {
		case name == "table":
			exact = append(exact, value)
			r.Tables = exact
		case name == "path":
			r.Path = value
		case name == "incremental" && (value == "yes" || value == "no"):
			yes := value == "yes"
			r.Incremental = &yes
		default:
			return nil, fmt.Errorf("invalid argument %q", a)
		}
	}
	return r, nil
}

func backupBegun(r *core.AdminResponse) any {
	return struct {
		jobText
		Backups []proto.BackupView `json:"backups"`
	}{jobText{"ok", r.Jobs[0]}, r.Backups}
}
