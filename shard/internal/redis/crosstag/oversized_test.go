package crosstag

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// layoutPair holds the same keys in the spread and the single layout.
type layoutPair struct {
	*rig
	single *mem.Store
}

// onSingle returns the evaluation of a request in the single layout, and the examples counted.
func (p layoutPair) onSingle(commands []byte, together bool) (w *redis.Work, examples []string) {
	env := testEnv()
	env.RedisSingle, env.Watches = true, p.envs[0].Watches
	env.CountOversized = func(example string) { examples = append(examples, example) }
	w = new(redis.Work)
	w.Env, w.Store, w.Tier = &env, p.single, engine.TierAll
	w.Evaluate(&proto.RedisRequest{HashKey: keystore.Layout{Single: true}.HashKey(nil), Commands: commands, Together: together})
	if w.Stopped() || w.Out.B[0] == '-' {
		p.t.Fatalf("single has refused %.80q: %.200q, %v", commands, w.Out.B, w.Err)
	}
	return w, examples
}

// write runs a command on one key in both layouts.
func (p layoutPair) write(words ...[]byte) {
	commands, i := resp.AppendCommand(nil, words...), partitionOf(string(words[1]))
	w, _ := p.onSingle(commands, false)
	flush(p.t, w, p.single)
	w = p.work(i)
	w.Evaluate(&proto.RedisRequest{HashKey: keystore.HashKey(words[1]), Commands: commands})
	flush(p.t, w, p.stores[i])
}

// add adds the distinct elements from..to of a size to a list or set.
func (p layoutPair) add(command, key string, from, to, size int) {
	words := [][]byte{[]byte(command), []byte(key)}
	for i := from; i < to; i++ {
		words = append(words, append(fmt.Appendf(nil, "%08d", i), make([]byte, size-8)...))
	}
	p.write(words...)
}

// compare requires that single counts a request, with an example that contains want, if and only if
// spread refuses it. want is empty for a request that fits.
func (p layoutPair) compare(commands []byte, together bool, want string) {
	p.t.Helper()
	_, examples := p.onSingle(commands, together)
	got := strings.Join(examples, "; ")
	if len(examples) > 1 || (got == "") != (want == "") || !strings.Contains(got, want) {
		p.t.Errorf("%.80q: counted %q, want %q", commands, got, want)
	}
	reply := p.run(commands, together)
	if (reply[0] == '-') != (want != "") || want != "" && reply != string(errorReply(tooLargeError)) {
		p.t.Errorf("%.80q: spread replies %.200q, but single has counted %q", commands, reply, got)
	}
}

func newLayoutPair(t *testing.T) layoutPair { return layoutPair{newRig(t), mem.New(mem.Options{})} }

func TestSingleCountsTheWritesThatSpreadRefuses(t *testing.T) {
	// The records of a destination with this tag are a third larger in the spread layout.
	const size, fits, exceeds = 32 << 10, 505, 515
	to := "{" + strings.Repeat("t", size/2) + "}"
	p := newLayoutPair(t)
	p.add("SADD", "from", 0, fits, size)
	p.add("SADD", "more", fits, exceeds, size)
	p.compare(encode("SUNIONSTORE "+to+" from more"), false, `t" and "from" (request: 0.0 of 32 MiB, tags: 3 of`)
	p.compare(encode("SUNIONSTORE "+to+" from"), false, "")
}

func TestSingleCountsTheCopiesThatSpreadRefuses(t *testing.T) {
	const size, fits, exceeds = 64 << 10, 509, 514
	const copies = "return redis.call('copy', KEYS[1], KEYS[2])"
	p := newLayoutPair(t)
	p.add("RPUSH", "a", 0, exceeds, size)
	p.compare(encode("RENAME a b"), false, `RENAME on "a" and "b" (request: 0.0 of 32 MiB, tags: 2 of 200000, read: 32.2 of 96 MiB, written: 32.2 of 32 MiB)`)
	p.compare(encode("COPY a b"), false, `COPY on "a" and "b"`)
	p.compare(script(copies, "a", "b"), false, `EVAL on "a" and "b"`)
	p.compare(encode("GET other", "COPY a {a}b"), true, `MULTI on "other" and "a"`)
	p.write(bytes.Fields(fmt.Appendf(nil, "LTRIM a 0 %d", fits-1))...)
	p.compare(encode("COPY a b"), false, "")
	p.compare(script(copies, "a", "c"), false, "")
	p.compare(encode("GET other", "COPY a {a}b"), true, "")
	p.compare(encode("RENAME a d"), false, "")
}

func TestSingleCountsTheReadsThatSpreadRefuses(t *testing.T) {
	const size, fits, exceeds = 1 << 20, 95, 97
	p, value := newLayoutPair(t), make([]byte, size)
	for i := range exceeds {
		p.write([]byte("SET"), fmt.Appendf(nil, "k%d", i), value)
	}
	lengths := func(format string, n int) (commands []byte) {
		for i := range n {
			commands = append(commands, encode(strings.ReplaceAll(format, "#", fmt.Sprint(i)))...)
		}
		return commands
	}
	p.compare(lengths("STRLEN k#", fits), true, "")
	p.compare(lengths("STRLEN k#", exceeds), true, "read: 97.0 of 96 MiB")
	p.compare(lengths("EXISTS k#", exceeds), true, "")
}

func TestSingleCountsTheRequestsThatSpreadRefuses(t *testing.T) {
	p := newLayoutPair(t)
	exists := func(size int) []byte {
		words := [][]byte{[]byte("EXISTS"), []byte("a")}
		for name := make([]byte, 1<<15); size > 0; size -= len(name) {
			words = append(words, name)
		}
		return resp.AppendCommand(nil, words...)
	}
	p.compare(exists(redis.MaxCrossTagRequestBytes-64<<10), false, "")
	p.compare(exists(redis.MaxCrossTagRequestBytes), false, "request: 32.0 of 32 MiB")
	if _, examples := p.onSingle(encode("EXISTS home"+numbered("%d", redis.MaxCrossTagTags-1)), false); examples != nil {
		t.Errorf("as many tags as allowed: counted %q", examples)
	}
	p.compare(encode("EXISTS home"+numbered("%d", redis.MaxCrossTagTags)), false, "tags: 200001 of")
}

func TestSingleCountsALargeRequestOnlyIfItCrossesTags(t *testing.T) {
	p := newLayoutPair(t)
	p.add("RPUSH", "a", 0, 33, 1<<20)
	token, _ := p.onSingle(encode("watched w"), false)
	watched, _, _ := resp.Cut(token.Out.B)
	for want, commands := range map[string][]byte{
		"":                         encode("SORT {a}l BY {a}:*"),
		`MULTI on "{a}l" and "w*"`: encode("SORT {a}l BY w*"),
		`MULTI on "w" and "a"`:     resp.AppendCommand(nil, []byte(redis.Watched), []byte("w"), watched.Text),
		`MULTI on "a" and "u"`:     script("return redis.call('get', 'u')", "a"),
		"MULTI on the whole table": encode("DBSIZE"),
	} {
		_, examples := p.onSingle(append(commands, encode("RENAME a {a}b")...), true)
		if got, _, _ := strings.Cut(strings.Join(examples, ""), " ("); got != want {
			t.Errorf("%q: counted %q, want %q", commands, got, want)
		}
	}
}
