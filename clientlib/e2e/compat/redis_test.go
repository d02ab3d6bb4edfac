package compat

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/testcluster"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

// redisStep is a line of a recording of the Apache Pegasus Redis proxy.
type redisStep struct {
	Case     string
	Step     int
	SendHex  string `json:"send_hex"`
	ReplyHex string `json:"reply_hex"`
	Outcome  string
	Volatile bool
	Conn     string
	Chunks   []int
	SleepMS  int `json:"sleep_ms"`
	Written  []redisRecord
	Other    string `json:"other_client"` // get or set by a client of Pegasus
	Key      string
	ValueHex string `json:"value_hex"`

	Unordered bool
	Table     string   // the table that Written and Gone refer to
	Gone      []string `json:"gone_key_hex"`
}

type redisRecord struct {
	KeyHex   string `json:"key_hex"`
	TTL      int    `json:"ttl"`
	ValueHex string `json:"value_hex"`
}

// unhex reads hexadecimal bytes, of which (bb*n) are n times bb.
func unhex(t *testing.T, s string) (out []byte) {
	t.Helper()
	for len(s) > 0 {
		end := strings.IndexByte(s, '(')
		if end < 0 {
			end = len(s)
		}
		plain, err := hex.DecodeString(s[:end])
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, plain...)
		if s = s[end:]; len(s) == 0 {
			break
		}
		repeat, rest, _ := strings.Cut(s[1:], ")")
		one, times, _ := strings.Cut(repeat, "*")
		b, err := hex.DecodeString(one)
		n, errN := strconv.Atoi(times)
		if err != nil || errN != nil {
			t.Fatal(repeat)
		}
		out = append(out, bytes.Repeat(b, n)...)
		s = rest
	}
	return out
}

func redisSteps(t *testing.T, name string) (steps []redisStep) {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", "redis", name))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for d := json.NewDecoder(f); ; {
		var s redisStep
		if err := d.Decode(&s); errors.Is(err, io.EOF) {
			return steps
		} else if err != nil {
			t.Fatal(err)
		}
		steps = append(steps, s)
	}
}

// redisMended returns the reply that deliberately differs from the Apache proxy's, with the reason.
// An empty reply is not compared.
func redisMended(s *redisStep, words []string, want string) (reply, why string, mended bool) {
	name := strings.ToLower(words[0])
	switch {
	case strings.HasPrefix(name, "geo"):
		return "", "without an index, places are members of sorted sets", true
	case strings.HasPrefix(want, "-ERR unknown command") && redis.Find([]byte(name)) != nil, redisOwn[name]:
		return "", "the command is known", true
	case name == "pttl" && want == ":-1000\r\n":
		return ":-1\r\n", "a key without an expiry has none in milliseconds either", true
	case name == "del" && (s.Case == "set_get_del" && s.Step == 10 || s.Case == "expired"):
		return ":0\r\n", "there was no such key", true
	case strings.HasPrefix(s.Case, "set_") && s.Case != "set_get_del", s.Case == "nx_xx_on_existing":
		return "", "SET has the options of Redis, and refuses what it does not know", true
	case s.Case == "large_values" && strings.HasPrefix(want, "-ERR ERR_TIMEOUT"):
		return "+OK\r\n", "a value may have more than 1 MiB", true
	case s.Case == "large_values" && name == "get" && s.Step > 7:
		size := map[int]int{8: 1 << 20, 10: 1<<20 + 1, 12: 2 << 20}[s.Step]
		return "$" + strconv.Itoa(size) + "\r\n" + strings.Repeat("x", size) + "\r\n", "the write before it has succeeded", true
	case s.Case == "pipelined_read_after_write":
		return "+OK\r\n$1\r\n" + strconv.Itoa(s.Step-1) + "\r\n", "a read finds the write before it", true
	case s.Case == "expired" && s.Step == 4:
		return "", "a slow machine may find it expired already", true
	case s.Case == "command_with_crlf":
		return "-ERR unknown command 'a  b'\r\n", "an error is one line", true
	case s.Case == "pipelining" && s.Step == 1:
		return strings.Replace(strings.Replace(want, "-ERR unknown command 'PING'", "+PONG", 1), ":1\r\n:1\r\n", ":1\r\n:0\r\n", 1), "PING is known, and DEL counts", true
	}
	return want, "", false
}

// redisOwn are commands about connections and servers.
var redisOwn = func() map[string]bool {
	m := map[string]bool{}
	for _, c := range redis.Commands() {
		m[c.Name] = c.Route != redis.ToKeys
	}
	return m
}()

// redisRecordings replays the Apache proxy's recorded requests on the Redis port, and compares the
// table with the proxy's.
func redisRecordings(t *testing.T, c *testcluster.Cluster) {
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	table, err := client.OpenTable(ctx, "r")
	if err != nil {
		t.Fatal(err)
	}
	ports, err := c.Redis()
	if err != nil {
		t.Fatal(err)
	}
	r := redisReplay{t: t, address: ports[0], table: table, ctx: ctx}
	steps := redisSteps(t, "plain.jsonl")
	for i := range steps {
		r.play(&steps[i])
	}
	r.close()
	t.Logf("%d replies as recorded, %d mended", r.same, r.mended)
	if r.same < 140 {
		t.Error("the recording is longer")
	}
}

