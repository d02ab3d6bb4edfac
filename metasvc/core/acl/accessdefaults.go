package acl

import (
	"slices"
	"strings"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// InitGrants sets up the grants once, before the first leader with authentication serves a request.
// It uses only commands that earlier releases know, since they may still be in the group.
func (c *Controller) InitGrants(out *control.Effects) {
	if len(c.opt.Tokens) == 0 || c.Recovering() || c.State().Options()[state.OptGrantsInitialized] != "" {
		return
	}
	// The default grant keeps the clients of an existing cluster working while it is being secured.
	if c.opt.LoginsRequired && c.State().Access().Revision == 0 && len(c.State().Tables()) == 0 {
		c.Propose(&state.ChangeGrant{To: access.Everyone, On: "*", Take: access.AllRights}, out)
	}
	// The senders of existing duplications had no need of a grant. A table that only sends may be
	// the receiver of a duplication that has had nothing to deliver yet.
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		if name := a.Info.AppName; a.Available() && (a.Shared || len(a.Duplications) > 0) && name != "" && !strings.HasSuffix(name, "*") {
			c.Propose(&state.ChangeGrant{To: access.AnyCluster, On: name, Give: proto.RightWrite}, out)
		}
	}
	c.Propose(&state.SetOption{Key: state.OptGrantsInitialized, Value: "true"}, out)
}

// isDefaultGrant reports whether a grant opens the records of all tables to all users.
func isDefaultGrant(g access.Grant) bool {
	return g.To == access.Everyone && g.On == "*" && g.Rights&(proto.RightRead|proto.RightWrite) != 0
}

// Problems reports a default grant that is still in force.
func (c *Controller) Problems() []proto.Problem {
	if b := c.State().Access(); len(c.opt.Tokens) > 0 && b.Ranger == nil && slices.ContainsFunc(b.Grants, isDefaultGrant) {
		return []proto.Problem{problem.DefaultGrantOpen.New("", "every user has access to every table; `revoke '*' read,write '*'` ends that")}
	}
	return nil
}
