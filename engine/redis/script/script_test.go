package script

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/netcore/resp"
)

// echoHost replies with the last word of a command, and stops the script at the command "stop".
type echoHost struct{ calls int }

func (h *echoHost) Call(words [][]byte, _ bool) ([]byte, bool) {
	h.calls++
	var w resp.Writer
	w.Bulk(words[len(words)-1])
	return w.B, string(words[0]) != "stop"
}

func execute(t testing.TB, source string, in Invocation) (string, error) {
	t.Helper()
	p, err := Compile([]byte(source), Script, nil)
	if err != nil {
		t.Errorf("%.80s: %v", source, err)
		return "", err
	}
	if in.Host == nil {
		in.Host = new(echoHost)
	}
	var out resp.Writer
	err = p.Run(in, &out)
	return string(out.B), err
}

var small = Invocation{Time: time.Minute, Memory: 1 << 20}

func TestTimeLimit(t *testing.T) {
	for _, source := range []string{
		`while true do end`,
		`local function f() return f() end f()`,
		`while true do pcall(function() while true do end end) end`,
		`while true do xpcall(function() while true do end end, function() while true do end end) end`,
		`while true do coroutine.resume(coroutine.create(function() while true do end end)) end`,
		`return ("a"):rep(60):match(("a*"):rep(30) .. "b")`,
		`return ("a"):rep(1e5):gsub(".-b", "")`,
		`local a, b = ("a"):rep(1e5), ("a"):rep(1e5) while a <= b do end`,
		`table.insert({}, -2^50, 1)`,
		`return #string.rep("x", 5e8)`,
		`table.sort({1, 2}, function() while true do end end)`,
		`while true do redis.call("get", 1) end`,
	} {
		if reply, err := execute(t, source, Invocation{Time: 5 * time.Millisecond, Memory: 1 << 30}); !errors.Is(err, ErrTime) || reply != "" {
			t.Errorf("%s: got %q, %v", source, reply, err)
		}
	}
}

func TestMemoryLimit(t *testing.T) {
	const big = `local big = ("x"):rep(1e4) `
	const doubled = `local t = {"xxxxxxxxxxxxxxxx"} for i = 1, 15 do t = {t, t, t, t} end `
	for _, source := range []string{
		`string.rep("x", 2^40)`,
		`pcall(string.rep, "xx", 2^62)`,
		`local s = "x" while true do s = s .. s end`,
		`local t = {} while true do t[#t + 1] = 1 end`,
		`local t = {} for i = 1, 1e9 do t["k" .. i] = true end`,
		`local t while true do t = {t} end`,
		`local f while true do local g = f f = function() return g end end`,
		`local t = {} while true do table.insert(t, coroutine.create(function() end)) end`,
		`local t = {} while true do table.insert(t, loadstring("return 1")) end`,
		big + `local t = {} for i = 1, 1e9 do t[big .. i] = 1 t[big .. i] = nil end`,
		big + `local function f(n, ...) f(n + 1, big .. n, ...) end f(1)`,
		big + `local t = {} for i = 1, 1e9 do t[i] = (big .. i):gmatch(".") end`,
		big + `big:gsub(".", big)`,
		big + `big:gsub(".", function() return big end)`,
		big + `local t = {} for i = 1, 1000 do t[i] = big end table.concat(t)`,
		big + `local t = {} for i = 1, 1000 do t[i] = big end redis.call(unpack(t))`,
		big + `local t = {} for i = 1, 1000 do t[i] = big end string.format(("%s"):rep(1000), unpack(t))`,
		big + `local t = {} for i = 1, 1000 do t[i] = big end struct.pack(("s"):rep(1000), unpack(t))`,
		doubled + `return t`,
		doubled + `cjson.encode(t)`,
		doubled + `cmsgpack.pack(t)`,
		`cjson.decode("[" .. ("[],"):rep(1e5) .. "1]")`,
		`cmsgpack.unpack("\220\255\255" .. ("\144"):rep(65535))`,
	} {
		if reply, err := execute(t, source, small); !errors.Is(err, ErrMemory) || reply != "" {
			t.Errorf("%s: got %.80q, %v", source, reply, err)
		}
	}
}

