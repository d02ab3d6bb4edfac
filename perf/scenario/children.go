package scenario

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"strings"
	"syscall"
	"time"

	"pegasus/perf"
)

// self returns the path of this program.
func self() string {
	path, _ := os.Executable() // starting "" fails with a clear message
	return path
}

// officialProgram returns the path of the program that has the official Go client.
func officialProgram() (string, error) {
	path := filepath.Join(filepath.Dir(self()), "pegasus-official")
	if _, err := os.Stat(path); err != nil {
		return "", errors.New("pegasus-official, which measures the official Go client, is missing: make bench builds it")
	}
	return path, nil
}

// child runs a program, until ctx ends at the latest. Without stderr, the error has its messages.
func child(ctx context.Context, program string, stdout, stderr io.Writer, args ...string) error {
	var failure bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = stdout, cmp.Or[io.Writer](stderr, &failure)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	ended := false
	cmd.Cancel = func() error { ended = true; return cmd.Process.Signal(syscall.SIGTERM) }
	// Pdeathsig is sent when the parent thread ends, not the process.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Run(); err != nil && !(ended && errors.Is(err, context.Canceled)) {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, &failure)
	}
	return nil
}

// jobFlag, followed by a job as JSON, is the command line of a child process that measures callers.
const jobFlag = "--measure"

// job is a closed load of callers that each wait for their answer, as users of both clients do.
type job struct {
	Official         bool
	Metas            []string
	Table            string
	Callers          int
	Work             perf.Workload
	Warmup, Duration time.Duration
	Processes        []perf.Process
	Profile          string // file for a CPU profile of the client
}

// performInChild runs c as a job in a process of its own.
func (s *session) performInChild(program string, official bool, c perf.Config, profile string) *sample {
	m := &sample{}
	var out bytes.Buffer
	text, err := json.Marshal(job{official, c.Metas, c.Table, c.Depth, c.Work, c.Warmup, c.Duration, c.Processes, profile})
	if s.check(err) && s.check(child(s.ctx, program, &out, nil, jobFlag, string(text))) {
		s.check(json.Unmarshal(out.Bytes(), &m.Report))
	}
	return m
}

func (p Program) runJob(ctx context.Context, text string, stdout io.Writer) error {
	var j job
	if err := json.Unmarshal([]byte(text), &j); err != nil {
		return err
	}
	c := perf.Config{Conns: 1, Depth: j.Callers, Work: j.Work, Warmup: j.Warmup, Duration: j.Duration, Processes: j.Processes}
	c.Driver = &perf.Pegasus{Metas: j.Metas, Table: j.Table, Blocking: true}
	if j.Official && p.Official == nil {
		return errors.New("this program has no official client")
	} else if j.Official {
		c.Driver = p.Official("pegasus", j.Metas, j.Table)
	}
	if j.Profile != "" {
		f, err := os.Create(j.Profile)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	r, err := perf.Run(ctx, c)
	if err != nil {
		return err
	}
	if r.Ops == 0 {
		return fmt.Errorf("%w: %v", errNothing, r.Errors)
	}
	return r.WriteJSON(stdout)
}
