package redis

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"pegasus/engine/redis/rdb"
	"pegasus/engine/redis/script"
	"pegasus/netcore/clusterversion"
)

// FUNCTION reaches the primary of the libraries as the operation ScriptFunction of ScriptStore.

// functionSubcommand is a subcommand of FUNCTION.
type functionSubcommand struct {
	least, most int // arguments; most is negative if the subcommand checks it
	writes      bool
	run         func(c *call, args [][]byte)
}

var functionSubcommands = map[string]functionSubcommand{
	"load":    {1, -1, true, loadLibrary},
	"restore": {1, -1, true, restoreLibraries},
	"delete":  {1, 1, true, deleteLibrary},
	"flush":   {0, -1, true, flushLibraries},
	"list":    {0, -1, false, listLibraries},
	"stats":   {0, 0, false, libraryStats},
	"dump":    {0, 0, false, func(c *call, _ [][]byte) { c.Out.Bulk(rdb.EncodeLibraries(c.Libraries().Sources())) }},
	"kill":    {0, 0, false, func(c *call, _ [][]byte) { c.fail(NotBusy) }},
	"help":    {0, 0, false, functionHelp},
}

// NotBusy is the reply to SCRIPT KILL and FUNCTION KILL. Redis accepts them only after 5 seconds,
// which no script reaches.
const NotBusy = "NOTBUSY No scripts in execution right now."

// changesLibraries reports whether the arguments of FUNCTION are those of a write.
func changesLibraries(args [][]byte) bool {
	return len(args) > 0 && functionSubcommands[strings.ToLower(string(args[0]))].writes
}

// CheckFunction returns an error reply unless the arguments of FUNCTION begin with a subcommand and
// have its arity.
func CheckFunction(args [][]byte) (problem string) {
	name := strings.ToLower(string(args[0]))
	switch sub, known := functionSubcommands[name]; {
	case !known:
		return "ERR unknown subcommand '" + string(args[0]) + "'. Try FUNCTION HELP."
	case len(args)-1 < sub.least || sub.most >= 0 && len(args)-1 > sub.most:
		return "ERR wrong number of arguments for 'function|" + name + "' command"
	}
	return ""
}

func manageLibraries(c *call, args [][]byte) {
	if err := clusterversion.Require(c.Env.Version, clusterversion.RedisFunctions, "'function'"); err != nil {
		c.fail("ERR " + err.Error())
	} else if problem := CheckFunction(args); problem != "" {
		c.fail(problem)
	} else {
		functionSubcommands[strings.ToLower(string(args[0]))].run(c, args[1:])
	}
}

// library is a library whose functions are known.
type library struct {
	name      string
	source    []byte
	functions []script.Function
}

// openLibraries runs libraries. If ok is false, an error was replied or the evaluation has stopped.
func (c *call) openLibraries(sources [][]byte) (all []library, ok bool) {
	for i, source := range sources {
		c.withProgram(source, script.Library, func(p *script.Program) {
			switch functions, problem, err := p.Functions(c.invocation()); {
			case err != nil:
				c.scriptStopped(err)
			case problem != "":
				c.fail(problem)
			default:
				all = append(all, library{p.Name, source, functions})
			}
		})
		if len(all) == i || c.Stopped() {
			return nil, false
		}
	}
	return all, true
}

// policy is the effect of new libraries on the stored ones.
type policy int

const (
	appendPolicy policy = iota
	replacePolicy
	flushPolicy
)

// repeatsChanges reports whether a change of the libraries may have been made already. Cluster
// clients send it to every primary, and all of those share the libraries.
func (c *call) repeatsChanges() bool { return c.Env.RedisSlots }

// taken reports whether a library cannot be added because of its name.
func (c *call) taken(name string, source []byte, p policy) bool {
	old := c.Libraries().Source(name)
	return p == appendPolicy && old != nil && !(c.repeatsChanges() && bytes.Equal(old, source))
}

// install stores libraries, or replies with an error and returns false.
func (c *call) install(all []library, p policy) bool {
	stored, names, replaced, functions := c.Libraries(), map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, l := range all {
		if names[l.name] || c.taken(l.name, l.source, p) {
			c.fail("ERR Library " + l.name + " already exists")
			return false
		}
		names[l.name] = true
		if stored.Source(l.name) != nil {
			replaced[l.name] = true
		}
	}
	for _, l := range all {
		for _, f := range l.functions {
			name, owner := strings.ToLower(f.Name), stored.Owner([]byte(f.Name))
			if functions[name] || p != flushPolicy && owner != "" && !names[owner] && stored.Source(owner) != nil {
				c.fail("ERR Function " + f.Name + " already exists")
				return false
			}
			functions[name] = true
		}
	}
	if p == flushPolicy {
		stored.Clear()
	} else {
		stored.Remove(replaced)
	}
	for _, l := range all {
		var names []string
		for _, f := range l.functions {
			names = append(names, f.Name)
		}
		stored.Put(l.name, l.source, names)
	}
	return true
}

