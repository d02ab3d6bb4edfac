//go:build system

package redis

import (
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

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
	compareFunctions(t, func() func(bool, ...string) string {
		_, do := newLibraryBench(t)
		return do
	})
}

// compareFunctions calls newTable for a table without libraries, as newLibraryBench returns it.
func compareFunctions(t *testing.T, newTable func() func(v3 bool, words ...string) string) {
	for _, v3 := range []bool{false, true} {
		do := newTable()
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
