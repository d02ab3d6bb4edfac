package redis

import (
	"bytes"
	"testing"
)

func TestRemovalsAreWriteCommands(t *testing.T) {
	for name := range removals {
		if c := Find([]byte(name)); c == nil || !c.Write {
			t.Errorf("%s is not a write command", name)
		}
	}
}

func TestMayAddLooksIntoWrappersAndSubcommands(t *testing.T) {
	for command, want := range map[string]bool{
		"DEL a": false, "get a": false, "sort a": false, "set a": false, "set a 1": true, "sort a store b": true, "persist a": true,
		"firstof lpop a b": false, "firstof incr a": true, "firstof firstof a": true, "firstof unknown a": true,
		"ifstill a 1 v del a": false, "ifstill a 1 v set a 1": true, "xgroup DESTROY a g": false, "xgroup create a g 0": true,
	} {
		words := bytes.Fields([]byte(command))
		if got := Find(words[0]).MayAdd(words); got != want {
			t.Errorf("%s: got %v", command, got)
		}
	}
}
