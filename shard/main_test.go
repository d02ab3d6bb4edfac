package shard

import (
	"os"
	"testing"

	"go.uber.org/goleak"

	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// patience is how long a test waits for a condition before it gives up; only a failing test ever waits so long.
const patience = testenv.Timeout

// TestMain proves that no test leaves a goroutine behind. The pool that gnet enrolls connections with is one per process
// and keeps idle workers for ten seconds. A process started by the crash test runs a node instead of tests.
func TestMain(m *testing.M) {
	if os.Getenv(fixture.ChildEnv) != "" {
		RunChild()
		return
	}
	goleak.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).purgeStaleWorkers"),
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).ticktock"),
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*goWorker).run.func1"))
}
