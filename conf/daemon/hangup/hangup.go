// Package hangup keeps SIGHUP and SIGPIPE from ending a server. Importing it catches SIGHUP. It
// has almost no imports, so that it is initialized before the packages that take long.
package hangup

import (
	"os"
	"os/signal"
	"syscall"
)

var signals = make(chan os.Signal, 1)

// The signal is caught and not ignored, because only that can be undone by Restore.
func init() { signal.Notify(signals, syscall.SIGHUP) }

// Restore lets SIGHUP end the process again. Offline tools call it instead of Ignore.
func Restore() { signal.Reset(syscall.SIGHUP) }

// Ignore discards both signals. Unlike a handler, this survives the exec of timerslack.Restart.
// A write to a log pipe without a reader then fails instead of ending the process.
func Ignore() { signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) }

// Notify returns the channel that receives SIGHUP from now on.
func Notify() <-chan os.Signal {
	select {
	case <-signals: // received before any file was open
	default:
	}
	signal.Notify(signals, syscall.SIGHUP)
	return signals
}
