package redisserver

import (
	"bytes"

	"pegasus/engine/redis"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/resp"
)

// Libraries of functions are records beside the loaded scripts. In the single layout the primary
// of a call reads them itself. Otherwise the request carries the library, which the server caches
// for a lease, and a change of libraries is acknowledged only after all leases have ended.

func init() {
	call := handler{check: gatedBy(clusterversion.RedisFunctions), run: callFunction, queue: queueFunction, mayBatch: true}
	registerHandlers(map[string]handler{
		"fcall":    call,
		"fcall_ro": call,
		"function": {check: gatedBy(clusterversion.RedisFunctions), run: functionCommand, queue: functionCommand},
	})
}

// functionCommand sends FUNCTION to the primary of the libraries, as a command with their key.
func functionCommand(c *Conn, cmd *command) verdict {
	if problem := redis.CheckFunction(cmd.words[1:]); problem != "" {
		return verdict(problem)
	}
	stored := *cmd
	stored.words, stored.raw = storeCommand(redis.ScriptFunction, cmd.words[1:]), nil
	stored.Command = redis.Find(stored.words[0])
	stored.placement, _ = stored.Place(c.db.layout, stored.words)
	if !cmd.inTransaction {
		scriptUse{changesLibraries: cmd.isWrite}.start(c, c.prepareCommandCall(&stored), true)
		return proceed
	}
	t := c.transaction
	if v := t.placeCommand(&stored, c.db.layout); v != proceed {
		return c.confirmRefusal(v)
	}
	t.scripts.changesLibraries = t.scripts.changesLibraries || cmd.isWrite
	return queueForPrimary(c, &stored)
}

func callFunction(c *Conn, cmd *command) verdict {
	if c.scriptMustWait(cmd) {
		return postpone
	}
	use, s, name := scriptUse{runsScript: true}, &c.scripts, cmd.words[1]
	// In the single layout the lookup only shows whether the function asks questions.
	found, ready := s.leasedLibrary(name)
	if !ready || s.isActive {
		found, ready = s.awaitLookup(cmd.words, func(done func(scriptResult)) { s.fetchLibrary(name, done) })
	}
	use.mayAsk = found.mayAsk
	switch {
	case !ready:
		return postpone
	case found.failure != nil:
		return verdict(found.failure[1 : len(found.failure)-2])
	case len(found.text) == 0:
		return redis.FunctionNotFound
	case !c.db.layout.Single:
		use.answers = redis.FunctionQuestion(name).AppendAnswer(nil, found.text)
	}
	return c.startScript(cmd, use)
}

// queueFunction leaves the lookup to EXEC, because the library may change until then.
func queueFunction(c *Conn, cmd *command) verdict {
	use := &c.transaction.scripts
	if len(use.functions) < maxQuestions {
		if use.functions == nil {
			use.functions = map[scriptID][]byte{}
		}
		use.functions[c.scripts.functionID(cmd.words[1])] = bytes.Clone(cmd.words[1])
	}
	use.runsScript = true
	return queueForPrimary(c, cmd)
}

// functionID returns the cache key for the library of a function. No script has it, since the keys
// of scripts have no capital letters.
func (s *scriptFinder) functionID(name []byte) scriptID {
	id, _ := s.id([]byte(redis.ScriptSHA(bytes.ToLower(name))))
	id.sha[0] = 'F'
	return id
}

// leasedLibrary returns the library of a function if the cache has it and its lease lasts.
func (s *scriptFinder) leasedLibrary(function []byte) (found scriptResult, ok bool) {
	entry, cached := s.cache.get(s.functionID(function))
	return entry.result(), cached && s.cache.now() < entry.leaseEnd
}

// fetchLibrary reads the library of a function. Its text is empty if there is none. Unlike for a
// script, an entry whose lease cannot be renewed is not used.
func (s *scriptFinder) fetchLibrary(function []byte, done func(scriptResult)) {
	id, until := s.functionID(function), s.leaseEnd()
	entry, _ := s.cache.get(id)
	s.sendOperation(s.conn.server.Limits.Reply, func(reply []byte, _ bool) {
		switch stored, _, _ := resp.Cut(reply); {
		case stored.IsError():
			done(scriptResult{failure: reply})
			return
		case stored.IsNull():
			s.cache.forget(id)
			done(scriptResult{})
			return
		case stored.Kind == '$':
			entry = newCachedScript(stored.Text, until)
			entry.sha = redis.ScriptSHA(entry.source)
		}
		entry.leaseEnd = until
		s.cache.put(id, entry)
		done(entry.result())
	}, redis.ScriptLibrary, function, []byte(entry.sha))
}
