package browser

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/debugger"
	"github.com/chromedp/chromedp"

	"pegasus/netcore/testenv"
)

// The console catches errors around its requests, which hides programming errors too. So the
// debugger stops at every exception, caught or not, and the tab records those that are bugs.
func pauseOnExceptions() step {
	all := debugger.SetPauseOnExceptionsParams{State: debugger.SetPauseOnExceptionsStateAll}
	return chromedp.Steps(command(debugger.Enable, debugger.EnableParams{}), command(debugger.SetPauseOnExceptions, all))
}

func (p *tab) resume() {
	_, _ = chromedp.Call(p.ctx, debugger.Resume, debugger.ResumeParams{}) // fails only if the page is gone
}

var (
	// The engine throws these; the console itself throws only Error.
	engineError = regexp.MustCompile(`^(Reference|Type|Range|Syntax|URI|Eval)Error\b`)
	// A server that is down, or that answers with something other than JSON, causes these.
	networkError = regexp.MustCompile(`^TypeError: (Failed to fetch|network error)|^SyntaxError: .*JSON`)
)

// scriptError describes the exception that paused the page if it is a bug, and is empty otherwise.
func scriptError(ev *debugger.EventPaused) string {
	var thrown struct{ Description string }
	if err := json.Unmarshal(ev.Data, &thrown); err != nil {
		return "" // not an exception
	}
	if engineError.MatchString(thrown.Description) && !networkError.MatchString(thrown.Description) {
		return "script error: " + thrown.Description
	}
	return ""
}

func TestCaughtScriptErrorsAreReported(t *testing.T) {
	p := open(t, desktop, consoleOf(metas[0]))
	p.excuse = "undeclared"
	// From a timer, because the debugger ignores exceptions in evaluated expressions.
	eval[int](p, `setTimeout(async () => { try { await undeclared(); } catch {} })`)
	testenv.Eventually(t, "the ReferenceError is recorded", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return strings.Contains(strings.Join(p.errors, "\n"), "ReferenceError: undeclared is not defined")
	})
}
