package redis

import (
	"bytes"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/script"
)

// ScriptStore is the internal command for the loaded scripts of a table:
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
		return len(words) > 2 && (string(words[2]) == ScriptLoad || string(words[2]) == ScriptKeep || string(words[2]) == ScriptFlush)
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
	p := c.compiled(source)
	if p == nil {
		return
	}
	sha := []byte(p.SHA)
	old, exist := c.Script(sha)
	loaded := exist && old.Expire == 0 && bytes.Equal(old.User, source)
	switch {
	case loaded:
	case operation == ScriptLoad:
		c.PutScript(sha, source, 0)
	case operation == ScriptKeep:
		c.PutScript(sha, source, max(old.Expire, c.Env.NowEpoch+keptScriptSeconds))
	}
	c.Out.Text(p.SHA)
}

// ScriptSHA returns the name of a script.
func ScriptSHA(source []byte) string { return script.SHA(source) }
