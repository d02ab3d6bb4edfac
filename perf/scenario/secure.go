package scenario

import (
	"context"
	"fmt"
	"io"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The security scenario measures the server cost of TLS, logins and encryption at rest, separately
// and together. Each has a cluster that runs throughout, and all are measured in turn.

type protection struct {
	name string
	set  func(*onebox.Options)
}

// protections lists the variants, starting with the baseline.
var protections = []protection{
	{"none", func(*onebox.Options) {}},
	{"TLS", func(c *onebox.Options) { c.TLS = true }},
	{"login", func(c *onebox.Options) { c.Logins = true }},
	{"encryption at rest", func(c *onebox.Options) { c.Encrypted = true }},
	{"all three", func(c *onebox.Options) { c.TLS, c.Logins, c.Encrypted = true, true, true }},
}

var secureKinds = []perf.Kind{perf.Get, perf.Put}

// secureRounds is the number of rounds that a verdict needs.
const secureRounds = perf.MinRuns

// runSecure prints the server CPU time per get and per put for each variant, also relative to the
// baseline.
func runSecure(ctx context.Context, o *options, start starter, stdout io.Writer) error {
	var changes []func(*onebox.Options)
	for _, p := range protections {
		changes = append(changes, func(c *onebox.Options) {
			c.Metas = 1 // they take no part in gets and puts
			p.set(c)
		})
	}
	runs, err := start.inTurn(ctx, o, changes, secureKinds, secureRounds)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(stdout, "%d connections x depth %d, medians of %d rounds\n", o.config.Conns, o.config.Depth, secureRounds)
	t := newTable(stdout)
	t.row("protection", "op", "ops/s", "servers us/op", "times that without", "+-", "p50 us", "failed")
	for _, kind := range secureKinds {
		for i, p := range protections {
			v, err := perf.Judge(serverCPU(runs[0][kind]), serverCPU(runs[i][kind]), 0)
			if err != nil {
				return err
			}
			r := perf.Median(runs[i][kind])
			t.row(p.name, kind, fmt.Sprintf("%.0f", r.PerSec), fmt.Sprintf("%.2f", v.Head), fmt.Sprintf("%.2f", v.Ratio), fmt.Sprintf("%.2f", v.Error),
				us(r.All.P50), r.Failed)
		}
	}
	return t.w.Flush()
}

func serverCPU(runs []*perf.Report) (list []float64) {
	for _, r := range runs {
		list = append(list, r.ServerUSPerOp)
	}
	return list
}
