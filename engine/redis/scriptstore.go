package redis

import (
	"bytes"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/script"
)

// ScriptStore is the internal command for the loaded scripts and libraries of a table:
//
//	scriptstore SCRIPTSKEY OPERATION ARGUMENT ...
//
// Each script is a record under the hash key of ScriptsKey.
const (
	ScriptStore = "scriptstore"
	ScriptsKey  = keystore.ScriptsKey
)

// The operations of ScriptStore. The first three compile a source and reply with its SHA-1.
const (
	ScriptLoad   = "load"   // stores it until ScriptFlush
	ScriptKeep   = "keep"   // stores it for keptScriptSeconds, unless it is loaded
	ScriptCheck  = "check"  // does not store it
	ScriptGet    = "get"    // replies with the source of a SHA-1, or null
	ScriptStatus = "status" // replies with an array of the states of SHA-1s
	ScriptFlush  = "flush"

	ScriptFunction = "function" // takes the arguments of FUNCTION
	// ScriptLibrary takes a function and a SHA-1. It replies with the source of the function's
	// library, with OK if that has the SHA-1, or with null.
	ScriptLibrary = "library"
)

// The states in the reply to ScriptStatus.
const (
	ScriptAbsent   = 0
	ScriptStored   = 1
	ScriptExpiring = 2 // ScriptKeep should be repeated if the script is still used
)

// keptScriptSeconds is the lifetime of a script that only EVAL has stored. Some applications
// generate a new script for each call.
const keptScriptSeconds = 24 * 60 * 60

func init() {
	register([]Command{{Name: ScriptStore, Arity: -3, Write: true, Keys: one, run: scriptStore, writesIf: func(words [][]byte) bool {
		if len(words) < 3 {
			return false
		}
		operation := string(words[2])
		return operation == ScriptLoad || operation == ScriptKeep || operation == ScriptFlush ||
			operation == ScriptFunction && changesLibraries(words[3:])
	}}})
}

func scriptStore(c *call) {
	switch operation, args := string(c.words[2]), c.words[3:]; {
	case operation == ScriptFlush:
		c.RemoveScripts()
		c.Out.Status("OK")
	case operation == ScriptStatus:
		c.Out.Array(len(args))
		for _, sha := range args {
			c.Out.Int(c.scriptStatus(sha))
		}
	case operation == ScriptFunction && len(args) > 0:
		manageLibraries(c, args)
	case operation == ScriptLibrary && len(args) == 2:
		if source := c.libraryOf(args[0]); len(source) == 0 {
			c.Out.Null()
		} else if script.SHA(source) == string(args[1]) {
			c.Out.Status("OK")
		} else {
			c.Out.Bulk(source)
		}
	case len(args) != 1:
		c.fail(syntaxError)
	case operation == ScriptGet:
		if v, exist := c.Script(args[0]); exist {
			c.Out.Bulk(v.User)
		} else {
			c.Out.Null()
		}
	default:
		c.storeScript(operation, args[0])
	}
}

func (w *Work) scriptStatus(sha []byte) int64 {
	switch v, exist := w.Script(sha); {
	case !exist:
		return ScriptAbsent
	case v.Expire != 0 && v.Expire < w.Env.NowEpoch+keptScriptSeconds/2:
		return ScriptExpiring
	}
	return ScriptStored
}

func (c *call) storeScript(operation string, source []byte) {
	p := c.compiled(source, script.Script)
	if p == nil {
		return
	}
	sha := []byte(p.Name)
	old, exist := c.Script(sha)
	loaded := exist && old.Expire == 0 && bytes.Equal(old.User, source)
	switch {
	case loaded:
	case operation == ScriptLoad:
		c.PutScript(sha, source, 0)
	case operation == ScriptKeep:
		c.PutScript(sha, source, max(old.Expire, c.Env.NowEpoch+keptScriptSeconds))
	}
	c.Out.Text(p.Name)
}

// ScriptSHA returns the name of a script.
func ScriptSHA(source []byte) string { return script.SHA(source) }
