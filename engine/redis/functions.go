package redis

import (
	"pegasus/engine/redis/script"
	"pegasus/netcore/resp"
)

func init() {
	keys := Keys{First: 2, Counted: true, Optional: true}
	register([]Command{
		{Name: "fcall", Arity: -3, Write: true, Keys: keys, Flags: NoScripts, Group: ScriptGroup, run: callFunction},
		{Name: "fcall_ro", Arity: -3, Keys: keys, Flags: NoScripts, Group: ScriptGroup, run: callFunction},
		{
			Name: "function", Arity: -2, Write: true, Route: ToPort, Flags: Barrier, Group: ScriptGroup,
			writesIf: func(words [][]byte) bool { return changesLibraries(words[1:]) },
			Note:     "LOAD, DELETE, FLUSH, LIST, STATS, KILL, DUMP, RESTORE; for the selected database",
		},
	})
}

// FunctionNotFound is the reply to FCALL for an unknown function.
const FunctionNotFound = script.FunctionNotFound

// libraryOf returns the source of a function's library, or nothing.
func (w *Work) libraryOf(function []byte) (source []byte) {
	if !w.holds([]byte(ScriptsKey)) {
		source, _ = w.ask(FunctionQuestion(function))
		return source
	}
	w.UseHashKey(w.HashKeyOf([]byte(ScriptsKey)))
	if library := w.Libraries().Owner(function); library != "" {
		source = w.Libraries().Source(library)
	}
	return source
}

func callFunction(c *call) {
	source := c.libraryOf(c.words[1])
	if len(source) == 0 {
		c.fail(FunctionNotFound)
		return
	}
	c.withProgram(source, script.Library, func(p *script.Program) {
		c.runScript(func(host *scriptHost, in script.Invocation, out *resp.Writer) error {
			admit := func(flags script.Flags) string { return host.admitFlags(flags, true) }
			return p.Call(string(c.words[1]), admit, in, out)
		})
	})
}
