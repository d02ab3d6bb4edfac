package redis

import (
	"testing"
)

func TestTablesWithoutALayoutParseNumbersLikeTheProxy(t *testing.T) {
	newBench(t).script(`set k 010 => +OK
		incrby k 0x10 => :24
		incrby k x => -ERR wrong type of argument 'increment 'for 'incrby'
		incrby k 9223372036854775807 => -ERR internal error 4
		set k "" => +OK
		incr k => :1
		setex k 0 v => -ERR invalid expire time in setex`)
}