func TestGarbageAndSharingAreFree(t *testing.T) {
	for _, source := range []string{
		`local s = "" for i = 1, 2000 do s = s .. "0123456789" end return 1`,
		`for i = 1, 20000 do local t = {i, {a = i}} end return 1`,
		`local big, t = ("x"):rep(1e5), {} for i = 1, 100 do t[i] = big local garbage = big .. i end return 1`,
		`local t = {} for i = 1, 100 do t[i * 500000] = true end return 1`,
	} {
		if reply, err := execute(t, source, small); reply != ":1\r\n" {
			t.Errorf("%s: got %q, %v", source, reply, err)
		}
	}
}

func TestHostStopCannotBeCaught(t *testing.T) {
	in, host := small, new(echoHost)
	in.Host = host
	if _, err := execute(t, `pcall(redis.pcall, "stop") redis.call("more")`, in); !errors.Is(err, ErrHost) || host.calls != 1 {
		t.Errorf("got %v after %d calls", err, host.calls)
	}
}

func TestRecursionIsAnError(t *testing.T) {
	for _, source := range []string{
		`local function f() f() end f()`,
		`local function f() assert(pcall(f)) end f()`,
		`local function f() coroutine.wrap(f)() end f()`,
		`local t = setmetatable({}, {__index = function(t, k) return t[k + 1] + 1 end}) return t[2]`,
		`local function f() return (("x"):gsub(".", f)) end f()`,
		`return ("a"):rep(1e4):match(("a?"):rep(1e4))`,
		`cmsgpack.unpack(("\145"):rep(1e5))`,
	} {
		if reply, err := execute(t, source, Invocation{Time: time.Minute, Memory: 64 << 20}); !strings.HasPrefix(reply, "-ERR ") {
			t.Errorf("%s: got %.80q, %v", source, reply, err)
		}
	}
}

func TestCompilerLimits(t *testing.T) {
	for source, want := range map[string]string{
		"return " + strings.Repeat("not ", 100_000) + "1":                 "too many syntax levels",
		strings.Repeat("f(function() end) ", 3000):                        "too many functions",
		"return {" + strings.Repeat("1,", 30_000) + "}":                   "too many items",
		strings.Repeat(" ", MaxSource+1):                                  "longer than 1 MiB",
		"\x1bLuaQ":                                                        "user_script:1:",
		strings.Repeat("if a then end ", 30_000):                          "control structure too long",
		"for i = 1, 2 do " + strings.Repeat("a = a + a ", 40_000) + "end": "control structure too long",
		"return 1\nreturn (":                                              "user_script:2:",
		"local function f() return function() return ... end end":         "cannot use '...'",
	} {
		if _, err := Compile([]byte(source), Script, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", source, err, want)
		}
	}
}

// TestScriptsShareNoState alternates scripts that try to leave a trace with one that looks for it.
func TestScriptsShareNoState(t *testing.T) {
	const observer = `
		local names = {}
		for name, v in pairs(_G) do
			names[#names + 1] = name .. type(v)
			if type(v) == "table" and name ~= "_G" then
				for field, w in pairs(v) do names[#names + 1] = field .. type(w) end
			end
		end
		return {table.concat(names), cjson.encode(1/3), ("a"):upper(), false, #KEYS, #ARGV, getmetatable(1) == nil}`
	want, _ := execute(t, observer, small)
	if !strings.Contains(want, "sha1hexfunction") {
		t.Fatalf("got %q", want)
	}
	var group sync.WaitGroup
	for _, source := range []string{
		`trace = 1`, `KEYS = {1}`, `KEYS[1] = 1 ARGV.trace = 1`, `_G.type = nil`, `rawset(_G, "trace", 1)`, `rawset(redis, "call", 1)`,
		`string.upper = string.lower`, `getmetatable("").__index = {}`, `getmetatable("").__index.upper = nil`,
		`setmetatable(1, {})`, `setmetatable(_G, nil)`, `setmetatable(cjson.null, {})`, `getmetatable(_G).__index = nil`,
		`table.insert(table, 1)`, `function math.trace() end`, `loadstring("trace = 1")()`, `local t = setmetatable({}, {__newindex = bit}) t.trace = 1`,
		`cjson.encode_number_precision(3)`, `redis.setresp(3)`, `redis.call("stop")`, `pcall(function() ("x"):rep(1e9) end)`,
	} {
		group.Go(func() {
			_, _ = execute(t, source, small) // most of them fail
			if got, err := execute(t, observer, small); got != want {
				t.Errorf("after %s: got %q, %v", source, got, err)
			}
		})
	}
	group.Wait()
}

