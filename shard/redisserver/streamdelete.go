package redisserver

import "pegasus/netcore/clusterversion"

func init() {
	gated := handler{check: gatedBy(clusterversion.ConditionalCommands)}
	registerHandlers(map[string]handler{"xdelex": gated, "xackdel": gated})
}
