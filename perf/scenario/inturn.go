package scenario

import (
	"context"
	"fmt"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// What is to be compared is measured in turn, round by round, on clusters that all serve: a machine that is shared gets slower and faster
// by half within minutes, and ratios are those of one round.

const turnRounds = 5

// reportsByKind are the runs on one cluster, one per round.
type reportsByKind map[perf.Kind][]*perf.Report

// inTurn starts a cluster for each change, one within the other, and measures operations on benchTable of each of them, round after round.
// It returns the runs of each cluster.
func (s starter) inTurn(ctx context.Context, o *options, changes []func(*onebox.Options), kinds []perf.Kind, rounds int) (runs []reportsByKind, err error) {
	var clusters []*onebox.Cluster
	var next func() error
	next = func() (err error) {
		if len(clusters) == len(changes) {
			runs, err = measureInTurn(ctx, o, clusters, kinds, rounds)
			return err
		}
		return s.with(ctx, changes[len(clusters)], func(cluster *onebox.Cluster) error {
			clusters = append(clusters, cluster)
			return next()
		})
	}
	err = next()
	return runs, err
}

func measureInTurn(ctx context.Context, o *options, clusters []*onebox.Cluster, kinds []perf.Kind, rounds int) ([]reportsByKind, error) {
	runs := make([]reportsByKind, len(clusters))
	for round := range rounds {
		for i, cluster := range clusters {
			c, err := o.onBenchTable(ctx, cluster)
			if err != nil {
				return nil, err
			}
			if runs[i] == nil {
				runs[i] = reportsByKind{}
			}
			for k, kind := range kinds {
				c.Work.Mix, c.Preload = perf.Mix{kind: 1}, round == 0 && k == 0
				r, err := perf.Run(ctx, c)
				if err != nil {
					return nil, err
				}
				if r.Ops == 0 {
					return nil, fmt.Errorf("%v: %w: %v", kind, errNothing, r.Errors)
				}
				runs[i][kind] = append(runs[i][kind], r)
			}
		}
	}
	return runs, nil
}