func TestNoAccessToTheSystem(t *testing.T) {
	for _, name := range strings.Fields("io debug package require module dofile loadfile print channel getfenv setfenv newproxy") {
		if reply, _ := execute(t, "return "+name, small); !strings.Contains(reply, "nonexistent global variable '"+name+"'") {
			t.Errorf("%s: got %q", name, reply)
		}
	}
	if reply, _ := execute(t, "local names = {} for name in pairs(os) do names[#names+1] = name end return names", small); reply != "*1\r\n$5\r\nclock\r\n" {
		t.Errorf("os has %q", reply)
	}
}

func BenchmarkRun(b *testing.B) {
	for name, source := range map[string]string{
		"empty":   `return 1`,
		"command": `return redis.call("get", KEYS[1] .. ":" .. ARGV[1])`,
		"json":    `local job = cjson.decode('{"id":12,"name":"mail","args":[1,2,3]}') job.tries = 1 return cjson.encode(job)`,
		"loop":    `local t = {} for i = 1, 1000 do t[i] = i * 2 end return t[1000]`,
	} {
		b.Run(name, func(b *testing.B) {
			p, err := Compile([]byte(source), Script, nil)
			if err != nil {
				b.Fatal(err)
			}
			in, words := small, [][]byte{[]byte("word")}
			in.Keys, in.Args, in.Host = words, words, new(echoHost)
			var out resp.Writer
			b.ReportAllocs()
			for b.Loop() {
				if out.B = out.B[:0]; p.Run(in, &out) != nil || out.B[0] == '-' {
					b.Fatalf("%s", out.B)
				}
			}
		})
	}
}

// The smallest objects take the most memory for a byte of JSON.
func BenchmarkDecodeLargeJSON(b *testing.B) {
	for _, element := range []string{`{"a":1}`, `{"id":12345,"name":"mail","args":[1,2,3]}`} {
		b.Run(element, func(b *testing.B) {
			in := Invocation{Time: time.Minute, Memory: 512 << 20, Args: [][]byte{jsonArray(element, 6_400_000)}}
			b.ReportAllocs()
			for b.Loop() {
				if reply, err := execute(b, "return #cjson.decode(ARGV[1])", in); err != nil {
					b.Fatal(reply, err)
				}
			}
		})
	}
}

func jsonArray(element string, bytes int) []byte {
	return []byte("[" + strings.Repeat(element+",", bytes/(len(element)+1)) + element + "]")
}

func TestSmallJSONObjectsFitInto80TimesTheirText(t *testing.T) {
	const size = 200_000
	for _, element := range []string{`{"a":1}`, `{"a":1,"b":2}`, `{"a":{"b":1}}`, `[]`, `{}`, `1`} {
		in := Invocation{Time: time.Minute, Memory: 80 * size, Args: [][]byte{jsonArray(element, size)}}
		if reply, err := execute(t, "local t = cjson.decode(ARGV[1]) return #t", in); reply != fmt.Sprintf(":%d\r\n", size/(len(element)+1)+1) {
			t.Errorf("%s: got %q, %v", element, reply, err)
		}
	}
}
