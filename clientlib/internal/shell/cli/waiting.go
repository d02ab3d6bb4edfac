package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/waits"
)

// MetaRefusalTimeout is how long a command waits for meta servers that refuse connections: long enough
// for a restart, and short enough for a user who forgot to start them.
const MetaRefusalTimeout = time.Second

const (
	// quietTime is how long a command runs before its waits are reported to a file or pipe. A
	// reader of JSON may merge both outputs, so there the time exceeds the default timeout.
	quietTime     = 3 * time.Second
	quietTimeJSON = time.Minute
	// noteInterval is the least time between two notes.
	noteInterval = 2 * time.Second
)

// WaitNotifier says what a command is waiting for, once for each reason. It observes the shell's
// clients and receives the reports of package waits, so it is called from any goroutine.
type WaitNotifier struct {
	Say func(text string) // nil: say nothing

	mu      sync.Mutex
	running bool      // a command is running; between commands the client makes requests of its own
	next    time.Time // the earliest time of the next note
	told    map[string]bool
}

// Observe implements clientlib.Observer.
func (w *WaitNotifier) Observe(e clientlib.Event) {
	if e.Kind == clientlib.EventNoLeader || e.Kind == clientlib.EventWaiting {
		w.Report(e.Err.Error())
	}
}

// Report takes the reason of a wait. The caller repeats it while the wait lasts.
func (w *WaitNotifier) Report(reason string) {
	reason = trimMetaError(reason)
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := time.Now(); w.Say != nil && w.running && !w.told[reason] && !now.Before(w.next) {
		w.told[reason], w.next = true, now.Add(noteInterval)
		w.Say("waiting: " + reason)
	}
}

// During is called when a command begins, and when it ends.
func (w *WaitNotifier) During(running bool) { w.reset(running, 0) }

func (w *WaitNotifier) reset(running bool, quiet time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running, w.told, w.next = running, map[string]bool{}, time.Now().Add(quiet)
}

// ReportWaits reports the waits of a command that runs with the returned context, until
// Waiting.During(false).
func (s *Shell) ReportWaits(ctx context.Context) context.Context {
	switch {
	case s.Opt.ErrTerminal:
		s.Waiting.During(true)
	case s.JSONErrors:
		s.Waiting.reset(true, quietTimeJSON)
	default:
		s.Waiting.reset(true, quietTime)
	}
	return waits.WithReporter(ctx, s.Waiting.Report)
}

// sayWaiting writes a line to Options.Err. On a terminal it replaces a progress line.
func (s *Shell) sayWaiting(text string) {
	if s.Opt.ErrTerminal {
		text = "\r\x1b[K" + text
	}
	fmt.Fprintln(s.Opt.Err, text)
}

// HowToStart returns the remedy for an error about the meta servers, or "" for other errors.
func (s *Shell) HowToStart(err error) string {
	if errors.Is(err, clientlib.ErrLeaderUnreachable) {
		return "if the leader has just failed, try again. Through a tunnel or NAT, forward the port of every meta server\n" +
			"  and give all of them: `pegasus-shell -c HOST:PORT,HOST:PORT,...`"
	}
	var op *clientlib.OpError
	refused := errors.Is(err, syscall.ECONNREFUSED) && errors.As(err, &op) && slices.Contains(s.Cluster.Metas, op.Node)
	if !refused && !errors.Is(err, clientlib.ErrNoMeta) && !errors.Is(err, clientlib.ErrNoLeader) {
		return ""
	}
	if errors.Is(err, clientlib.ErrNoLeader) && !errors.Is(err, syscall.ECONNREFUSED) {
		return "`health` lists the problems of the meta servers, such as a full disk or a missing member"
	}
	for _, m := range s.Cluster.Metas {
		host, _, err := net.SplitHostPort(m)
		if ip := net.ParseIP(host); err != nil || host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			return "start the meta servers on their machines: `sudo systemctl start pegasus-meta`"
		}
	}
	if errors.Is(err, clientlib.ErrNoLeader) {
		return "start the missing meta servers: `pegasus-onebox start`, or for installed services `sudo systemctl start pegasus-meta`"
	}
	return "start a cluster on this machine: `pegasus-onebox dev` or `pegasus-onebox start`, installed services\n" +
		"  `sudo systemctl start pegasus-meta pegasus-replica`; or name another one: `pegasus-shell -c HOST:PORT,...`"
}

// trimMetaError removes the timeout and retry prefixes from an error about the meta servers, whose cause
// is more informative.
func trimMetaError(text string) string {
	for _, about := range []error{clientlib.ErrNoMeta, clientlib.ErrNoLeader, clientlib.ErrLeaderUnreachable} {
		for _, less := range []error{clientlib.ErrTimeout, clientlib.ErrRetriable} { // in the order in which they appear, from the right
			text = strings.ReplaceAll(text, less.Error()+": "+about.Error(), about.Error())
		}
	}
	return text
}
