package cli

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/waits"
)

func TestLongWaitsAreReportedOnce(t *testing.T) {
	const note = "waiting: a page\n"
	for _, c := range []struct {
		terminal, json bool
		wait           time.Duration
		want           string
	}{
		{false, false, quietTime, ""}, {false, false, 5 * time.Second, note}, {false, false, time.Hour, note},
		{false, true, DefaultTimeout, ""}, {false, true, time.Hour, note},
		{true, true, 3 * time.Second, "\r\x1b[K" + note},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			s := New(Options{Err: &out, ErrTerminal: c.terminal, ErrConcurrent: true})
			s.JSONErrors = c.json
			end := waits.Begin(s.ReportWaits(t.Context()), "a page")
			time.Sleep(c.wait)
			end()
			s.Waiting.During(false)
			if out.String() != c.want {
				t.Errorf("%+v: got %q", c, &out)
			}
		})
	}
}

func TestUnreachableLeaderGetsAdviceOnTunnels(t *testing.T) {
	err := fmt.Errorf("%w: %w", clientlib.ErrLeaderUnreachable, clientlib.ErrNoLeader)
	if advice := New(Options{}).HowToStart(err); !strings.Contains(advice, "forward the port of every meta server") {
		t.Error(advice)
	}
}
