package redis

import (
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// newLibraryBench returns a table in the single layout, and a function that runs a command in it.
func newLibraryBench(t *testing.T) (*bench, func(v3 bool, words ...string) string) {
	b := newBench(t)
	b.env.RedisSingle = true
	return b, func(v3 bool, words ...string) string {
		if words[0] == "function" {
			words = append([]string{ScriptStore, ScriptsKey}, words...)
		}
		hash := keystore.Layout{Single: b.env.RedisSingle, BySlot: b.env.RedisSlots}.HashKey([]byte(ScriptsKey))
		return b.run(&proto.RedisRequest{HashKey: hash, Commands: evalCommand(words[0], words[1], words[2:]...), V3: v3})
	}
}

func libraryWith(name, function, result string) string {
	return "#!lua name=" + name + "\nredis.register_function('" + function + "', function() return " + result + " end)"
}

func TestLibrariesOutliveFlushesAndTheDefaultTTL(t *testing.T) {
	b, do := newLibraryBench(t)
	b.env.DefaultTTL = 10
	do(false, "function", "load", libraryWith("a", "f", "1"))
	do(false, ScriptStore, ScriptsKey, ScriptFlush)
	b.do("wipe")
	b.env.NowEpoch += 2 * keptScriptSeconds
	if got := shown(do(false, "fcall", "f", "0") + do(false, "keys", "*")); got != ":1 *0" {
		t.Errorf("got %q", got)
	}
}

// Cluster clients send a change to every primary.
func TestSlotLayoutAcceptsARepeatedChangeOfLibraries(t *testing.T) {
	b, do := newLibraryBench(t)
	b.env.RedisSingle, b.env.RedisSlots = false, true
	load := func(result string) string { return do(false, "function", "load", libraryWith("a", "f", result)) }
	got := load("1") + load("1") + load("2") + do(false, "function", "delete", "a") + do(false, "function", "delete", "a")
	if want := "$1 a $1 a -ERR Library 'a' already exists +OK +OK"; shown(got) != want {
		t.Errorf("got %q, want %q", shown(got), want)
	}
}

func TestLibrariesAndQuestionsNeedTheClusterVersion(t *testing.T) {
	b, do := newLibraryBench(t)
	b.env.Version = clusterversion.RedisFunctions - 1
	for _, words := range [][]string{{"function", "load", libraryWith("a", "f", "1")}, {"eval", "return redis.call('info')", "0"}} {
		if got := do(false, words...); !strings.HasPrefix(got, "-ERR ") || !strings.Contains(got, "cluster version") {
			t.Errorf("%q: got %q", words, got)
		}
	}
}

func TestFailedLibraryIsNotStored(t *testing.T) {
	_, do := newLibraryBench(t)
	if got := do(false, "function", "load", libraryWith("a", "f", "1")+" redis.register_function('F', function() end)"); shown(got) != "-ERR Function F already exists" {
		t.Errorf("got %q", got)
	}
	got := do(false, "function", "load", libraryWith("a", "f", "1")+" local s = ('x'):rep(1e9)") + do(false, "function", "list")
	if shown(got) != tooLarge+" *0" {
		t.Errorf("got %q", got)
	}
}

func TestScriptMemoryFollowsTheBudget(t *testing.T) {
	b := newBench(t)
	for budget, want := range map[int]string{32 << 20: "than 64 MiB", 200 << 20: "than 200 MiB", 8 << 30: "than 512 MiB"} {
		b.env.MaxMemory = budget
		if got := b.run(evalRequest("eval", `string.rep("x", 1e9)`)); !strings.Contains(got, want) {
			t.Errorf("with %d bytes: got %q", budget, got)
		}
	}
}
