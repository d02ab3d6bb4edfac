// Command pegasus-bench puts load on a running cluster, or runs a scenario on clusters of its own.
package main

import "pegasus/perf/scenario"

func main() { scenario.Program{Name: "pegasus-bench"}.Main() }
