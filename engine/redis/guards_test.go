package redis

import (
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// unguarded has the internal commands that any native client may send, each with the public command
// that has the same power and needs the same permissions.
var unguarded = map[string]string{
	FirstOf: "blpop", IfStill: "eval", Watched: "watch", streamPin: "xread", NotifyFlags: "config", ScriptStore: "script",
	keystore.KeyScan: "scan", KeyScanAt: "scan", KeyScanResume: "scan", keystore.KeyCheck: "dump",
	keystore.KeyCount: "dbsize", keystore.KeyEstimate: "dbsize",
	keystore.KeyWrite: "restore", keystore.StreamRestore: "restore",
}

func TestEveryInternalCommandIsGuardedOrHarmless(t *testing.T) {
	for _, c := range Commands() {
		public, listed := unguarded[c.Name]
		switch {
		case c.Group == "" && listed == c.Has(guards):
			t.Errorf("%s needs either a guard among its flags, or an entry in unguarded", c.Name)
		case listed && FindPublic([]byte(public)) == nil:
			t.Errorf("%s is compared with %s, which is no public command", c.Name, public)
		case c.Has(guards) && (c.Group != "" || !c.Write || c.writesIf != nil):
			t.Errorf("%s must be internal and always write, or a script or a REDIS_READ escapes its guard", c.Name)
		case c.Write && c.run != nil && c.Route == ToTable && !c.Has(Flushes):
			t.Errorf("%s writes a whole table regardless of redis.flush", c.Name)
		}
	}
}

// guardedCalls returns a call of each command with a guard.
func guardedCalls() map[*Command]string {
	calls := map[*Command]string{}
	for _, c := range commands {
		if c.Has(guards) {
			calls[c] = strings.ToUpper(c.Name) + strings.Repeat(" k", max(c.Arity, -c.Arity)-1)
		}
	}
	return calls
}

func TestInspectorFindsGuardedCommandsInEveryEncoding(t *testing.T) {
	var in Inspector
	for cmd, line := range guardedCalls() {
		crossTag := request(t, true, "set a 1", line, "set b 1")
		crossTag.CrossTag = true
		for form, req := range map[string]*proto.RedisRequest{
			"alone":              request(t, false, line),
			"in upper case":      request(t, false, strings.ToUpper(line)),
			"transaction":        request(t, true, Watched+" k digest", "set k v", line, line),
			"across hash tags":   crossTag,
			"inline":             {Commands: []byte(line + "\r\n")},
			"inline, quoted":     {Commands: []byte(`"` + strings.Replace(line+" ", " ", `" `, 1) + "\n")},
			"after an empty one": {Commands: []byte("*0\r\n\r\n" + line + "\r\n"), Together: true},
			"before garbage":     {Commands: append(request(t, false, line).Commands, "*x"...)},
		} {
			found := in.Guarded(req.AppendArgs(nil))
			if len(found) != 1 || found[0] != cmd {
				t.Errorf("%s, %s: found %d commands", line, form, len(found))
			}
		}
	}
}

func TestInspectionOfOrdinaryWritesAllocatesNothing(t *testing.T) {
	var in Inspector
	for _, req := range []*proto.RedisRequest{request(t, false, "set wipe wipe"), request(t, true, "set k v", "del k")} {
		args := req.AppendArgs(nil)
		allocations := testing.AllocsPerRun(10, func() {
			if in.Guarded(args) != nil {
				t.Errorf("%q has a guard", req.Commands)
			}
		})
		if allocations != 0 {
			t.Errorf("%q: %v allocations", req.Commands, allocations)
		}
	}
}

func TestGuardedCommandsDoNotRunWithinOthers(t *testing.T) {
	for cmd, line := range guardedCalls() {
		call := "redis.call('" + strings.Join(strings.Fields(line), "','") + "')"
		for _, outer := range []string{IfStill + " k 1 v " + line, FirstOf + " " + cmd.Name + " k", `eval "return ` + call + `" 1 k`} {
			b := newBench(t)
			b.do("set k v")
			reply := b.do(outer)
			if !strings.Contains(strings.ToLower(reply), "unknown") || b.do("get k") != "$1 v" {
				t.Errorf("%s: %s", outer, reply)
			}
		}
		b := newBench(t)
		b.work.ReadOnly = true
		reply, _ := resp.Decode([]byte(b.run(request(t, false, line))))
		if string(reply.Text) != readOnly {
			t.Errorf("%s in a REDIS_READ: %s", line, reply.Text)
		}
	}
}

func TestScriptFlushesOnlyWithAnAnswerThatIsGuarded(t *testing.T) {
	b := newBench(t)
	b.env.RedisSingle = true
	run := func(source string, answers []byte) (reply string, guarded []*Command) {
		req := &proto.RedisRequest{HashKey: keystore.Layout{Single: true}.HashKey(nil), Commands: evalCommand("eval", source, "0"), Answers: answers}
		return b.run(req), new(Inspector).Guarded(req.AppendArgs(nil))
	}
	const flush, count = "redis.call('flushdb', 'async') return redis.call('dbsize')", "return redis.call('dbsize')"
	run("redis.call('set', 'k', 'v')", nil)
	reply, guarded := run(flush, nil)
	question, asked := QuestionIn([]byte(reply))
	if keys, _ := run(count, nil); !asked || guarded != nil || keys != ":1\r\n" {
		t.Fatalf("without an answer: %q, and %q keys", reply, keys)
	}
	answers := question.AppendAnswer(nil, nil)
	if reply, _ = run("return redis.call('flushdb', 'later')", answers); !strings.Contains(reply, syntaxError) {
		t.Errorf("with a wrong option: %q", reply)
	}
	reply, guarded = run(flush, answers)
	if reply != ":0\r\n" || len(guarded) != 1 || !guarded[0].Has(Flushes) {
		t.Errorf("with an answer: %q, and %d guarded commands", reply, len(guarded))
	}
}

func TestScriptCannotAskToRunAgain(t *testing.T) {
	reply := newBench(t).run(&proto.RedisRequest{Commands: evalCommand("eval", "return redis.error_reply(ARGV[1])", "0", leavesHashTag)})
	if !strings.Contains(reply, leavesHashTag) || NeedsCrossTag([]byte(reply)) {
		t.Errorf("got %q", reply)
	}
}
