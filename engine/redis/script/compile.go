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

// Program is a compiled script. It is immutable and may run on several goroutines at once.
type Program struct {
	SHA string
	// Shebang reports whether the script declares its flags in a "#!lua" line.
	Shebang bool
	// NoWrites and NoCluster are the flags no-writes and no-cluster.
	NoWrites, NoCluster bool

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

// programs caches compiled scripts by source, which is cheaper to hash than with SHA-1.
var programs = struct {
	sync.RWMutex
	bySource    map[string]*Program
	size, limit int
}{bySource: map[string]*Program{}, limit: maxCachedBytes}

const maxCachedBytes = 64 << 20

// LimitCache lowers the limit of the process's cache of compiled scripts, and returns its size.
func LimitCache(bytes int) (size int) {
	programs.Lock()
	defer programs.Unlock()
	programs.limit = min(bytes, maxCachedBytes)
	return programs.size
}

// Cached returns the program for a source if it is already compiled, or nil.
func Cached(source []byte) *Program {
	programs.RLock()
	defer programs.RUnlock()
	return programs.bySource[string(source)]
}

// Compile compiles a script and caches the result. The error's text is that of Redis, without the
// error code.
func Compile(source []byte) (*Program, error) {
	p, text := &Program{SHA: SHA(source)}, string(source)
	body, err := p.readShebang(text)
	if err != nil {
		return nil, err
	}
	if err := p.compile(body, "user_script"); err != nil {
		return nil, fmt.Errorf("%s: %w", "Error compiling script (new function)", err)
	}
	programs.Lock()
	defer programs.Unlock()
	if known := programs.bySource[text]; known != nil {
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
	programs.bySource[text] = p
	return p, nil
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
			switch flag {
			case "no-writes":
				p.NoWrites = true
			case "no-cluster":
				p.NoCluster = true
			case "", "allow-oom", "allow-stale", "allow-cross-slot-keys":
			default:
				return "", replyError("Unexpected flag in script shebang: " + flag)
			}
		}
	}
	return source[len(line):], nil
}

// functionBytes is the memory that gopher-lua reserves for each compiled function.
const functionBytes = 16 << 10

func (p *Program) compile(source, name string) (err error) {
	if len(source) > MaxSource {
		return errors.New(name + ": the script is longer than 1 MiB")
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
