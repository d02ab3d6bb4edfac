package records

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/metasvc/console"
	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// fixture is a table whose partitions run the real read operations on stores in memory.
type fixture struct {
	t       *testing.T
	browser *Browser
	table   Table
	stores  []*mem.Store
	env     rrdb.Env
	scans   rrdb.Scans
	decree  proto.Decree
}

func newFixture(t *testing.T, layout string) *fixture {
	f := &fixture{t: t, browser: &Browser{}, table: Table{ID: 1, Layout: keystore.LayoutNamed(layout)}}
	for range 4 {
		store := mem.New(mem.Options{})
		t.Cleanup(func() { store.Close() })
		f.stores, f.table.Partitions = append(f.stores, store), append(f.table.Partitions, Partition{Primary: "server"})
	}
	f.env = rrdb.Env{
		NowEpoch: 300_000_000, TimestampUS: 1e15, PartitionVersion: -1, DataVersion: f.stores[0].DataVersion(),
		Limits: rrdb.DefaultLimits, RedisSlots: f.table.Layout.BySlot, RedisSingle: f.table.Layout.Single,
	}
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) apply(store *mem.Store, b *engine.BatchBuilder) {
	f.decree++
	f.check(store.Apply(f.decree, b.Bytes()))
}

func (f *fixture) put(hash, sort, value string, expire uint32) {
	var b engine.BatchBuilder
	raw := engine.AppendKey(nil, []byte(hash), []byte(sort))
	b.Put(raw, expire, 0, []byte(value))
	f.apply(f.stores[proto.RawKeyHash(raw)%4], &b)
}

func (f *fixture) redis(words ...string) {
	f.t.Helper()
	var command [][]byte
	for _, w := range words {
		command = append(command, []byte(w))
	}
	hash := f.table.Layout.HashKey(command[1])
	store, work := f.stores[proto.KeyHash(hash)%4], &redis.Work{Tx: keystore.Tx{Env: &f.env}}
	work.Store, work.Tier = store, engine.TierAll
	work.Evaluate(&proto.RedisRequest{HashKey: hash, Commands: resp.AppendCommand(nil, command...)})
	if work.Err != nil || work.Out.B[0] == '-' {
		f.t.Fatalf("%s: %v %s", words[0], work.Err, work.Out.B)
	}
	var b engine.BatchBuilder
	work.Flush(&b)
	f.apply(store, &b)
}

func (f *fixture) send(_ string, req *proto.Request) (_ []byte, err error) {
	var read rrdb.Read
	store := f.stores[req.GPID.Part]
	switch req.Code {
	case proto.CodeClearScanner:
		f.scans.Clear(req.Args)
		return nil, nil
	case proto.CodeRedisRead:
		read, err = redis.NewRead(store, store, &f.env, req.Args)
	default:
		read, err = f.scans.Read(store, &f.env, req.Code, req.Args)
	}
	for state := rrdb.More; err == nil && state != rrdb.Done; {
		state, err = read.Run(engine.TierAll, engine.SliceLimit{})
	}
	f.check(err)
	if s, ok := read.(*rrdb.Scanner); ok && s.Unfinished() {
		s.SetHandle(f.scans.Put(s, 1<<62, 100))
	} else {
		defer read.Close()
	}
	return read.AppendReply(nil), nil
}

// read takes pairs of a parameter's name and value.
func (f *fixture) read(pairs ...string) (*console.Records, error) {
	args := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		args.Set(pair[0], pair[1])
	}
	return f.browser.Read(&f.table, f.send, args)
}

// pages follows the cursors, and checks that each page and its links are bounded.
func (f *fixture) pages(pairs ...string) (rows []console.Record, value []byte) {
	f.t.Helper()
	for cursor := ""; ; {
		page, err := f.read(append(pairs, "cursor", cursor)...)
		f.check(err)
		if len(page.Rows) > 2*pageRows || len(page.Next) > 5*maxLiteral || strings.Contains(page.Next, "&") || f.scans.Len() > 0 {
			f.t.Fatalf("%d rows, %d open scans, cursor %.99q", len(page.Rows), f.scans.Len(), page.Next)
		}
		rows = append(rows, page.Rows...)
		if page.Value != nil {
			part, err := proto.UnescapeText(page.Value.Text)
			f.check(err)
			value = append(value, part...)
		}
		if cursor = page.Next; cursor == "" {
			return rows, value
		}
	}
}

