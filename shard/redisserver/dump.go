package redisserver

import "pegasus/netcore/clusterversion"

// primariesKnowCommand refuses a command of release 1.5.0 until every primary has it. An older one
// would fail only that command of a transaction, and commit the others.
func primariesKnowCommand(c *Conn, cmd *command) verdict {
	if version := c.server.ClusterVersion; version != nil && version() < clusterversion.LinkProbes {
		return verdict("ERR " + clusterversion.Require(version(), clusterversion.LinkProbes, "'"+cmd.Name+"'").Error())
	}
	return proceed
}
