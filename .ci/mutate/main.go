// Command mutate measures how many small bugs the tests notice. It plants a seeded sample of
// mutants in the given packages and lists those that no test fails for:
//
//	go run ./.ci/mutate -n 30 -tests ./shard,./shard/nodetest/... ./shard/internal/request/writepath
//
// All mutants are compiled into each test binary at once, through an overlay, and an environment
// variable activates one of them. So a mutant costs no build, and the working tree is not changed.
// Every test first runs alone without a mutant, which shows the mutants that it reaches; a forced
// condition is reached only when it has the other value. Daemons that tests build and start have
// no mutants.
//
// A survivor is a lead, not a defect: it may only affect speed, or nothing at all.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

var (
	sampleSize = flag.Int("n", 30, "mutants per package")
	seed       = flag.Uint64("seed", 1, "seed of the sample")
	only       = flag.String("only", "", "comma-separated IDs of mutants to try instead of a sample")
	files      = flag.String("files", "", "regular expression for the names of the files to mutate")
	functions  = flag.String("funcs", "", "regular expression for the functions to mutate; a method is named as in partition.close")
	moreTests  = flag.String("tests", "", "comma-separated packages whose tests run in addition")
	testFilter = flag.String("run", "", "regular expression for the names of the tests to use")
	budget     = flag.Duration("budget", 0, "CPU time after which a mutant counts as a survivor; 0: no limit")
	short      = flag.Bool("short", true, "run the tests with -short")
	workers    = flag.Int("j", 2, "tests that run at the same time")
)

func main() {
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func run(patterns []string) error {
	if len(patterns) == 0 || *workers < 1 || *sampleSize < 1 {
		return errors.New("usage: go run ./.ci/mutate [flags] PACKAGE...; -n and -j must be positive")
	}
	dir, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	targets, err := listPackages(patterns)
	if err != nil {
		return err
	}
	var mutants []*mutant
	for _, p := range targets {
		all, err := findMutants(p)
		if err != nil {
			return err
		}
		mutants = append(mutants, sample(all)...)
	}
	if len(mutants) == 0 {
		return errors.New("no mutant matches")
	}
	overlay, err := writeOverlay(dir, mutants)
	if err != nil {
		return err
	}
	tested, err := listPackages(append(patterns, commaSeparated(*moreTests)...))
	if err != nil {
		return err
	}
	tests, err := buildTests(dir, overlay, tested)
	if err != nil {
		return err
	}
	inParallel(tests, func(t *test) { t.runBaseline(dir) })
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(a.cpu, b.cpu) })
	inParallel(mutants, func(m *mutant) {
		m.try(tests)
		fmt.Printf("%s %s %s: %s\n", m.id, m.position, m.description, m.verdict)
	})
	summarize(targets, mutants)
	return nil
}

func commaSeparated(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

func summarize(targets []*goPackage, mutants []*mutant) {
	for _, p := range targets {
		var tried, survived int
		for _, m := range mutants {
			if m.pkg == p {
				tried++
				if !m.killed {
					survived++
				}
			}
		}
		fmt.Printf("%s: %d mutants, %d survived\n", p.ImportPath, tried, survived)
	}
	fmt.Printf("tests took %v of CPU time\n", time.Duration(totalCPU.Load()).Round(time.Second))
}
