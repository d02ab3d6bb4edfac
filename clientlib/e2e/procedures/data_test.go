package procedures

import (
	"testing"

	"pegasus/clientlib/e2e/internal/site"
)

func TestSplitTableIsSpreadByRebalance(t *testing.T) {
	follow(t, "split.md#split-a-table", site.Options{Hosts: 4}, func(s *site.Site, p *procedure) {
		s.Shell("split temp --to 16 --wait --yes")
		p.Step(1)
		s.Shell("meta_backup")
		p.Step(2)
		s.Shell(p.Code("rebalance"), "--yes --wait")
		s.Await("pegasus-shell app temp -d", `partition_count +: 16`)
		s.Load.WantNoErrors()
	})
}
