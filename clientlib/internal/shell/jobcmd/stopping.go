package jobcmd

import (
	"context"
	"slices"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/proto"
)

// stoppingFlag is the option of drain for a stop hook, whose server stops in any case.
const stoppingFlag = "stopping"

// awaitTakeover waits for a drain, unless no server is left to take over: servers that all stop at
// once would wait for each other.
func awaitTakeover(c *cli.Call, j *admin.Job) error {
	for served := true; !j.IsEnded(); {
		if j.Waiting != "" {
			err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
				served, err = anyInService(ctx, a)
				return err
			})
			if err != nil {
				return err
			}
		}
		if !served {
			return c.Done("no other node is in service, so %s need not wait", j.Node)
		}
		if err := lookAgain(c, j); err != nil {
			return err
		}
	}
	return Follow(c, j, true)
}

// anyInService reports whether a live server takes replicas.
func anyInService(ctx context.Context, a admin.Admin) (bool, error) {
	live, err := a.ListNodes(ctx, proto.NodeAlive)
	if err != nil {
		return false, err
	}
	modes, err := a.NodeModes(ctx)
	inService := map[string]bool{}
	for _, m := range modes {
		inService[m.Address] = m.Mode == admin.InService
	}
	return slices.ContainsFunc(live, func(n proto.NodeInfo) bool { return inService[cli.Advertised(&n)] }), err
}
