package scenario

import (
	"fmt"

	"pegasus/perf"
)

// A figure levels off if its median in the last third of the soak is at most so many times that in
// the middle third. A figure that doubles steadily during the run has 1.22, and one that grows from
// nothing has 1.67. The files of the churn table rise and fall with each flush and compaction.
const (
	mostRise      = 1.15
	mostChurnRise = 1.25
	// mostSpace bounds the growing table, relative to its size after a full compaction.
	mostSpace = 1.25
)

// diskUse divides the allocated bytes of a cluster.
type diskUse struct{ growing, churn, other int64 }

func (d diskUse) total() int64 { return d.growing + d.churn + d.other }

// soakPoint is the state of the soak after an interval.
type soakPoint struct {
	disk            diskUse
	records         int64   // of the growing table
	failed          int64   // in all loads
	putP99, jobP50  float64 // in ms
	getP99, echoP99 float64 // in ms
	cause           string  // see causeOf
}

func (p soakPoint) bytesPerRecord() float64 { return float64(p.disk.growing) / float64(p.records) }

// thirds returns the median of a figure in each third of a run.
func thirds(points []soakPoint, of func(soakPoint) float64) (medians [3]float64) {
	for i := range medians {
		var values []float64
		for _, p := range points[i*len(points)/3 : (i+1)*len(points)/3] {
			values = append(values, of(p))
		}
		medians[i] = perf.MedianOf(values)
	}
	return medians
}

// judgeSoak takes at least three intervals, and the state after a compaction of the growing table.
func judgeSoak(points []soakPoint, compacted soakPoint) []finding {
	levelsOff := func(name, unit string, most float64, of func(soakPoint) float64) finding {
		m := thirds(points, of)
		f := finding{
			situation: name, aim: fmt.Sprintf("levels off: at most %.2f times the middle third", most),
			measured: fmt.Sprintf("%.1f, %.1f, %.1f %s by thirds", m[0], m[1], m[2], unit), verdict: metIf(m[2] <= most*m[1]),
		}
		if !(m[1] > 0 && m[2] > 0) {
			f.verdict = inconclusive
		}
		return f
	}
	var failed int64
	for _, p := range points {
		failed += p.failed
	}
	space := thirds(points, soakPoint.bytesPerRecord)[2] / compacted.bytesPerRecord()
	return []finding{
		{"all loads", "no operation fails", fmt.Sprintf("%d failed", failed), metIf(failed == 0)},
		levelsOff("put p99", "ms", mostRise, func(p soakPoint) float64 { return p.putP99 }),
		levelsOff("job p50", "ms", mostRise, func(p soakPoint) float64 { return p.jobP50 }),
		levelsOff("disk of sessions and jobs", "MB", mostChurnRise, func(p soakPoint) float64 { return float64(p.disk.churn) / 1e6 }),
		levelsOff("disk of logs and metas", "MB", mostRise, func(p soakPoint) float64 { return float64(p.disk.other) / 1e6 }),
		{
			"disk of the growing table", fmt.Sprintf("at most %.2f times its compacted size", mostSpace),
			fmt.Sprintf("%.2f times in the last third", space), metIf(space <= mostSpace),
		},
	}
}