func lines(rows []console.Record) (list []string) {
	for _, r := range rows {
		line := r.Label
		for _, b := range []*console.Bytes{r.Key, r.Name, r.Value} {
			if b != nil {
				line += "|" + b.Text
			}
		}
		list = append(list, line)
	}
	return list
}

func (f *fixture) want(got, want []string) {
	f.t.Helper()
	if !slices.Equal(got, want) {
		f.t.Errorf("got %d: %.300q\nwant %d: %.300q", len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
	}
}

func TestRedisTypesInAllLayouts(t *testing.T) {
	const n = 1100 // more than a scan step, and large enough for an extended head
	for _, layout := range []string{"", proto.LayoutSlots, proto.LayoutSingle} {
		t.Run(layout, func(t *testing.T) {
			f := newFixture(t, layout)
			commands := map[string][]string{"hash": {"hset"}, "set": {"sadd"}, "zset": {"zadd"}, "list": {"rpush"}}
			want := map[string][]string{}
			for i := range n {
				name := fmt.Sprintf("e&%04d", i)
				commands["hash"], want["hash"] = append(commands["hash"], name, "v"), append(want["hash"], "|"+name+"|v")
				commands["set"], want["set"] = append(commands["set"], name), append(want["set"], "|"+name)
				commands["list"], want["list"] = append(commands["list"], name), append(want["list"], fmt.Sprint(i, "|", name))
				commands["zset"] = append(commands["zset"], fmt.Sprint(-i), name)
				want["zset"] = slices.Insert(want["zset"], 0, fmt.Sprint(-i, "|", name))
			}
			for kind, words := range commands {
				f.redis(slices.Insert(words, 1, "{tag}"+kind)...)
			}
			for i := 1; i <= 40; i++ { // three fields each, so pages end inside entries
				f.redis("xadd", "{tag}stream", fmt.Sprint(i, "-0"), "a", "1", "b", "2", "c", "3")
				want["stream"] = append(want["stream"], fmt.Sprint(i, "-0|a|1"), fmt.Sprint(i, "-0|b|2"), fmt.Sprint(i, "-0|c|3"))
			}
			var keys []string
			for kind := range want {
				key := []string{"as", "redis", "key", "{tag}" + kind}
				rows, _ := f.pages(key...)
				f.want(lines(rows), want[kind])
				last := rows[len(rows)-1].Value
				if _, value := f.pages(append(key, "element", last.Ref)...); string(value) != last.Text {
					t.Errorf("element %q of the %s is %q", last.Ref, kind, value)
				}
				if page, err := f.read(key...); err != nil || page.Type != kind || page.Length != n && (kind != "stream" || page.Length != 40) {
					t.Errorf("the %s is a %s of %d: %v", kind, page.Type, page.Length, err)
				}
				keys = append(keys, kind+"|{tag}"+kind)
			}
			for i := range 120 {
				f.redis("set", fmt.Sprint("s", i), "\x00'<b>", "ex", "100")
				keys = append(keys, fmt.Sprint("string|s", i))
			}
			rows, _ := f.pages("as", "redis")
			f.want(slices.Sorted(slices.Values(lines(rows))), slices.Sorted(slices.Values(keys)))
			rows, _ = f.pages("as", "redis", "match", "s99*")
			f.want(lines(rows), []string{"string|s99"})
			if page, err := f.read("as", "redis", "key", "s1"); err != nil || page.Value.Text != `\x00'<b>` || page.Expires == 0 {
				t.Errorf("the string: %+v, %v", page, err)
			}
			for _, absent := range [][]string{{"key", "absent"}, {"key", "{tag}set", "element", "absent"}, {"key", "{tag}stream", "element", "1-0/3"}} {
				if page, err := f.read(append(absent, "as", "redis")...); err != nil || page.Type != "none" {
					t.Errorf("%v: %+v, %v", absent, page, err)
				}
			}
		})
	}
}

func TestRecords(t *testing.T) {
	f := newFixture(t, "")
	var all, ofKey []string
	for i := range 120 {
		f.put("user", fmt.Sprintf("%03d", i), "v", 0)
		f.put("user", fmt.Sprintf("%03d expired", i), "v", 1)
		f.put(fmt.Sprint("k", i), "", "\xff", 0)
		ofKey = append(ofKey, fmt.Sprintf("|%03d|v", i))
		all = append(all, "|user"+ofKey[i], fmt.Sprint("|k", i, `||\xFF`))
	}
	f.put("", "no hash key", "x", 400_000_000)
	slices.Sort(all)
	all = append(all, "||no hash key|x")
	rows, _ := f.pages("key", "user")
	f.want(lines(rows), ofKey)
	rows, _ = f.pages()
	f.want(slices.Sorted(slices.Values(lines(rows))), all)
	if page, err := f.read("key", "", "element", "no hash key"); err != nil || page.Value.Text != "x" || page.Expires != (400_000_000+engine.EpochOffset)*1000 {
		t.Errorf("%+v, %v", page, err)
	}
	if page, err := f.read("key", "user", "element", "001 expired"); err != nil || page.Type != "none" {
		t.Errorf("an expired record: %+v, %v", page, err)
	}

	// During a split, the parents serve the records of their children.
	f.table.Partitions = append(f.table.Partitions, slices.Repeat([]Partition{{Unborn: true}}, 4)...)
	rows, _ = f.pages()
	f.want(slices.Sorted(slices.Values(lines(rows))), all)
}

func TestLargeKeysAndValues(t *testing.T) {
	f := newFixture(t, "")
	long, value := strings.Repeat("k", 60_000), strings.Repeat("€\\\"", 100_000)
	for i := range 20 {
		f.put(long, fmt.Sprint(long, i), value, 0)
	}
	first, err := f.read()
	f.check(err)
	row := first.Rows[0]
	if len(first.Rows) > 10 || row.Value.Size != len(value) || len(row.Key.Text+row.Name.Text+row.Value.Text) > 4*previewBytes {
		t.Fatalf("%d rows, the first with %d bytes", len(first.Rows), len(row.Value.Text))
	}
	if rows, _ := f.pages("key", row.Key.Ref); len(rows) != 20 {
		t.Errorf("the hash key has %d rows", len(rows))
	}
	if _, got := f.pages("key", row.Key.Ref, "element", row.Value.Ref); string(got) != value {
		t.Errorf("the value has %d of %d bytes", len(got), len(value))
	}
	f.table.ID++
	if _, err := f.read("key", row.Key.Ref); !errors.Is(err, ErrQuery) {
		t.Errorf("a remembered key of another table: %v", err)
	}
}

func TestLongStringIsReadInPages(t *testing.T) {
	f := newFixture(t, "")
	f.env.Version = clusterversion.Latest
	value := strings.Repeat("€uro", 10_000)
	f.redis("append", "k", value)
	if _, got := f.pages("as", "redis", "key", "k"); string(got) != value {
		t.Errorf("the string has %d of %d bytes", len(got), len(value))
	}
	f.redis("setbit", "k", "4294967295", "1")
	page, err := f.read("as", "redis", "key", "k")
	f.check(err)
	if page.Value.Size != 512<<20 || !strings.HasPrefix(page.Value.Text, "€uro") {
		t.Errorf("%d bytes: %.20q", page.Value.Size, page.Value.Text)
	}
}

func TestInvalidParameters(t *testing.T) {
	f := newFixture(t, "")
	f.redis("rpush", "list", "a")
	for _, pairs := range [][]string{
		{"as", "sql"}, {"key", `\q`}, {"key", `\@1`}, {"key", strings.Repeat("k", 70_000)}, {"cursor", "-1/"}, {"cursor", "0/x"},
		{"as", "redis", "key", "list", "element", "first"},
	} {
		if _, err := f.read(pairs...); !errors.Is(err, ErrQuery) {
			t.Errorf("%.20q: %v", pairs, err)
		}
	}
}

// A request must never reach a replica server with the permissions of the meta server.
func TestRelayNamesTheViewer(t *testing.T) {
	for name, viewer := range map[string]*access.Principal{"ann": {Name: "ann"}, "": nil} {
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close()
			frame := make([]byte, 1000)
			n, _ := theirs.Read(frame)
			var req proto.Request
			if _, _, err := proto.ParseTHFT(frame[:n], n, &req); err != nil || !req.Relayed || string(req.User) != name {
				t.Errorf("relayed: %v, user %q, want %q; %v", req.Relayed, req.User, name, err)
			}
			to := req.ReplyTo()
			_, _ = theirs.Write(proto.FinishReply(proto.AppendReply(nil, &to, proto.ErrACLDeny, 0)))
		}()
		send := Relay(t.Context(), func(context.Context, string) (net.Conn, error) { return ours, nil }, viewer)
		if _, err := new(Browser).Read(&Table{ID: 1, Partitions: []Partition{{Primary: "server"}}}, send, nil); !errors.Is(err, ErrDenied) {
			t.Errorf("%q: %v", name, err)
		}
	}
}
