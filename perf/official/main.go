// Command pegasus-official runs the scenarios that need the Go client of Apache Pegasus. It is a
// module of its own, because that client brings old dependencies.
//
//	pegasus-official --metas HOST:PORT,... --table temp --onebox-dir DIR --callers 1,16,64
//	pegasus-official --floor --metas ""
//	pegasus-official --peers BIN [--apache FOLDER] [--beside BIN]
package main

import (
	"pegasus-official/client"
	"pegasus/perf/scenario"
)

func main() {
	scenario.Program{
		Name: "pegasus-official", Scenario: "official", Defaults: "metas=127.0.0.1:34601 floor=false rounds=1 duration=5s",
		Official: client.New, Apache: client.Apache,
	}.Main()
}
