package clustercmd

import (
	"context"
	"slices"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// networkFaults are the entries of the problem list that name a bad server or link.
type networkFaults []proto.Problem

// readNetworkFaults returns none if the meta servers have no problem list, or the user may not read
// it.
func readNetworkFaults(ctx context.Context, a admin.Admin) networkFaults {
	ctx, cancel := context.WithTimeout(ctx, detailTime)
	defer cancel()
	h, err := a.QuickHealth(ctx)
	if err != nil {
		return nil
	}
	return named(h.Problems, problem.ServerOnProbation, problem.LinkDegraded, problem.MetaLinkBroken)
}

// status returns a server's cell in the list of nodes. For programs, a server on probation is
// alive.
func (f networkFaults) status(address string, s proto.NodeStatus) report.State {
	cell := report.State{Of: s, Script: aliveMark(s)}
	if s == proto.NodeAlive && slices.ContainsFunc(f, func(p proto.Problem) bool {
		return p.Name == problem.ServerOnProbation.Name && p.Server == address
	}) {
		cell.Warning = "on probation"
	}
	return cell
}

func (f networkFaults) show(d *report.Doc) {
	if len(f) == 0 {
		return
	}
	t := d.Table("network", "problem", "node", "detail")
	for _, p := range f {
		t.Row(report.Bad(p.Name), p.Server, p.Detail)
	}
}
