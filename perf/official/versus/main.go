// Command versus is pegasus-bench --scenario clients, on the cluster in PEGASUS_METAS or --metas.
package main

import (
	"os"

	"pegasus-official/client"
	"pegasus/perf/scenario"
)

func main() {
	scenario.Program{Name: "versus", Scenario: "clients", Defaults: "metas=" + os.Getenv("PEGASUS_METAS"), Official: client.New}.Main()
}
