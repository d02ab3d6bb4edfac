// Package diagnose serves the recent log and the profiles of this process for support bundles.
// None of it contains records or secrets: the log is redacted, and profiles consist of function
// names and counts. Its state is global, like the profilers of the runtime.
package diagnose

import (
	"bytes"
	"errors"
	"fmt"
	"runtime/pprof"
	"sync"
	"time"

	"pegasus/netcore/jsonanswer"
)

// The remote command that both kinds of server offer. It is not an HTTP page, because clients send
// no password over HTTP without TLS.
const (
	Command = "diagnostics"
	Help    = "Return a part of a support bundle: the recent log without keys, the metrics, or a profile"
	Usage   = "<log|metrics|goroutines|heap|cpu-start DURATION|cpu>"
	// OK precedes the content in an answer. Any other answer is a JSON object with an error.
	OK = "ok\n"
)

// Answer runs the command. It may take some milliseconds, so it is not for an event loop.
func Answer(args []string, metrics func() []byte) string {
	content, err := part(args, metrics)
	if err != nil {
		return Failure(err)
	}
	return OK + string(content)
}

// Failure returns the answer for an error.
func Failure(err error) string {
	text, _ := jsonanswer.Marshal(map[string]string{"error": err.Error()}) // strings always encode
	return string(text)
}

func part(args []string, metrics func() []byte) ([]byte, error) {
	if len(args) == 2 && args[0] == "cpu-start" {
		return nil, cpu.start(args[1])
	}
	if len(args) == 1 {
		switch args[0] {
		case "log":
			return recent.lines(), nil
		case "metrics":
			return metrics(), nil
		case "goroutines":
			return profile("goroutine", 1) // format 2 would show the arguments of calls
		case "heap":
			return profile("heap", 0)
		case "cpu":
			return cpu.result()
		}
	}
	return nil, errors.New("usage: " + Command + " " + Usage)
}

func profile(name string, format int) ([]byte, error) {
	var b bytes.Buffer
	err := pprof.Lookup(name).WriteTo(&b, format)
	return b.Bytes(), err
}

// maxCPUProfile bounds how long a CPU profile runs.
const maxCPUProfile = time.Minute

// cpuProfile runs in the background, so that a server's pages do not wait for it.
type cpuProfile struct {
	mu   sync.Mutex
	data *bytes.Buffer
	stop *time.Timer // nil unless the profile is running
}

var cpu cpuProfile

func (p *cpuProfile) start(duration string) error {
	d, err := time.ParseDuration(duration)
	if err != nil || d <= 0 || d > maxCPUProfile {
		return fmt.Errorf("%q: want a duration of up to %v", duration, maxCPUProfile)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	data := new(bytes.Buffer)
	if err := pprof.StartCPUProfile(data); err != nil {
		return err
	}
	p.data, p.stop = data, time.AfterFunc(d, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.data == data {
			p.finish()
		}
	})
	return nil
}

func (p *cpuProfile) finish() {
	if p.stop != nil {
		p.stop.Stop()
		p.stop = nil
		pprof.StopCPUProfile()
	}
}

// result ends the profile if it is still running, and returns it.
func (p *cpuProfile) result() ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.data == nil {
		return nil, errors.New("no CPU profile has been started")
	}
	p.finish()
	return p.data.Bytes(), nil
}
