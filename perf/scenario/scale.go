package scenario

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// maxScale is the largest number of partitions of the scale scenario.
const maxScale = 1 << 14

// scaleKinds are the operations that it measures.
var scaleKinds = []perf.Kind{perf.Get, perf.Put}

// parseScale reads numbers of partitions, by commas.
func parseScale(text string) (out []int32, err error) {
	for _, word := range strings.Split(text, ",") {
		n, err := strconv.ParseInt(word, 10, 32)
		if err != nil || n < 1 || n > maxScale {
			return nil, fmt.Errorf("%q partitions: want numbers from 1 to %d, by commas", word, maxScale)
		}
		out = append(out, int32(n))
	}
	return out, nil
}

// runScale prints gets and puts on tables of the numbers of partitions asked for, and what the last costs more than the first.
func runScale(ctx context.Context, o *options, start starter, stdout io.Writer) error {
	runs, err := measureScale(ctx, o, start, o.scale, turnRounds)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(stdout, "medians of %d rounds\n", turnRounds)
	t := newTable(stdout)
	t.row("partitions", "op", "ops/s", "servers us/op", "p50 us", "p99 us", "rss MB")
	for i := range runs {
		for _, kind := range scaleKinds {
			r := perf.Median(runs[i][kind])
			t.row(r.Partitions, kind, fmt.Sprintf("%.0f", r.PerSec), fmt.Sprintf("%.2f", r.ServerUSPerOp), us(r.All.P50), us(r.All.P99),
				fmt.Sprintf("%.0f", float64(r.RSS)/1e6))
		}
	}
	if err := t.w.Flush(); err != nil {
		return err
	}
	if last := len(runs) - 1; last > 0 {
		for _, kind := range scaleKinds {
			more := ratio(runs[last][kind], runs[0][kind], func(r *perf.Report) float64 { return r.ServerUSPerOp })
			_, _ = fmt.Fprintf(stdout, "server CPU per %v at %d partitions against %d: %+.0f %%\n", kind, o.scale[last], o.scale[0], 100*(more-1))
		}
	}
	return nil
}

// measureScale measures gets and puts in turn on clusters whose tables have these numbers of partitions. It returns the runs of each.
func measureScale(ctx context.Context, o *options, start starter, counts []int32, rounds int) (runs []reportsByKind, err error) {
	var changes []func(*onebox.Options)
	for _, n := range counts {
		changes = append(changes, func(c *onebox.Options) {
			scaleStore(c)
			c.Tables[0].Partitions = int(n)
		})
	}
	runs, err = start.inTurn(ctx, o, changes, scaleKinds, rounds)
	for i := range runs {
		for _, list := range runs[i] {
			for _, r := range list {
				r.Partitions = int(counts[i])
			}
		}
	}
	return runs, err
}
