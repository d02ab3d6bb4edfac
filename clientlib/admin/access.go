package admin

import (
	"context"
	"strings"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
)

// User is a user who has a password or belongs to groups.
type User struct {
	Name     string   `json:"name"`
	Groups   []string `json:"groups"`
	Password bool     `json:"password"` // whether the user has a password
}

// Grant gives permissions to a principal.
type Grant struct {
	To     string   `json:"to"`     // a user, an @group, or * for every authenticated user
	On     string   `json:"on"`     // a table, a name prefix followed by *, or TheCluster
	Rights []string `json:"rights"` // of proto.RightNames
}

// TheCluster is the target of permissions that concern no table.
const TheCluster = access.ClusterWord

// Users returns the cluster's users.
func (a Admin) Users(ctx context.Context) ([]User, error) {
	answer, err := a.leaderQuery(ctx, "user.list")
	if err != nil {
		return nil, err
	}
	return answer.Users, nil
}

// SetPassword sets a user's password, and adds the user if necessary. The password does not leave
// this process; the servers receive only a derived key.
func (a Admin) SetPassword(ctx context.Context, name, password string) error {
	key, err := login.NewKey(name, password)
	if err != nil {
		return refusal(err.Error())
	}
	if err := a.CheckNewPassword(ctx, password); err != nil {
		return err
	}
	_, err = a.leaderCommand(ctx, "user.set", name, "key="+key.Text())
	return err
}

// SetGroups replaces a user's groups, and adds the user if necessary.
func (a Admin) SetGroups(ctx context.Context, name string, groups []string) error {
	_, err := a.leaderCommand(ctx, "user.set", name, "groups="+strings.Join(groups, ","))
	return err
}

// RemoveUser removes a user and the grants to that name.
func (a Admin) RemoveUser(ctx context.Context, name string) error {
	_, err := a.leaderCommand(ctx, "user.remove", name)
	return err
}

// Grants returns all grants.
func (a Admin) Grants(ctx context.Context) ([]Grant, error) {
	answer, err := a.leaderQuery(ctx, "access.list")
	if err != nil {
		return nil, err
	}
	return answer.Grants, nil
}

// Grant adds permissions to the existing ones.
func (a Admin) Grant(ctx context.Context, g Grant) error {
	_, err := a.leaderCommand(ctx, "access.grant", g.To, strings.Join(g.Rights, ","), g.On)
	return err
}

// Revoke removes permissions.
func (a Admin) Revoke(ctx context.Context, g Grant) error {
	_, err := a.leaderCommand(ctx, "access.revoke", g.To, strings.Join(g.Rights, ","), g.On)
	return err
}

// Security describes the gaps in a meta server's protection.
type Security struct {
	// Warning says that other machines can reach the server unprotected, and how to change that. It
	// is empty otherwise.
	Warning string `json:"warning"`
	// WithoutLogin and WithoutTLS count such connections by host, while logins or TLS are
	// "allowed".
	WithoutLogin map[string]int `json:"without_login"`
	WithoutTLS   map[string]int `json:"without_tls"`
}

// Security asks one meta server for the gaps in its protection.
func (a Admin) Security(ctx context.Context, address string) (*Security, error) {
	answer, err := a.metaCommand(ctx, address, "security")
	if err != nil {
		return nil, err
	}
	if answer.Error != "ok" {
		return nil, refusal(answer.Error)
	}
	return &answer.Security, nil
}
