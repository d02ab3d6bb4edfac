package access

import (
	"slices"
	"strings"

	"pegasus/netcore/proto"
)

// AllowedEnv is the table setting with the access list, see Table.Allowed.
const AllowedEnv = "replica_access_controller.allowed_users"

// TableOf returns the Table for a description, of which it uses the name, status and settings.
func TableOf(app *proto.AppInfo) Table {
	t := Table{Name: app.AppName, Original: proto.OriginalName(app.AppName, app.Envs, app.Status == proto.AppDropped)}
	if list := app.Envs[AllowedEnv]; list != "" {
		for user := range strings.SplitSeq(list, ",") {
			if user = strings.TrimSpace(user); user != "" && !slices.Contains(t.Allowed, user) {
				t.Allowed = append(t.Allowed, user)
			}
		}
	}
	return t
}
