package redis

import (
	"testing"
)

func TestApproximateTrimWithReferencesKeepsItsLimit(t *testing.T) {
	b := newBench(t)
	fillStream(b, "s", 1, 500)
	b.script(`
xtrim s delref maxlen ~ 0 limit 150 => :150
xtrim s acked maxlen ~ 340 => :10
xgroup create s g 0 => +OK
xtrim s acked maxlen ~ 0 => :0
xgroup setid s g $ => +OK
xtrim s acked maxlen ~ 0 limit 40 => :40
xlen s => :300`)
}
