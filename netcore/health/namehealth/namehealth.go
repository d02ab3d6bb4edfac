// Package namehealth reports a server's failing lookups. It is separate from package resolver,
// which clients import.
package namehealth

import (
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/health/problem"
)

// Period is how often a server looks up its own name, and the names that fail.
const Period = 2 * time.Second

// Reporter belongs to one goroutine. The zero value is ready for use.
type Reporter struct{ failing bool }

// Report lists a result of resolver.Track as a problem, and logs the start of a failure.
func (r *Reporter) Report(err error, problems *problem.Registry, logger *zap.Logger) {
	const subject = "host names"
	if err == nil {
		problems.Clear(problem.LookupFailing, subject)
	} else {
		problems.Raise(problem.LookupFailing.New(subject, err.Error()))
	}
	if err != nil && !r.failing {
		logger.Warn("cannot look up host names; their last known addresses stay in use", zap.Error(err))
	}
	r.failing = err != nil
}
