//go:build system

package script

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

var (
	programCount = flag.Uint64("programs", 500, "the number of generated programs to compare with Redis")
	firstSeed    = flag.Uint64("first-program", 0, "the seed of the first generated program")
)

// rivals runs scripts here and in a real Redis.
type rivals struct {
	t     *testing.T
	redis *redistest.Conn
}

func newRivals(t *testing.T) rivals { return rivals{t, redistest.Dial(t, redistest.StartNewest(t))} }

// run returns both replies. The script is an argument, so that neither side caches it.
func (r rivals) run(source string) (got, want string) {
	const loader = "return assert(loadstring(ARGV[1], '=program'))()"
	r.redis.Send(resp.AppendCommand(nil, []byte("eval"), []byte(loader), []byte("0"), []byte(source)))
	got, err := execute(r.t, loader, Invocation{Args: [][]byte{[]byte(source)}, Time: time.Minute, Memory: 64 << 20})
	if err != nil {
		got = err.Error()
	}
	return got, r.redis.Reply()
}

// list returns both results of the function f, which definition declares, for each of args.
func (r rivals) list(definition string, args []string) (got, want []string) {
	ours, theirs := r.run(definition + " return {f(" + strings.Join(args, "), f(") + ")}")
	texts := func(reply string) (list []string) {
		array, _ := resp.Decode([]byte(reply))
		if len(array.Items) != len(args) {
			r.t.Fatalf("%s: %.100q", definition, reply)
		}
		for _, item := range array.Items {
			list = append(list, string(item.Text))
		}
		return list
	}
	return texts(ours), texts(theirs)
}

func program(lines []string) string { return prelude + strings.Join(lines, "\n") + epilogue }

// shrink removes lines from a program as long as the replies differ. The lines that end a loop stay.
func (r rivals) shrink(lines []string) []string {
	for width := 12; width > 0; width-- {
		for i := 0; i+width <= len(lines); i++ {
			if strings.Contains(strings.Join(lines[i:i+width], ""), "tick()") {
				continue
			}
			fewer := slices.Concat(lines[:i], lines[i+width:])
			if got, want := r.run(program(fewer)); want[0] != '-' && got != want {
				lines, i = fewer, i-1
			}
		}
	}
	return lines
}

func TestGeneratedProgramsAgreeWithRedis(t *testing.T) {
	t.Parallel()
	r, failures, errors := newRivals(t), 0, uint64(0)
	for seed := *firstSeed; seed < *firstSeed+*programCount && failures < 8; seed++ {
		lines := generate(seed)
		switch got, want := r.run(program(lines)); {
		case want[0] == '-' && got[0] == '-':
			errors++
		case got != want:
			failures++
			lines = r.shrink(lines)
			got, want = r.run(program(lines))
			t.Errorf("program %d:\n%s\n got %q\nwant %q", seed, strings.Join(lines, "\n"), got, want)
		}
	}
	t.Logf("%d programs failed on both sides", errors)
	if errors > *programCount/20 {
		t.Error("too many programs fail on both sides, which proves little")
	}
}

// The C library itself misses the nearest number in about one case of a thousand.
func TestPowersAndLogarithmsAgreeWithRedis(t *testing.T) {
	t.Parallel()
	r, random := newRivals(t), rand.New(rand.NewPCG(1, 0))
	const count = 2000
	for _, call := range []string{"x ^ y", "x ^ math.floor(y)", "(1 + x / 1e9) ^ (y * 1e4)", "math.exp(y * 10)", "math.log(x)", "math.log(1 + y / 1e6)"} {
		var args []string
		for range count {
			args = append(args, fmt.Sprint(math.Exp(random.NormFloat64()*3), ",", random.NormFloat64()*10))
		}
		got, want := r.list("local function f(x, y) return string.format('%.17g', "+call+") end", args)
		neighbors := 0
		for i := range count {
			a, _ := strconv.ParseFloat(got[i], 64)
			b, _ := strconv.ParseFloat(want[i], 64)
			if math.Nextafter(a, b) != b {
				t.Errorf("%s: got %v, want %v", call, a, b)
			} else if a != b {
				neighbors++
			}
		}
		t.Logf("%s: %d of %d results differ in the last bit", call, neighbors, count)
		if neighbors > count/200 {
			t.Fail()
		}
	}
}

