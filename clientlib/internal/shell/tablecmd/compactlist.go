package tablecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// compactList is ls on a terminal.
func compactList(ctx context.Context, c *cli.Call, a admin.Admin, tables []proto.AppInfo, detailed bool) error {
	var d report.Doc
	d.Fit()
	overview := clustercmd.ReadOverview(c)
	t := d.Table("", slices.Concat([]string{"table", "id", "state", "layout", "partitions", "replicas"}, clustercmd.LoadColumns)...)
	var health, dropped *report.Table
	if detailed {
		health = d.Table("partitions", "table", "healthy", "unhealthy", "unwritable", "unreadable")
	}
	for i := range tables {
		k := &tables[i]
		row := []any{k.AppName, k.AppID, report.StateOf(k.Status), cmp.Or(k.RedisLayout(), noLayout), k.PartitionCount, k.MaxReplicaCount}
		t.Row(append(row, overview.Table(k.AppID).Cells()...)...)
		switch {
		case k.Status == proto.AppDropped:
			if dropped == nil {
				dropped = d.Table("dropped", "table", "id", "dropped (UTC)", "kept until (UTC)")
			}
			dropped.Row(k.AppName, k.AppID, cli.Second(k.DropSecond), cli.Second(k.ExpireSecond))
		case k.Status == proto.AppAvailable && detailed:
			cfg, err := a.Client().QueryConfig(ctx, k.AppName)
			if err != nil {
				return fmt.Errorf("table %s: %w", k.AppName, err)
			}
			h := clustercmd.HealthOf(cfg)
			health.Row(k.AppName, h.Full, h.Unhealthy, h.Write, h.Read)
		}
	}
	return c.Print(&d)
}
