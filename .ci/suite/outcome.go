package main

import (
	"regexp"
	"slices"
	"strings"

	"pegasus/netcore/testenv"
)

// event is a line of `go test -json`.
type event struct{ Action, Package, Test, Output string }

// crashPattern matches the crash or race report of any Go program. It is also given to grep -E.
const crashPattern = `panic: |fatal error: |SIG(SEGV|ABRT|BUS|ILL|FPE): |WARNING: DATA RACE`

var crashReport = regexp.MustCompile(crashPattern)

// outcome is the result of a top-level test with its subtests.
type outcome struct {
	pkg, name string
	action    string // "pass", "fail" or "skip"; "" if it has not ended
	output    strings.Builder
}

// outcomes holds the results of a job.
type outcomes map[[2]string]*outcome

func (all outcomes) add(e event) {
	name, _, subtest := strings.Cut(e.Test, "/")
	if name == "" {
		return
	}
	key := [2]string{e.Package, name}
	if all[key] == nil {
		all[key] = &outcome{pkg: e.Package, name: name}
	}
	o := all[key]
	o.output.WriteString(e.Output)
	if !subtest && o.action != "fail" && slices.Contains([]string{"pass", "fail", "skip"}, e.Action) {
		o.action = e.Action
	}
}

func (o *outcome) timedOut() bool { return strings.Contains(o.output.String(), testenv.TimeoutMark) }

// repeatable reports whether a wait that timed out is the test's only fault; see testenv.TimedOut.
func (o *outcome) repeatable() bool {
	return o.timedOut() && (o.action == "skip" || o.action == "pass") && !crashReport.MatchString(o.output.String())
}
