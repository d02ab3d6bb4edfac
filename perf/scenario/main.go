// Package scenario has the table of all benchmarks (table.go) and their runner (runner.go). A row
// of the table names contenders, loads, columns and default flags. The runner starts the
// contenders, measures each load on them in turn with package perf, and prints the columns.
//
// All benchmark programs are this package with different defaults. It uses no cgo, and does not
// know the official Go client: the module perf/official supplies that driver.
package scenario

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"pegasus/perf"
)

// Program describes a command that runs scenarios.
type Program struct {
	Name string
	// Scenario is the row that runs unless the command line selects another. Defaults, as words
	// of the form flag=value, override the defaults of that row.
	Scenario, Defaults string
	// Official returns the official Go client as a driver. It is nil outside perf/official.
	Official func(store string, metas []string, table string) perf.Driver
	// Apache reports whether that client comes from the source of Apache Pegasus.
	Apache bool
}

// Main runs the command line of this process, and exits with status 1 if it fails.
func (p Program) Main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := p.run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(os.Stderr, "%s: %v\n", p.Name, err)
		os.Exit(1)
	}
}

func (p Program) run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) == 2 && args[0] == jobFlag {
		return p.runJob(ctx, args[1], stdout)
	}
	if len(args) == 2 && args[0] == floodFlag {
		return runFlood(ctx, args[1], stdout)
	}
	o, err := p.parse(args, stdout, stderr)
	if err != nil {
		return err
	}
	if o.row.official && p.Official == nil {
		program, err := officialProgram()
		if err != nil {
			return err
		}
		return child(ctx, program, stdout, stderr, slices.Concat([]string{"--scenario", o.row.name}, args)...)
	}
	if o.apache != "" && !p.Apache {
		return errors.New("--apache needs the Go client of that Apache version: build this program with build.sh OUTPUT FOLDER")
	}
	return o.run(ctx, stdout, stderr)
}