// For a few numbers Redis prints more digits than necessary.
func TestNumericArgumentsAgreeWithRedis(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	var numbers []string
	for range 5000 {
		numbers = append(numbers, fmt.Sprintf("%de%d", random.Int64N(1<<random.IntN(55))*int64(1-2*random.IntN(2)), random.IntN(50)-30))
	}
	got, want := newRivals(t).list("local function f(n) return redis.call('echo', n) end", numbers)
	longer := 0
	for i := range got {
		a, _ := strconv.ParseFloat(got[i], 64)
		if b, _ := strconv.ParseFloat(want[i], 64); a != b || got[i] != want[i] && len(want[i]) < 16 {
			t.Errorf("%s: got %s, want %s", numbers[i], got[i], want[i])
		} else if got[i] != want[i] {
			longer++
		}
	}
	t.Logf("%d of %d texts differ", longer, len(got))
	if longer > len(got)/50 {
		t.Fail()
	}
}

func TestKnownDefectsOfTheInterpreterAreAvoided(t *testing.T) {
	t.Parallel()
	r := newRivals(t)
	const objects = `local t = cjson.decode('[' .. ('{"a":1,"b":2},'):rep(40) .. '{"a":1,"a":2},{"b":1,"a":2},{}]') `
	for _, source := range []string{
		// Loops that begin with a jump.
		`local n = 0 for _ in ipairs({1, 2}) do if false then n = 10 end n = n + 1 end return n`,
		`local n = 0 for _ in ipairs({1, 2}) do break end return n`,
		`local n = 0 repeat if nil then n = 10 end n = n + 1 until n > 2 return n`,
		`local n = 0 while true do if false then n = 10 end n = n + 1 if n > 2 then break end end return n`,
		`local n = 0 while (false or n) < 3 do n = n + 1 end return n`,

		`local x = tonumber('5') return {tostring(x - x % 0.01), tostring(5 - 5 % 0.01), -6 % 3 .. '', 5 % math.huge .. ''}`,
		`local h = 2166136261 for i = 1, 10 do h = (h * 16777619 + i) % 1000000007 end return h`,
		`return {8 ^ (1/3), 27 ^ (1/3), math.pow(1000, 1/3), math.log(8) / math.log(2), math.log10(1000), '2' ^ '10'}`,
		`local t = {} for i = -320, 310 do t[#t + 1] = string.format('%.15g %.17g', 10 ^ i, 2 ^ (3 * i)) end return t`,
		`local t = {} for i = -22, 22 do t[#t + 1] = string.format('%.17g %.17g', 10 ^ i, math.log10(10 ^ i)) end return t`,
		`local t, v = {}, {0, 1, -1, 0.5, -2, 3, 1e308, 1/0, -1/0} for _, x in ipairs(v) do
			t[#t + 1] = math.log(math.abs(x)) .. ' ' .. math.exp(x) .. ' ' .. math.log10(math.abs(x))
			for _, y in ipairs(v) do t[#t + 1] = x ^ y .. ' ' .. x % y end end return t`,
		`return #setmetatable({1, 2}, {__len = function() return 7 end})`,
		`local t = {} for _, n in ipairs({1e-7, 1e-5, 0.00012345678, 1.5e-10, 1e15, 2^62, 2^63, 1e19, 1e22, 1e100, 0.1 + 0.2,
			1234.1234567, 12345.1234567, 1700000000.123, 1700000000.1234567, -1e-7, 5e-324, 1/0}) do t[#t + 1] = redis.call('echo', n) end return t`,

		// Objects with the same keys share them.
		objects + `t[30].c, t[31].a, t[32].b, t[33][5] = 3, nil, 4, 5 t[31].a = 6 t[34].a = nil
			local r = {} for i = 29, #t do local n = 0 for k, v in pairs(t[i]) do n = n + v * tostring(k):byte() end r[#r + 1] = n end return r`,
	} {
		if got, want := r.run(source); got != want || want[0] == '-' {
			ours, theirs := strings.Fields(got), strings.Fields(want)
			for len(ours) > 8 && len(theirs) > 8 && ours[0] == theirs[0] {
				ours, theirs = ours[1:], theirs[1:]
			}
			t.Errorf("%s\n got %.200s\nwant %.200s", source, strings.Join(ours, " "), strings.Join(theirs, " "))
		}
	}
}
