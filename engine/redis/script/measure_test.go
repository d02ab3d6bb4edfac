package script

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
)

// compileCost compiles a source, and returns the bytes that were reserved and allocated after that.
func compileCost(source string) (reserved, allocated int, err error) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err = new(Program).compile(source, "user_script", func(bytes int) error {
		reserved = bytes
		runtime.ReadMemStats(&before)
		return nil
	})
	runtime.ReadMemStats(&after)
	return reserved, int(after.TotalAlloc - before.TotalAlloc), err
}

// openers leave the parser's stack deeper each time that they are repeated after a beginning.
var openers = [][2]string{
	{"return ", "a^"}, {"return ", "a.."}, {"return ", "- "}, {"return ", "#"}, {"return ", "not "}, {"return ", "a^-"},
	{"return ", "("}, {"return ", "{"}, {"return ", "a["}, {"return ", "f("}, {"return ", "a:f(a,"}, {"return ", "{a,a="},
	{"return ", "a..f(a,a).."}, {"return ", "a^{a=a}^"}, {"return ", "a..function() a=a end.."}, {"return ", "a or a and a<a+a*("},
	{"", "do "}, {"", "if a then "}, {"", "if a then elseif a then else "}, {"", "while a do "}, {"", "repeat "},
	{"", "for a=a,a,a do "}, {"", "for a in a do "}, {"", "function a() "}, {"", "repeat until function() "},
	{"", "for a=a,a,function() "}, {"", "a,a=a,function() "},
}

func TestDeepSourceIsRefusedBeforeParsing(t *testing.T) {
	for _, o := range openers {
		source := o[0] + strings.Repeat(o[1], (MaxSource-len(o[0]))/len(o[1]))
		_, allocated, err := compileCost(source)
		if err == nil || !strings.Contains(err.Error(), tooManyLevels) || allocated > 16<<20 {
			t.Errorf("%q: %v after %d bytes", o[1], err, allocated)
		}
	}
}

func TestLongFlatSourceIsNotDeep(t *testing.T) {
	for _, statement := range []string{
		"a=-a..a ", "f(-a)", "f{-a}", "local a=#a ", "if not a then end ", "while -a do end ", "repeat until -a ", "for a in -a do end ",
	} {
		_, tooDeep := measureSource(strings.Repeat(statement, 2*maxDepth))
		if tooDeep != 0 {
			t.Errorf("%q is too deep", statement)
		}
	}
	reply, err := execute(t, "local a = 'x' return #("+strings.Repeat("a..", 4000)+"a)", Invocation{Time: time.Minute, Memory: 64 << 20})
	if reply != ":4001\r\n" {
		t.Errorf("a long concatenation: %q, %v", reply, err)
	}
}

func TestCompilerAllocatesAtMostTwiceWhatItReserves(t *testing.T) {
	sources := []string{"", "return 1", "return '" + strings.Repeat("x", 100_000) + "'"}
	for _, o := range openers {
		for _, n := range []int{300, 1200, 9000} {
			sources = append(sources, o[0]+strings.Repeat(o[1], n))
		}
	}
	for _, statement := range []string{
		"a=a ", "a,a=a ", "a,a,a,a,a,a,a,a,a,a,a,a=a ", "a.a,a.a=a ", "a.a=a ", "a[a]=a[a]", "f()", "f''", "f{}", "f{a}", "f{a,a=a}", "f{[a]=a}",
		"a:f()", "a=#a%a^a ", "a=a..a ", "a=a<a ", "a=a or a and a ", "a=-a+1 ", "do end ", "do local a end ", "if a then end ", "while a do end ",
		"repeat until a ", "for a=a,a do end ", "for a in a do end ", "function a:f()end ", "a=function(...)end ", "while a do f(function()end)end ",
	} {
		sources = append(sources, strings.Repeat(statement, 900), strings.Repeat(statement, 9000))
	}
	var constants strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&constants, "a%d=%d ", i, i)
	}
	for _, source := range append(sources, constants.String(), "return a"+strings.Repeat("+a", 20_000)) {
		reserved, allocated, _ := compileCost(source)
		if reserved > 0 && allocated > 2*reserved {
			t.Errorf("%.30q of %d bytes: %d bytes allocated, %d reserved", source, len(source), allocated, reserved)
		}
	}
}

func TestLoadstringReservesForTheCompiler(t *testing.T) {
	const source = `return type(loadstring(("a=a "):rep(20000)))`
	in := Invocation{Time: time.Minute, Memory: 64 << 20, Reserve: func(bytes int) bool { return bytes < 12<<20 }}
	_, err := execute(t, source, in)
	if !errors.Is(err, ErrReserve) {
		t.Errorf("without memory: %v", err)
	}
	in.Reserve = nil
	reply, err := execute(t, source, in)
	if reply != "$8\r\nfunction\r\n" {
		t.Errorf("with memory: %q, %v", reply, err)
	}
}
