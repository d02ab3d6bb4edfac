package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// chooseSurvivor returns the live replica from which a dead partition is revived, or nil. It
// prefers the intact replica with the highest ballot and the most decrees. A replica with a damaged
// log is chosen only if it keeps more.
func chooseSurvivor(p *proto.DDDPartitionInfo) *proto.DDDNodeInfo {
	var intact, damaged *proto.DDDNodeInfo
	for i := range p.Dropped {
		switch n := &p.Dropped[i]; {
		case !n.IsAlive:
		case n.IsCollected:
			if intact == nil || cmp.Or(cmp.Compare(n.Ballot, intact.Ballot), cmp.Compare(n.LastPreparedDecree, intact.LastPreparedDecree)) > 0 {
				intact = n
			}
		case n.Damage != nil:
			if damaged == nil || cmp.Or(cmp.Compare(n.Damage.Kept, damaged.Damage.Kept), cmp.Compare(n.Ballot, damaged.Ballot)) > 0 {
				damaged = n
			}
		}
	}
	if intact == nil || damaged != nil && damaged.Damage.Kept > intact.LastPreparedDecree {
		return damaged
	}
	return intact
}

// downWarning returns a warning for each server that is down and may have more than a damaged
// replica.
func downWarning(p *proto.DDDPartitionInfo) string {
	var text strings.Builder
	for i := range p.Dropped {
		if n := &p.Dropped[i]; !n.IsAlive {
			fmt.Fprintf(&text, "%v: %s is down and may have the lost writes; start it instead if you can\n", p.Config.PID, cli.Either(n.Node, n.HPNode))
		}
	}
	return text.String()
}

// showDamagedLogs adds the replicas that the last resort can revive to a page.
func showDamagedLogs(d *report.Doc, dead []proto.DDDPartitionInfo) {
	var t *report.Table
	for i := range dead {
		p := &dead[i]
		chosen := chooseSurvivor(p)
		for j := range p.Dropped {
			n := &p.Dropped[j]
			if n.Damage == nil {
				continue
			}
			if t == nil {
				t = d.Table("damaged_logs", "partition", "node", "chosen", "keeps", "loses", "damage")
			}
			t.Row(p.Config.PID.String(), cli.Either(n.Node, n.HPNode), n == chosen, n.Damage.Keeps(), n.Damage.Loses(), n.Damage.Cause)
		}
	}
}

// reviveDamaged carries out the last resort. The loss is printed even if no question is asked.
func reviveDamaged(c *cli.Call, p *proto.DDDPartitionInfo, n *proto.DDDNodeInfo) error {
	g, where := p.Config.PID, cli.Either(n.Node, n.HPNode)
	fmt.Fprint(c.Opt.Err, downWarning(p))
	if err := c.Confirm(fmt.Sprintf("%v will be revived from the damaged log on %s, which %s.", g, where, n.Damage.Outcome())); err != nil {
		return err
	}
	if err := c.Ask(func(ctx context.Context, a admin.Admin) error { return a.ReviveDamaged(ctx, g, n) }); err != nil {
		return err
	}
	fmt.Fprintf(c.Opt.Err, "%v: proposed %s, which %s\n", g, where, n.Damage.Outcome())
	fmt.Fprintf(c.Opt.Err, "%v: to read the lost writes, run on that server: pegasus-replica mlog_dump --detailed --input=%s\n", g, n.Damage.Copy)
	return nil
}