func loadLibrary(c *call, args [][]byte) {
	p, last := appendPolicy, len(args)-1
	for _, option := range args[:last] {
		p = replacePolicy
		if !isWord(option, "replace") {
			c.fail("ERR Unknown option given: " + string(option))
			return
		}
	}
	if name, err := script.LibraryName(string(args[last])); err == nil && c.taken(name, args[last], p) {
		c.fail("ERR Library '" + name + "' already exists")
	} else if all, ok := c.openLibraries(args[last:]); ok && c.install(all, p) {
		c.Out.Text(all[0].name)
	}
}

func tooManyArguments(subcommand string) string {
	return "ERR unknown subcommand or wrong number of arguments for '" + subcommand + "'. Try FUNCTION HELP."
}

func restoreLibraries(c *call, args [][]byte) {
	p := appendPolicy
	if len(args) > 2 {
		c.fail(tooManyArguments("restore"))
		return
	} else if len(args) == 2 {
		if p = policy(wordIndex(args[1], "append", "replace", "flush")); p < 0 {
			c.fail("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
			return
		}
	}
	c.LeaveLoop()
	if c.Stopped() { // a short payload may expand greatly
		return
	}
	switch sources, err := rdb.DecodeLibraries(args[0]); {
	case errors.Is(err, rdb.ErrFooter):
		c.fail("ERR DUMP payload version or checksum are wrong")
	case errors.Is(err, rdb.ErrNotLibrary):
		c.fail("ERR given type is not a function")
	case err != nil:
		c.fail("ERR can not read the payload: " + err.Error())
	default:
		if all, ok := c.openLibraries(sources); ok && c.install(all, p) {
			c.Out.Status("OK")
		}
	}
}

func deleteLibrary(c *call, args [][]byte) {
	if name := string(args[0]); c.Libraries().Source(name) != nil {
		c.Libraries().Remove(map[string]bool{name: true})
	} else if !c.repeatsChanges() {
		c.fail("ERR Library not found")
		return
	}
	c.Out.Status("OK")
}

func flushLibraries(c *call, args [][]byte) {
	switch {
	case len(args) > 1:
		c.fail(tooManyArguments("flush"))
	case len(args) == 1 && wordIndex(args[0], "sync", "async") < 0:
		c.fail("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
	default:
		c.Libraries().Clear()
		c.Out.Status("OK")
	}
}

func listLibraries(c *call, args [][]byte) {
	var pattern []byte
	withCode, filtered := false, false
	for ; len(args) > 0; args = args[1:] {
		switch {
		case !withCode && isWord(args[0], "withcode"):
			withCode = true
		case filtered || !isWord(args[0], "libraryname"):
			c.fail("ERR Unknown argument " + string(args[0]))
			return
		case len(args) == 1:
			c.fail("ERR library name argument was not given")
			return
		default:
			args, filtered = args[1:], true
			pattern = bytes.ToLower(args[0])
		}
	}
	all, ok := c.openLibraries(slices.DeleteFunc(c.Libraries().Sources(), func(source []byte) bool {
		name, _ := script.LibraryName(string(source))
		return filtered && !c.match(pattern, bytes.ToLower([]byte(name)))
	}))
	if !ok {
		return
	}
	slices.SortFunc(all, func(a, b library) int { return strings.Compare(a.name, b.name) })
	c.Out.Array(len(all))
	for _, l := range all {
		c.describeLibrary(l, withCode)
	}
}

func (c *call) describeLibrary(l library, withCode bool) {
	w := &c.Out
	if withCode {
		w.Map(4)
	} else {
		w.Map(3)
	}
	for _, text := range []string{"library_name", l.name, "engine", "LUA", "functions"} {
		w.Text(text)
	}
	w.Array(len(l.functions))
	for _, f := range l.functions {
		w.Map(3)
		w.Text("name")
		w.Text(f.Name)
		w.Text("description")
		if f.Description != nil {
			w.Text(*f.Description)
		} else {
			w.Null()
		}
		w.Text("flags")
		flags := f.Flags.Names()
		w.Set(len(flags))
		for _, flag := range flags {
			w.Status(flag)
		}
	}
	if withCode {
		w.Text("library_code")
		w.Bulk(l.source)
	}
}

func libraryStats(c *call, _ [][]byte) {
	libraries, functions := c.Libraries().Count()
	w := &c.Out
	w.Map(2)
	w.Text("running_script") // Redis names one only once it counts as busy; see NotBusy
	w.Null()
	w.Text("engines")
	w.Map(1)
	w.Text("LUA")
	w.Map(2)
	w.Text("libraries_count")
	w.Int(libraries)
	w.Text("functions_count")
	w.Int(functions)
}

func functionHelp(c *call, _ [][]byte) {
	lines := []string{
		"FUNCTION <subcommand> [<arg> ...]. Subcommands are:",
		"LOAD [REPLACE] <source>: store a library in the selected database and return its name.",
		"DELETE <library>: delete a library.",
		"FLUSH [ASYNC|SYNC]: delete all libraries of the selected database.",
		"LIST [LIBRARYNAME <pattern>] [WITHCODE]: describe the libraries and their functions.",
		"STATS: count the libraries and functions.",
		"DUMP: return all libraries as one payload.",
		"RESTORE <payload> [APPEND|REPLACE|FLUSH]: store the libraries of a payload.",
		"KILL: always fails, because functions are stopped at their time limit.",
	}
	c.Out.Array(len(lines))
	for _, line := range lines {
		c.Out.Status(line)
	}
}
