package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// goPackage has the fields of `go list -json` that are needed here.
type goPackage struct {
	ImportPath, Name, Dir              string
	GoFiles, TestGoFiles, XTestGoFiles []string
}

func output(dir, program string, args ...string) ([]byte, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%v: %w", cmd, err)
	}
	return out, nil
}

func listPackages(patterns []string) (list []*goPackage, err error) {
	out, err := output("", "go", append([]string{"list", "-json"}, patterns...)...)
	for d := json.NewDecoder(bytes.NewReader(out)); err == nil && d.More(); {
		list = append(list, new(goPackage))
		err = d.Decode(list[len(list)-1])
	}
	return list, err
}

// test is one test function, and how it behaves without a mutant.
type test struct {
	pkg          *goPackage
	binary, name string
	cpu, wall    time.Duration
	reaches      []string // IDs of mutants
}

func buildTests(dir, overlay string, packages []*goPackage) (tests []*test, err error) {
	for _, p := range packages {
		if len(p.TestGoFiles)+len(p.XTestGoFiles) == 0 {
			continue
		}
		binary := filepath.Join(dir, digest(p.ImportPath)+".test")
		if _, err := output("", "go", "test", "-c", "-tags=system", "-vet=off", "-overlay", overlay, "-o", binary, p.ImportPath); err != nil {
			return nil, err
		}
		names, err := output(p.Dir, binary, "-test.list", "(?:"+*testFilter+")")
		if err != nil {
			return nil, err
		}
		for name := range strings.FieldsSeq(string(names)) {
			if strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") {
				tests = append(tests, &test{pkg: p, binary: binary, name: name})
			}
		}
	}
	return tests, nil
}

var totalCPU atomic.Int64

// limitMemory keeps a mutant that allocates in an endless loop from exhausting the machine.
const limitMemory = `ulimit -d 4000000; exec "$@"`

// run runs the test in a process group and a temporary directory of its own, because a mutant may
// keep it from cleaning up.
func (t *test) run(timeout time.Duration, env string) (cpu time.Duration, err error) {
	scratch, err := os.MkdirTemp(filepath.Dir(t.binary), "")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(scratch)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", limitMemory, "sh", t.binary, fmt.Sprint("-test.short=", *short), "-test.failfast", "-test.run=^"+t.name+"$")
	cmd.Dir, cmd.Env = t.pkg.Dir, append(os.Environ(), env, "TMPDIR="+scratch)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err = cmd.Run()
	if state := cmd.ProcessState; state != nil {
		cpu = state.UserTime() + state.SystemTime()
		totalCPU.Add(int64(cpu))
	}
	return cpu, err
}

// runBaseline finds the mutants that the test reaches. A test that fails anyway is not used.
func (t *test) runBaseline(dir string) {
	trace := filepath.Join(dir, digest(t.binary, t.name)+".trace")
	began := time.Now()
	err := os.WriteFile(trace, nil, 0o600)
	if err == nil {
		t.cpu, err = t.run(10*time.Minute, "MUTATE_TRACE="+trace)
	}
	var reached []byte
	if err == nil {
		reached, err = os.ReadFile(trace)
	}
	if err != nil {
		fmt.Printf("%s %s fails without a mutant and is not used: %v\n", t.pkg.ImportPath, t.name, err)
	}
	t.wall, t.reaches = time.Since(began), strings.Fields(string(reached))
}

// try runs the tests that reach the mutant, in the given order, until one fails or hangs.
func (m *mutant) try(tests []*test) {
	tests = slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return !slices.Contains(t.reaches, m.id) })
	var spent time.Duration
	ran := 0
	for ; ran < len(tests) && (*budget == 0 || spent < *budget); ran++ {
		t := tests[ran]
		cpu, err := t.run(10*time.Second+5*t.wall, "MUTATE_ID="+m.id)
		if err != nil {
			m.killed, m.verdict = true, fmt.Sprintf("killed by %s (%v)", t.name, err)
			return
		}
		spent += cpu
	}
	m.verdict = fmt.Sprintf("SURVIVED %d of the %d tests that reach it", ran, len(tests))
}

func inParallel[T any](items []T, do func(T)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, *workers)
	for _, item := range items {
		slots <- struct{}{}
		wg.Go(func() {
			do(item)
			<-slots
		})
	}
	wg.Wait()
}
