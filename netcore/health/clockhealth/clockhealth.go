// Package clockhealth reports the state of a server's clock as metrics, problems and log lines.
package clockhealth

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
)

const period = time.Second

// Watch keeps the metrics and the problems up to date until ctx ends.
func Watch(ctx context.Context, clock *clustertime.Clock, problems *problem.Registry, metrics *export.Exporter, log *zap.Logger) {
	offset := metrics.Gauge("pegasus_clock_offset_seconds", "How far the server's wall clock is ahead of the cluster time; negative if it is behind.")
	confirmed := metrics.Gauge("pegasus_clock_confirmed", "1 if a majority has confirmed the server's cluster time, otherwise 0.")
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	last := clock.Report(0)
	for r := last; ; last, r = r, clock.Report(0) {
		offset.Set(float64(r.Wall-r.Time) / 1e6)
		if r.Status == proto.ClockConfirmed {
			confirmed.Set(1)
		} else {
			confirmed.Set(0)
		}
		update(problems, r)
		logChanges(log, last, r)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func skewed(r *proto.ClockReport) bool {
	return max(r.Wall-r.Time, r.Time-r.Wall) > clustertime.MaxSkew.Microseconds()
}

func skewText(r *proto.ClockReport) string {
	return "the wall clock is " + distance(r.Wall-r.Time, "ahead of", "behind") + " the cluster time"
}

func update(problems *problem.Registry, r *proto.ClockReport) {
	if skewed(r) {
		problems.Raise(problem.ClockSkew.New("", skewText(r)))
	} else {
		problems.Clear(problem.ClockSkew, "")
	}
	if r.Status == proto.ClockProvisional {
		problems.Raise(problem.ClockUnconfirmed.New("", "the estimated time is "+format(r.Time)))
	} else {
		problems.Clear(problem.ClockUnconfirmed, "")
	}
}

func logChanges(log *zap.Logger, last, r *proto.ClockReport) {
	switch {
	case skewed(r) && !skewed(last):
		log.Warn(skewText(r) + "; this server uses the cluster time")
	case !skewed(r) && skewed(last):
		log.Info("the wall clock agrees with the cluster time again")
	}
	if r.Jump != 0 && r.Since != last.Since && last.Status == proto.ClockConfirmed {
		log.Warn(jumpText(r))
	}
}

func jumpText(r *proto.ClockReport) string {
	return "most clocks moved " + distance(r.Jump, "forward", "back") + " to " + format(r.Since)
}

// Jumped returns the cluster's problem for the period settle after a jump of most clocks.
func Jumped(r *proto.ClockReport, settle time.Duration) []proto.Problem {
	until := r.Since + settle.Microseconds()
	if r.Jump == 0 || r.Time >= until {
		return nil
	}
	return []proto.Problem{problem.ClockJumped.New("", jumpText(r)+"; deletion waits until "+format(until))}
}

// distance words a signed number of microseconds, which may exceed the range of time.Duration.
func distance(micros int64, positive, negative string) string {
	direction := positive
	if micros < 0 {
		micros, direction = -micros, negative
	}
	const day = 24 * 3600e6
	if micros >= 2*day {
		return fmt.Sprintf("%.0f days %s", float64(micros)/day, direction)
	}
	return fmt.Sprint((time.Duration(micros) * time.Microsecond).Round(100*time.Millisecond), " ", direction)
}

func format(micros int64) string { return time.UnixMicro(micros).UTC().Format(time.DateTime) + " UTC" }
