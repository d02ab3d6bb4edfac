// Package version reports the release of a program. It imports nothing of this module, and only
// programs import it.
package version

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
)

// release is the number of this source.
const release = "1.7.0"

// given is set by the linker: `make VERSION=1.2.3 release`, or `make package`.
var given string

// Number returns the version without a leading v: the one set by the linker, or else the release of
// the source.
func Number() string { return cmp.Or(strings.TrimPrefix(given, "v"), release) }

// Commit is the revision that the program was built from, "unknown" if the build did not record it.
func Commit() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value
			}
		}
		// `go install` records only the module's version, which ends with the commit unless it is a tag.
		if v := cmp.Or(info.Main.Replace, &info.Main).Version; strings.Count(v, "-") >= 2 {
			return v[strings.LastIndexByte(v, '-')+1:]
		}
	}
	return "unknown"
}

// Line returns the output of --version.
func Line(program string) string {
	return fmt.Sprintf("%s %s (commit %s, %s, %s/%s)", program, Number(), Commit(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
