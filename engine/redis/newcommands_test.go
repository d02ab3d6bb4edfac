package redis

import (
	"strings"
	"testing"
)

// These cases are newer than the Redis that the other tests run, or deliberately differ from it.
func TestNewCommandsWithoutReference(t *testing.T) {
	b := newBench(t)
	for step := range strings.SplitSeq(strings.TrimSpace(`
set a 1 => +OK
delex a ifeq 2 => :0
delex a ifne 1 => :0
delex a ifeq => -ERR wrong number of arguments for 'delex' command
delex a ifgt 1 => -ERR Invalid condition. Use IFEQ or IFNE
delex a IFEQ 1 => :1
delex a ifne 1 => :0
set a 1 => +OK
delex a ifne 2 => :1
rpush a 2 1 => :2
delex a ifeq 1 => -ERR Key should be of string type if conditions are specified
sort a by w* => -CROSSSLOT The keys of a BY or GET pattern may be in other slots; `+CrossSlotHint+`
sort a get {*}x => -CROSSSLOT The keys of a BY or GET pattern may be in other slots; `+CrossSlotHint+`
sort a store b => -`+CrossSlot+`
sort a by store => *2 $1 2 $1 1
delex a => :1
pfadd h a => :1
expire h 100 => :1
pfadd h b => :1
ttl h => :100
append h x => :25
pfcount h => -INVALIDOBJ Corrupted HLL object detected
bitfield big set u8 4294967296 1 => -ERR bit offset is not an integer or out of range
incrbyfloat f 1e-400000000 => -ERR value is not a valid float
`), "\n") {
		line, want, _ := strings.Cut(step, " => ")
		if got := b.do(line); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}
