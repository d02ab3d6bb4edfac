// Command suite runs tiers of the tests, and ends with one summary. The Makefile calls it:
//
//	go run ./.ci/suite [-repeat-timeouts] TIER...
//
// The tiers are in tiers.go. RUN selects tests by name, SUBJECT a folder of the system tier, COUNT
// repeats the tests, TEST_TIMEOUT bounds each package, and TEST_JSON names a file for all events.
// PEGASUS_BIN replaces the programs under test.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

const gotestsumVersion = "v1.13.0"

func main() {
	repeat := flag.Bool("repeat-timeouts", false, "repeat a test once, alone, if its only fault is a wait that timed out")
	flag.Parse()
	if err := runTiers(flag.Args(), *repeat); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func runTiers(tiers []string, repeat bool) error {
	all, err := findTests(".")
	if err != nil {
		return err
	}
	phases, err := plan(all, tiers, os.Getenv("RUN"), os.Getenv("SUBJECT"))
	if err != nil {
		return err
	}
	for name, value := range map[string]string{
		"RAPID_SEED": "1", "RAPID_NOFAILFILE": "true", // property tests draw the same cases on every run
		"GORACE": "atexit_sleep_ms=0",
	} {
		if err := os.Setenv(name, cmp.Or(os.Getenv(name), value)); err != nil {
			return err
		}
	}
	if err := prepare(phases); err != nil {
		return err
	}
	events, wait, err := startFormatter()
	if err != nil {
		return err
	}
	r := &runner{events: events, repeatTimeouts: repeat}
	r.runPhases(phases)
	err = errors.Join(events.Close(), wait())
	return errors.Join(r.summarize(os.Stdout), err)
}

// prepare builds and installs the programs that the selected tests need, and no others.
func prepare(phases []phase) error {
	targets := map[string]bool{}
	for _, p := range phases {
		for _, j := range p.jobs {
			if target, _ := j.programs(); target != "" {
				targets[target] = true
			}
			if j.tests[0].within(browser) {
				targets["console-deps"] = true
			} else if !j.quick {
				targets["test-deps"] = true
			}
		}
	}
	if len(targets) == 0 {
		return nil
	}
	cmd := exec.Command("make", append([]string{"-s"}, slices.Sorted(maps.Keys(targets))...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%v: %w", cmd, err)
	}
	return nil
}

// startFormatter starts gotestsum, which prints a line for each package and then all failures.
func startFormatter() (events io.WriteCloser, wait func() error, err error) {
	program, err := filepath.Abs(filepath.Join(".cache", "gotestsum", gotestsumVersion, "gotestsum"))
	if err != nil {
		return nil, nil, err
	}
	if _, err := os.Stat(program); err != nil {
		install := exec.Command("go", "install", "gotest.tools/gotestsum@"+gotestsumVersion)
		install.Env = append(os.Environ(), "GOBIN="+filepath.Dir(program))
		if out, err := install.CombinedOutput(); err != nil {
			return nil, nil, fmt.Errorf("install gotestsum: %w\n%s", err, out)
		}
	}
	cmd := exec.Command(program, "--format=pkgname", "--format-hide-empty-pkg", "--jsonfile="+os.Getenv("TEST_JSON"), "--raw-command", "--", "cat")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if events, err = cmd.StdinPipe(); err != nil {
		return nil, nil, err
	}
	return events, cmd.Wait, cmd.Start()
}
