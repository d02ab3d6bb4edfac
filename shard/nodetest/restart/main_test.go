package restart

import (
	"testing"

	"pegasus/shard/nodetest"
)

func TestMain(m *testing.M) { nodetest.Main(m) }
