// Package daemon opens the log of a meta or replica server, and reloads the server's files on
// SIGHUP. It does not read the configuration file again.
package daemon

import (
	"io"
	"os"

	"go.uber.org/zap"

	"pegasus/conf"
	"pegasus/conf/authconfig"
	"pegasus/conf/daemon/hangup"
	"pegasus/netcore/health/diagnose"
	"pegasus/netcore/lane"
)

// Log is a server's log. Its callers never wait for a disk or for the reader of a pipe.
type Log struct {
	Logger *zap.Logger
	// Close writes the pending lines.
	Close func()

	file    *conf.LogFile // nil for standard error
	hangups <-chan os.Signal
}

// OpenLog opens the log. A SIGHUP from now on is kept for ReloadOnHangup.
func OpenLog(settings conf.Logging) (*Log, error) {
	l := &Log{hangups: hangup.Notify()}
	logger, closeLog, err := settings.Open(func(out io.Writer) conf.LineWriter {
		l.file, _ = out.(*conf.LogFile)
		return lane.NewWriter(out)
	})
	if err != nil {
		return nil, err
	}
	l.Logger, l.Close = diagnose.Record(logger), closeLog
	return l, nil
}

// ReloadOnHangup reloads the certificates and reopens the log files after each SIGHUP. It never
// returns. Start it before the server, whose start may take long.
func (l *Log) ReloadOnHangup(auth authconfig.Config) {
	for range l.hangups {
		l.reload(auth)
	}
}

func (l *Log) reload(auth authconfig.Config) {
	var results []zap.Field
	level := zap.InfoLevel
	add := func(name, result string, err error) {
		if err != nil {
			level, result = zap.ErrorLevel, "failed, still using the previous one: "+err.Error()
		}
		results = append(results, zap.String(name, result))
	}
	if auth.TLS != nil {
		result := "unchanged"
		changed, err := auth.TLS.Reload()
		if changed {
			result = "reloaded"
		}
		add("certificate", result, err)
	}
	if l.file != nil {
		add("log_file", "reopened", l.file.Reopen())
	}
	if auth.Audit != nil {
		add("audit_log", "reopened", auth.Audit.Reopen())
	}
	l.Logger.Log(level, "SIGHUP: reloading certificates and reopening log files", results...)
}
