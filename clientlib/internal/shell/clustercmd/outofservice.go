package clustercmd

import (
	"context"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// showOutOfService adds a table of the servers that keep partitions from having all their members: dead
// servers, and servers that an operator has taken out of service.
func showOutOfService(ctx context.Context, a admin.Admin, d *report.Doc, nodes []proto.NodeInfo) {
	modes, _ := a.NodeModes(ctx) // meta servers of Apache Pegasus have no modes
	if away := outOfServiceNodes(nodes, modes); len(away) > 0 {
		t := d.Table("out_of_service", "state", "node", "remedy")
		for _, n := range away {
			t.Row(report.Bad(n.state), n.address, n.remedy)
		}
	}
}

type outOfServiceNode struct{ address, state, remedy string }

func outOfServiceNodes(nodes []proto.NodeInfo, modes []admin.NodeMode) (away []outOfServiceNode) {
	mode := map[string]string{}
	for _, m := range modes {
		mode[m.Address] = m.Mode
	}
	for i := range nodes {
		address := cli.NodeAddress(&nodes[i])
		m := mode[cli.Advertised(&nodes[i])]
		switch {
		case nodes[i].Status != proto.NodeAlive && m == "leaving":
			away = append(away, outOfServiceNode{address, "dead, leaving", "none needed if it is gone for good"})
		case nodes[i].Status != proto.NodeAlive:
			away = append(away, outOfServiceNode{address, "dead", "start it"})
		case m == "drained":
			away = append(away, outOfServiceNode{address, m, "restart it, or use `return_node`"})
		case m != "" && m != admin.InService:
			away = append(away, outOfServiceNode{address, m, "see `jobs`; `return_node` ends it"})
		}
	}
	return away
}
