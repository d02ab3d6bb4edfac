package tablecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/proto"
)

// refuseGeoTable fails if redis.geo of a replica server names the table, because the Redis port
// serves no geo table with a layout. Servers that do not show their configuration are skipped: the
// owner of a table may lack the permission to see it.
func (r *replacement) refuseGeoTable() error {
	ctx, cancel := context.WithTimeout(r.Ctx, r.Timeout)
	defer cancel()
	nodes, _ := r.admin.ListNodes(ctx, proto.NodeAlive)
	for _, node := range nodes {
		var config struct{ Redis struct{ Geo []string } }
		address := cli.NodeAddress(&node)
		text, err := r.admin.Command(ctx, address, "config-dump")
		if err != nil || toml.Unmarshal([]byte(text), &config) != nil {
			continue
		}
		for _, pair := range config.Redis.Geo {
			if slices.Contains(strings.Split(pair, "="), r.table) {
				return fmt.Errorf("table %s belongs to a geo table, which needs the layout none: redis.geo of server %s has %q", r.table, address, pair)
			}
		}
	}
	return nil
}
