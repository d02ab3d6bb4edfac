package simcluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap/zapcore"
)

// logs keeps the entries of all servers, unformatted, since most runs never show them.
type logs struct {
	mu      sync.Mutex
	entries []logEntry
	muted   map[string]bool // servers that have crashed, and whose goroutines still run
}

type logEntry struct {
	zapcore.Entry
	fields []zapcore.Field
}

func newLogs() *logs { return &logs{muted: map[string]bool{}} }

func (l *logs) mute(server string, on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.muted[server] = on
}

// Logs returns the last lines that the servers have logged, with the times since Epoch.
func (c *Cluster) Logs(lines int) string {
	c.logs.mu.Lock()
	defer c.logs.mu.Unlock()
	var text strings.Builder
	for _, e := range c.logs.entries[max(len(c.logs.entries)-lines, 0):] {
		fields := zapcore.NewMapObjectEncoder()
		for _, f := range e.fields {
			f.AddTo(fields)
		}
		fmt.Fprintf(&text, "%.4fs %s: %s %v\n", e.Time.Sub(Epoch).Seconds(), e.LoggerName, e.Message, fields.Fields)
	}
	return text.String()
}

// logCore implements zapcore.Core.
type logCore struct {
	logs   *logs
	fields []zapcore.Field
}

func (c *logCore) Enabled(level zapcore.Level) bool { return level >= zapcore.InfoLevel }
func (c *logCore) Sync() error                      { return nil }

func (c *logCore) With(fields []zapcore.Field) zapcore.Core {
	return &logCore{c.logs, slices.Concat(c.fields, fields)}
}

func (c *logCore) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if !c.Enabled(e.Level) {
		return checked
	}
	return checked.AddCore(e, c)
}

func (c *logCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	c.logs.mu.Lock()
	defer c.logs.mu.Unlock()
	server, _, _ := strings.Cut(e.LoggerName, ".")
	if !c.logs.muted[server] {
		c.logs.entries = append(c.logs.entries, logEntry{e, slices.Concat(c.fields, fields)})
	}
	return nil
}
