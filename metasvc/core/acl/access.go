package acl

import (
	"fmt"
	"slices"
	"strings"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// EnsureTokenKey stores a key for signing HTTP tokens if authentication is on and there is none
// yet.
func (c *Controller) EnsureTokenKey(out *control.Effects) {
	if len(c.opt.Tokens) > 0 && len(c.State().Access().Tokens) == 0 && !c.Recovering() { // any journal entry would end the recovery
		c.Propose(&state.SetTokens{Key: c.opt.Tokens}, out)
	}
}

// Requests about users and grants. The answers are *core.AdminResponse.

// UserRequest adds or changes a user. Nil fields keep their current value.
type UserRequest struct {
	Name   string
	Key    *access.Key // derived from the password
	Groups *[]string
}

// RemoveUserRequest removes a user with all grants to the name.
type RemoveUserRequest struct{ Name string }

// GrantRequest grants or revokes permissions.
type GrantRequest struct {
	To, On     string // as in access.Grant
	Give, Take proto.Right
}

// SnapshotRequest asks for all users and grants.
type SnapshotRequest struct{}

// SetUser validates a UserRequest.
func (c *Controller) SetUser(_ control.Now, r *UserRequest) (state.Body, state.Result) {
	body := &state.SetUser{Name: r.Name, Key: r.Key, SetGroups: r.Groups != nil}
	err := access.CheckName(r.Name)
	if r.Groups != nil {
		body.Groups = slices.Compact(slices.Sorted(slices.Values(*r.Groups)))
		for _, g := range body.Groups {
			if err == nil {
				err = access.CheckName(g)
			}
		}
	}
	if err == nil && len(body.Groups) > maxGroups {
		err = fmt.Errorf("a user can be in %d groups, not in %d", maxGroups, len(body.Groups))
	}
	return valid(err, body)
}

// RemoveUser validates a RemoveUserRequest.
func (c *Controller) RemoveUser(_ control.Now, r *RemoveUserRequest) (state.Body, state.Result) {
	var err error
	if slices.Contains(c.opt.Administrators, r.Name) {
		err = fmt.Errorf("%s is an administrator by the configuration: first take the name out of login.administrators", r.Name)
	}
	return valid(err, &state.RemoveUser{Name: r.Name})
}

// ChangeGrant validates a GrantRequest.
func (c *Controller) ChangeGrant(_ control.Now, r *GrantRequest) (state.Body, state.Result) {
	if r.Give == 0 && r.Take != 0 && r.To == access.Everyone && r.On == "*" &&
		!slices.ContainsFunc(c.State().Access().Grants, func(g access.Grant) bool { return g.To == r.To && g.On == r.On }) {
		return nil, state.Result{} // scripts revoke the default grant, which a new cluster does not have
	}
	return valid(checkGrant(r, c.State().AppByName(r.On) != nil), &state.ChangeGrant{To: r.To, On: r.On, Give: r.Give, Take: r.Take})
}

// checkGrant takes a name that looks like a typing error only if a table of that name exists.
func checkGrant(r *GrantRequest, exists bool) error {
	if r.Give|r.Take == 0 {
		return fmt.Errorf("no right is named")
	}
	if r.To != access.Everyone {
		if err := access.CheckName(strings.TrimPrefix(r.To, access.GroupMark)); err != nil {
			return err
		}
	}
	switch {
	case r.To == access.AnyCluster && (r.Give&^proto.RightWrite != 0 || r.On == access.TheCluster):
		return fmt.Errorf("%s can only be granted write on tables; name a cluster for other rights", access.AnyCluster)
	case r.On == access.TheCluster, r.Give == 0: // any grant can be revoked, also on a name that is refused below
		return nil
	case r.Give&proto.RightMetrics != 0:
		return fmt.Errorf("metrics is a right on the cluster, not on tables")
	}
	name := strings.TrimSuffix(r.On, "*")
	switch {
	case len(name) > state.MaxNameLen:
		return fmt.Errorf("the name of the table has more than %d bytes", state.MaxNameLen)
	case strings.ContainsAny(name, "*\t\r\n"), !exists && (strings.Trim(r.On, " ") != r.On || strings.HasPrefix(name, access.GroupMark)):
		return fmt.Errorf("%q: want a table, a prefix followed by *, or %s", r.On, access.ClusterWord)
	}
	return nil
}

// maxGroups is how many groups a user can be in.
const maxGroups = 16

// valid returns the command, or a refusal if err is set.
func valid(err error, body state.Body) (state.Body, state.Result) {
	if err != nil {
		return control.Refuse(proto.ErrInvalidParameters, "%v", err)
	}
	return body, state.Result{}
}

// RangerRequest installs Ranger policies if they are newer than the current ones. With nil, grants
// apply again.
type RangerRequest struct{ Policies *access.Ranger }

// SetRanger returns the command for a RangerRequest, or none if it changes nothing.
func (c *Controller) SetRanger(_ control.Now, r *RangerRequest) (state.Body, state.Result) {
	now := c.State().Access().Ranger
	if r.Policies == nil && now == nil || r.Policies != nil && !r.Policies.Replaces(now) {
		return nil, state.Result{}
	}
	return &state.SetRanger{Policies: r.Policies}, state.Result{}
}
