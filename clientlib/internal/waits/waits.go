// Package waits lets code tell the shell about a long wait that the Go client does not see, such
// as one for a Redis server or an HTTP page.
package waits

import (
	"context"
	"time"
)

// reportEvery is the time until a wait is first reported, and between its reports.
const reportEvery = 2 * time.Second

type reporterKey struct{}

// WithReporter returns a context whose long waits are passed to report, on any goroutine.
func WithReporter(ctx context.Context, report func(reason string)) context.Context {
	return context.WithValue(ctx, reporterKey{}, report)
}

// Begin reports reason periodically until end is called. Without a reporter it does nothing.
func Begin(ctx context.Context, reason string) (end func()) {
	report, ok := ctx.Value(reporterKey{}).(func(string))
	if !ok {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	first := time.AfterFunc(reportEvery, func() {
		for ctx.Err() == nil {
			report(reason)
			select {
			case <-ctx.Done():
			case <-time.After(reportEvery):
			}
		}
	})
	return func() {
		first.Stop()
		cancel()
	}
}
