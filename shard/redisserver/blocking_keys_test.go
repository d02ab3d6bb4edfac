package redisserver

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/shard/internal/redis/blocking"
)

func TestCommandBlocksOnTheMaximumNumberOfKeys(t *testing.T) {
	var keys strings.Builder
	for i := range maxBlockingKeys {
		fmt.Fprintf(&keys, " k%d", i)
	}
	w := newWorld(t, 1)
	consumer := w.client("blpop" + keys.String() + " 0")
	w.pass(2 * blocking.Hold)
	consumer.got("")
	w.client("rpush k9000 x").got(":1")
	consumer.got(popped("k9000", "x"))
}
