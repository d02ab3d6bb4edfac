package redis

import (
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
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

// sortedText sorts the libraries and functions in a reply to FUNCTION LIST.
func sortedText(r resp.Reply) string {
	var items []string
	for _, item := range r.Items {
		items = append(items, sortedText(item))
	}
	if len(r.Items) > 0 && len(r.Items[0].Items) > 0 {
		slices.Sort(items)
	}
	return string(r.Kind) + string(r.Text) + "[" + strings.Join(items, " ") + "]"
}

// functionSteps are commands, with "|" between their words. One that begins with "#" or "+" loads a
// library, and "+" stands for a first line. With "~", only the first 24 bytes of the reply count.
const functionSteps = `
	function|list
	function|stats
	fcall|f|0
	+redis.register_function('f', function(k, a) return {k, a, redis.call('incr', k[1])} end)
	+redis.register_function('g', function() end)
	fcall|f|1|k|x|y
	fcall|F|1|k
	fcall_ro|f|1|k
	fcall|f|2|k
	fcall|f|-1
	#!lua name=other\nredis.register_function('F', function() end)
	#!LUA NAME="Other"\nlocal n = 5 redis.register_function{function_name = 'ro', description = 'reads', flags = {'no-cluster', 'NO-WRITES', 'allow-stale', 'allow-oom'}, callback = function(k) return {n, redis.pcall('get', k[1]), redis.pcall('del', k[1])} end} redis.register_function(7, function() return math.floor(7.5) end)
	fcall_ro|ro|1|k
	fcall|ro|1|k
	fcall|7|0
	function|list
	function|list|withcode|libraryname|o*
	function|list|libraryname|none
	function|list|libraryname
	function|list|withcode|withcode
	function|stats
	function|load|replace|#!lua name=l\nredis.register_function('ro', function() end)
	function|load|replace|#!lua name=l\nerror('x')
	fcall|f|1|k
	function|load|replace|#!lua name=l\nlocal r = redis r.register_function('g', function(_, a)\nif a[1] == '1' then error('bad') elseif a[1] == '2' then return KEYS elseif a[1] == '3' then x = 1 elseif a[1] == '4' then r.register_function('h', r.log) elseif a[1] == '5' then redis.call('lpush', 'k', 1) elseif a[1] == '6' then r.x = 1 end return redis.register_function end)
	fcall|f|1|k
	fcall|g|0|1
	fcall|g|0|2
	fcall|g|0|3
	fcall|g|0|4
	fcall|g|0|5
	fcall|g|0|6
	fcall|g|0
	function|load|now|x
	function|load|return 1
	eval|#!lua name=l\nreturn 1|0
	function|delete|L
	function|delete|l
	fcall|g|0
	#!lua name=l
	#!lua\n
	#!lua name=\n
	#!lua name=a-b\n
	#!lua name=a name=b\n
	#!lua name=a flags=no-writes\n
	#!js name=a\n
	#!lua name="a\n
	+return 1
	~+return (
	+redis.call('get', 'k')
	+math.random()
	+x = 1
	+redis.x = 1
	+redis.log(redis.LOG_DEBUG, redis.REDIS_VERSION)
	+redis.register_function()
	+redis.register_function('f')
	+redis.register_function('f', 1)
	+redis.register_function({}, function() end)
	+redis.register_function('f', function() end, 1)
	+redis.register_function('', function() end)
	+redis.register_function('a b', function() end)
	+redis.register_function('f', function() end) redis.register_function('f', function() end)
	+redis.register_function{}
	+redis.register_function{function_name = 'f'}
	+redis.register_function{function_name = {}}
	+redis.register_function{description = {}}
	+redis.register_function{callback = 1}
	+redis.register_function{flags = 'no-writes'}
	+redis.register_function{flags = {'fast'}}
	+redis.register_function{flags = {{}}}
	+redis.register_function{speed = 1}
	+redis.register_function{[true] = 1}
	function|restore|short
	function|restore|a payload without a checksum
	function|restore|x|merge
	function|restore|x|flush|now
	function|flush|now
	function|flush|sync|now
	function|kill
	function|stats
	function|flush|async
	function|list
	fcall|ro|1|k`

func TestFunctionsAgreeWithRedis(t *testing.T) {
	t.Parallel()
	for _, v3 := range []bool{false, true} {
		_, do := newLibraryBench(t)
		original := redistest.Dial(t, redistest.StartNewest(t))
		if v3 {
			original.Do("hello 3")
		}
		for line := range strings.Lines(strings.TrimSpace(functionSteps)) {
			text, loose := strings.CutPrefix(strings.TrimSpace(line), "~")
			if body, ok := strings.CutPrefix(text, "+"); ok {
				text = `#!lua name=l\n` + body
			}
			if text[0] == '#' {
				text = "function|load|" + text
			}
			words := strings.Split(strings.ReplaceAll(text, `\n`, "\n"), "|")
			original.Send(evalCommand(words[0], words[1], words[2:]...))
			ours, _ := resp.Decode([]byte(do(v3, words...)))
			theirs, _ := resp.Decode([]byte(original.Reply()))
			if got, want := sortedText(ours), sortedText(theirs); got != want && (!loose || got[:24] != want[:24]) {
				t.Errorf("%s\n got %q\nwant %q", text, got, want)
			}
		}
		if t.Failed() {
			return
		}
	}
}

func libraryWith(name, function, result string) string {
	return "#!lua name=" + name + "\nredis.register_function('" + function + "', function() return " + result + " end)"
}

func TestFunctionDumpsAreExchangedWithRedis(t *testing.T) {
	t.Parallel()
	_, ours := newLibraryBench(t)
	original := redistest.Dial(t, redistest.StartNewest(t))
	theirs := func(_ bool, words ...string) string {
		original.Send(evalCommand(words[0], words[1], words[2:]...))
		return original.Reply()
	}
	long := "1" + strings.Repeat(" ", 1000) // Redis compresses it
	for _, sides := range [][2]func(bool, ...string) string{{ours, theirs}, {theirs, ours}} {
		from, to := sides[0], sides[1]
		from(false, "function", "flush")
		from(false, "function", "load", libraryWith("a", "f", long))
		from(false, "function", "load", libraryWith("b", "g", "2"))
		dump, _ := resp.Decode([]byte(from(false, "function", "dump")))
		for _, c := range []struct{ stored, policy, want string }{
			{libraryWith("c", "h", "3"), "append", "+OK :1 :3"},
			{libraryWith("a", "h", "3"), "append", "-ERR Library a already exists " + "-" + FunctionNotFound + " :3"},
			{libraryWith("a", "h", "3"), "replace", "+OK :1 -" + FunctionNotFound},
			{libraryWith("c", "f", "3"), "replace", "-ERR Function f already exists :3 -" + FunctionNotFound},
			{libraryWith("c", "f", "3"), "flush", "+OK :1 -" + FunctionNotFound},
		} {
			to(false, "function", "flush")
			to(false, "function", "load", c.stored)
			got := to(false, "function", "restore", string(dump.Text), c.policy) + to(false, "fcall", "f", "0") + to(false, "fcall", "h", "0")
			if shown(got) != c.want {
				t.Errorf("%s over %q: got %q, want %q", c.policy, c.stored, shown(got), c.want)
			}
		}
	}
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
	b.env.Version = clusterversion.LinkProbes - 1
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
