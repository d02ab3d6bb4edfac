package script

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

// Program is a compiled script or library. It is immutable and may run on several goroutines at once.
type Program struct {
	// Name is the SHA-1 of a script, or the name of a library.
	Name string
	// Shebang reports whether the script declares its flags in a "#!lua" line.
	Shebang bool
	Flags   Flags

	proto   *lua.FunctionProto
	size    int // estimated bytes in memory
	longest int // length of the longest string constant
}

// MaxSource is the maximum length of a script, in bytes.
const MaxSource = 1 << 20

// SHA returns the name of a script: its SHA-1 digest in hexadecimal.
func SHA(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// Kind says whether a source is a script or a library of functions.
type Kind uint8

// The kinds of sources.
const (
	Script Kind = iota
	Library
)

type programKey struct {
	source string
	kind   Kind
}

// programs caches compiled scripts by source, which is cheaper to hash than with SHA-1.
var programs = struct {
	sync.RWMutex
	bySource    map[programKey]*Program
	size, limit int
}{bySource: map[programKey]*Program{}, limit: maxCachedBytes}

const maxCachedBytes = 64 << 20

// LimitCache lowers the limit of the process's cache of compiled scripts, and returns its size.
func LimitCache(bytes int) (size int) {
	programs.Lock()
	defer programs.Unlock()
	programs.limit = min(bytes, maxCachedBytes)
	return programs.size
}

// Cached returns the program for a source if it is already compiled, or nil.
func Cached(source []byte, kind Kind) *Program {
	programs.RLock()
	defer programs.RUnlock()
	return programs.bySource[programKey{string(source), kind}]
}

// Compile compiles a source and caches the result. The error's text is that of Redis, without the
// error code. reserve, unless nil, is first asked for the memory that compiling needs, and its
// error is wrapped in the result.
func Compile(source []byte, kind Kind, reserve func(bytes int) error) (*Program, error) {
	p, key := new(Program), programKey{string(source), kind}
	compile := p.compileScript
	if kind == Library {
		compile = p.compileLibrary
	}
	if err := compile(key.source, reserve); err != nil {
		return nil, err
	}
	programs.Lock()
	defer programs.Unlock()
	if known := programs.bySource[key]; known != nil {
		return known, nil
	}
	programs.size += p.size
	for other, evicted := range programs.bySource { // in random order
		if programs.size <= programs.limit {
			break
		}
		programs.size -= evicted.size
		delete(programs.bySource, other)
	}
	programs.bySource[key] = p
	return p, nil
}

func (p *Program) compileScript(source string, reserve func(bytes int) error) error {
	body, err := p.readShebang(source)
	if err != nil {
		return err
	}
	if err := p.compile(body, "user_script", reserve); err != nil {
		return fmt.Errorf("%s: %w", "Error compiling script (new function)", err)
	}
	p.Name = SHA([]byte(source))
	return nil
}

func (p *Program) compileLibrary(source string, reserve func(bytes int) error) (err error) {
	if p.Name, err = LibraryName(source); err != nil {
		return err
	}
	if err := p.compile(source[strings.IndexByte(source, '\n'):], "user_function", reserve); err != nil {
		return fmt.Errorf("%s: %w", "Error compiling function", err)
	}
	return nil
}

// replyError is an error whose text is that of a Redis reply.
type replyError string

func (e replyError) Error() string { return string(e) }

// readShebang sets the flags of p and returns the source without them. Line numbers are preserved.
func (p *Program) readShebang(source string) (body string, err error) {
	if !strings.HasPrefix(source, "#!") {
		return source, nil
	}
	line, _, found := strings.Cut(source, "\n")
	if !found {
		return "", replyError("Invalid script shebang")
	}
	words := strings.Fields(line)
	if words[0] != "#!lua" {
		return "", replyError("Unexpected engine in script shebang: " + words[0])
	}
	p.Shebang = true
	for _, option := range words[1:] {
		flags, ok := strings.CutPrefix(option, "flags=")
		if !ok {
			return "", replyError("Unknown lua shebang option: " + option)
		}
		for flag := range strings.SplitSeq(flags, ",") {
			p.Flags |= flagNamed(flag)
			if flag != "" && flagNamed(flag) == 0 {
				return "", replyError("Unexpected flag in script shebang: " + flag)
			}
		}
	}
	return source[len(line):], nil
}

// functionBytes is the memory that gopher-lua reserves for each compiled function.
const functionBytes = 16 << 10

func (p *Program) compile(source, name string, reserve func(bytes int) error) (err error) {
	if len(source) > MaxSource {
		return errors.New(name + ": the script is longer than 1 MiB")
	}
	bytes, tooDeep := measureSource(source)
	if tooDeep != 0 {
		return fmt.Errorf("%s:%d: %s", name, tooDeep, tooManyLevels)
	}
	if reserve != nil {
		err = reserve(bytes)
	}
	if err != nil {
		return err
	}
	defer func() {
		switch problem := recover().(type) {
		case nil:
		case syntaxError:
			err = fmt.Errorf("%s:%d: %s", name, problem.line, problem.text)
		default:
			err = fmt.Errorf("%s: %v", name, problem)
		}
	}()
	chunk, err := parse.Parse(strings.NewReader(source), name)
	if bad, ok := errors.AsType[*parse.Error](err); ok {
		if bad.Pos.Line == parse.EOF {
			bad.Pos.Line, bad.Token = 1+strings.Count(source, "\n"), "<eof>"
		}
		return fmt.Errorf("%s:%d: %s near '%.80s'", name, bad.Pos.Line, bad.Message, bad.Token)
	} else if err != nil {
		return err
	}
	r := rewriter{constants: map[string]bool{}}
	p.proto, err = lua.Compile(r.block(chunk), name)
	if bad, ok := errors.AsType[*lua.CompileError](err); ok {
		return fmt.Errorf("%s:%d: %s", name, max(bad.Line, 1), bad.Message)
	} else if err != nil {
		return err
	}
	r.checkLoops(p.proto)
	p.proto.IsVarArg &^= lua.VarArgNeedsArg // saves a table per run that the script cannot see
	linkOperators(p.proto)
	p.size, p.longest = 4*len(source)+(1+r.functions)*functionBytes, r.longest
	return nil
}
