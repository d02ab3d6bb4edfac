// Command pegasus-counts compares two folders of profiles for make perf-counts.
package main

import (
	"errors"
	"fmt"
	"os"

	"pegasus/perf/counts"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: pegasus-counts BASE_FOLDER HEAD_FOLDER")
		os.Exit(2)
	}
	base, baseErr := counts.ReadFolder(os.Args[1])
	head, headErr := counts.ReadFolder(os.Args[2])
	err := errors.Join(baseErr, headErr)
	if err == nil {
		err = counts.Compare(os.Stdout, base, head)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
