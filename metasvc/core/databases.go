package core

import (
	"fmt"
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// The leader keeps the cluster's list of Redis databases in line with the redis.tables that the
// servers report in their Hello. The rule is state.DatabasesFrom.

// DatabasesRequest asks for the list of Redis databases. Its answer is *AdminResponse.
type DatabasesRequest struct{}

// SetDatabasesRequest replaces and pins the list. Its answer is *AdminResponse.
type SetDatabasesRequest struct{ Tables []string }

func init() {
	ownReads(func(c *Core, _ *DatabasesRequest) *AdminResponse {
		return &AdminResponse{Databases: c.st.Databases().Tables}
	})
	ownProposes(setDatabases)
	reportsProblems(databaseProblems)
}

func setDatabases(c *Core, _ Now, r *SetDatabasesRequest) (state.Body, state.Result) {
	c.visit(len(c.members))
	for _, m := range c.members {
		file := state.Databases{Tables: m.fileDatabases}
		if m.alive && len(r.Tables) > 0 && len(file.Tables) > len(r.Tables) && file.Includes(r.Tables) {
			return control.Refuse(proto.ErrInvalidState, "redis.tables of %s would append %q again: remove that from the "+
				"configuration files and restart the servers first", c.name(m.id), file.Tables[len(r.Tables):])
		}
	}
	return &state.SetDatabases{Tables: r.Tables, Pin: true}, state.Result{}
}

// followDatabaseFiles proposes the list that the servers' files call for. hello is that of a server
// that is being admitted, or nil. Without one, no file has changed, so the list can only grow.
func followDatabaseFiles(c *Core, hello *proto.NodeHello, out *Effects) {
	current := c.st.Databases()
	if c.st.ClusterVersion() < clusterversion.ClusterDatabases {
		return
	}
	var files [][]string
	if hello != nil {
		if len(hello.Databases) == 0 || slices.Equal(hello.Databases, current.Tables) {
			return
		}
		files = append(files, hello.Databases)
	}
	allServers := hello != nil
	c.visit(len(c.members))
	for _, m := range c.members {
		switch {
		case hello != nil && m.id == hello.Node, !c.st.Node(m.id).Address.IsValid(), c.Removed(m.id):
		case m.alive && m.welcomed == 0 && len(current.Tables) == 0:
			return // it may be serving with another list
		default:
			allServers = allServers && m.link != 0
			if m.alive && len(m.fileDatabases) > 0 {
				files = append(files, m.fileDatabases)
			}
		}
	}
	cmd := &state.SetDatabases{Tables: c.st.DatabasesFrom(files, allServers), From: current}
	if _, done := c.st.Check(cmd); !done {
		c.propose(cmd, waiter{}, out)
	}
}

// databaseProblems reports the files that contradict the cluster's list, or each other if there is
// none. A file that only lacks later tables does not.
func databaseProblems(c *Core, _ Now) []proto.Problem {
	current, values := c.st.Databases(), problem.Values{}
	c.visit(len(c.members))
	for _, m := range c.members {
		if m.alive && !current.Includes(m.fileDatabases) {
			values.Add(fmt.Sprintf("%q", m.fileDatabases), c.name(m.id))
		}
	}
	if len(current.Tables) > 0 {
		values.Add(fmt.Sprintf("%q", current.Tables), "the cluster (in force)")
	}
	p, differ := values.Problem("redis.tables")
	if !differ {
		return nil
	}
	if c.st.ClusterVersion() >= clusterversion.ClusterDatabases {
		p.Remedy += " `set_redis_databases` sets the list that all servers follow."
	}
	return []proto.Problem{p}
}
