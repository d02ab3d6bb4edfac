package core

import (
	"pegasus/metasvc/core/versiongate"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

func init() {
	ownReads(func(c *Core, _ *versiongate.StatusRequest) *AdminResponse {
		return &AdminResponse{Version: versiongate.Status(c.st)}
	})
	ownProposes(func(c *Core, _ Now, r *versiongate.FinalizeRequest) (state.Body, state.Result) {
		return versiongate.Finalize(leaderView{c}, r)
	})
	reportsProblems(func(c *Core, _ Now) []proto.Problem { return versiongate.Problems(leaderView{c}) })
}
