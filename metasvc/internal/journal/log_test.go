package journal

import (
	"testing"

	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

// logOnFailure collects the members' logs and prints their beginning if the test fails.
func logOnFailure(t *testing.T) zapcore.Core {
	core, logs := observer.New(zapcore.InfoLevel)
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		all := logs.All()
		for _, e := range all[:min(len(all), 400)] {
			t.Log(e.Time.Format("05.000"), e.LoggerName, e.Message, e.ContextMap())
		}
	})
	return core
}
