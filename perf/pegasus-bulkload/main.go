// Command pegasus-bulkload is pegasus-bench --scenario load, with the daemons in bin/release.
package main

import "pegasus/perf/scenario"

func main() {
	scenario.Program{Name: "pegasus-bulkload", Scenario: "load", Defaults: "bin=bin/release"}.Main()
}