type redisReplay struct {
	t            *testing.T
	ctx          context.Context
	address      string
	table        *clientlib.Table
	name         string
	conns        map[string]*redistest.Conn
	same, mended int
}

func (r *redisReplay) close() {
	for _, c := range r.conns {
		c.Close()
	}
	r.conns = map[string]*redistest.Conn{}
}

func (r *redisReplay) play(s *redisStep) {
	if s.Case != r.name {
		r.close()
		r.name = s.Case
	}
	if s.SleepMS > 0 {
		time.Sleep(time.Duration(s.SleepMS) * time.Millisecond) // the recorder waited for an expiry
	}
	if s.Written != nil {
		r.look(s)
	}
	if s.SendHex == "" {
		return
	}
	conn := r.conns[s.Conn]
	if conn == nil {
		conn = redistest.Dial(r.t, r.address)
		r.conns[s.Conn] = conn
	}
	send := unhex(r.t, s.SendHex)
	if len(s.Chunks) == 0 {
		s.Chunks = []int{len(send)}
	}
	for i, rest := 0, send; len(rest) > 0; i++ {
		n := min(s.Chunks[i%len(s.Chunks)], len(rest))
		conn.Send(rest[:n])
		rest = rest[n:]
	}
	switch s.Outcome {
	case "closed":
		r.malformed(s, conn, send)
	case "reply":
		r.compare(s, conn, send)
	}
}

// malformed expects invalid input to close the connection with an error, unless Redis accepts it as
// an inline or empty command.
func (r *redisReplay) malformed(s *redisStep, conn *redistest.Conn, send []byte) {
	delete(r.conns, s.Conn)
	p := resp.Parser{MaxBytes: 1 << 20}
	if _, _, err := p.Next(send); err == nil {
		conn.Close()
		return
	}
	if got := conn.Closed(); !strings.HasPrefix(got, "-ERR Protocol error: ") {
		r.t.Errorf("%s: the connection ended with %q", s.Case, got)
	}
}

func (r *redisReplay) compare(s *redisStep, conn *redistest.Conn, send []byte) {
	words, got := []string{""}, ""
	p := resp.Parser{MaxBytes: 4 << 20}
	for rest := send; len(rest) > 0; {
		n, _, err := p.Next(rest)
		if err != nil || n == 0 { // it ends a command that began before
			n = len(rest)
		} else if len(rest) == len(send) {
			words = words[:0]
			for _, w := range p.Words {
				words = append(words, string(w))
			}
		}
		got += conn.Reply()
		rest = rest[n:]
	}
	recorded := string(unhex(r.t, s.ReplyHex))
	want, why, mended := redisMended(s, words, recorded)
	if mended {
		r.mended++
	} else {
		r.same++
	}
	if want == "" { // the command may have changed the connection
		r.close()
	}
	if want == "" || s.Volatile || got == want {
		return
	}
	if strings.HasSuffix(strings.ToLower(words[0]), "ttl") && lives(got, want) {
		return
	}
	r.t.Errorf("%s %d: %.80q was answered with %.100q, want %.100q %s", s.Case, s.Step, send, got, want, why)
}

// slow is how many seconds this test may be behind the recorder.
const slow = 60

// lives reports whether a TTL equals the recorded one, or is lower by at most slow seconds.
func lives(got, recorded string) bool {
	number := func(s string) (n int64) {
		n, _ = strconv.ParseInt(strings.TrimSuffix(strings.TrimPrefix(s, ":"), "\r\n"), 10, 64)
		return n
	}
	a, b, unit := number(got), number(recorded), int64(1)
	if b%1000 == 0 && b > slow {
		unit = 1000
	}
	return b > 0 && (a <= b && a >= b-slow*unit || a == -2 && b <= slow*unit)
}

// look compares the records that a case has left in the table.
func (r *redisReplay) look(s *redisStep) {
	if _, _, mended := redisMended(s, []string{""}, ""); mended {
		return
	}
	for _, w := range s.Written {
		hash, sort, _ := engine.SplitKey(unhex(r.t, w.KeyHex))
		if len(hash) == 0 || w.TTL >= 0 && w.TTL <= slow {
			continue // the client cannot address such records, and they may have expired
		}
		value, err := r.table.Get(r.ctx, hash, sort)
		if err != nil || !bytes.Equal(value, unhex(r.t, w.ValueHex)) {
			r.t.Errorf("%s: %q holds %q (%v), want %q", s.Case, hash, value, err, unhex(r.t, w.ValueHex))
		}
		ttl, err := r.table.TTL(r.ctx, hash, sort)
		if err != nil || (ttl < 0) != (w.TTL < 0) || max(ttl-w.TTL, w.TTL-ttl) > slow {
			r.t.Errorf("%s: %q lives for %d s (%v), want %d", s.Case, hash, ttl, err, w.TTL)
		}
	}
}
