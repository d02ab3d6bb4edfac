package files

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// create makes an empty table with the layout of one of layoutTables.
func (f *keyFiles) create(name, like string) string {
	options := map[string]string{
		"plain": "-p 1", "slots": "-p 1 -e redis.layout=slots", "single": "-e redis.layout=single", "spread": "-p 1 -e redis.layout=spread",
	}
	f.Script(f.t, name, "pegasus-shell create "+name+" -r 1 "+options[like])
	return name
}

func (f *keyFiles) nativeRows() {
	f.shell("plain", "multi_set H a 1", "", 0)
	for _, row := range []string{`"value":"new"`, `"value":"old","expires":"2020-01-01T00:00:00Z"`} {
		f.write("x.jsonl", `{"hash_key":"H","sort_key":"",`+row+`}`, `{"hash_key":"h","sort_key":"\u0000h","value":"hash"}`, `{"hash_key":"h","sort_key":"f","value":"1"}`)
		f.shell("plain", "import @x.jsonl --no_overwrite", "", 0)
		f.shell("plain", "get H a", "", 0, "1")
		f.shell("plain", "import @x.jsonl", "", 0)
		f.shell("plain", "get H a", "", 0, "1")
	}
	f.shell("plain", "multi_del H a", "", 0)
}

// A string ignores the head of a deleted collection, and its milliseconds are never a field.
func (f *keyFiles) leftovers() {
	source := f.create("leftovers", "plain")
	f.redis(source, "ZADD queue 1 a")
	for i := range 300 { // the head of an emptied queue stays for five minutes
		f.redis(source, fmt.Sprintf("ZADD queue 2 m%d", i), fmt.Sprintf("ZREM queue m%d", i))
	}
	f.redis(source, "ZREM queue a")
	f.write("rows.csv", "hash_key,value", "queue,text")
	f.shell(source, "bulk_files @rows.csv --load"+f.loadOptions(), "", 0)
	f.shell(source, "export @x.jsonl", "", 0, "2 records")
	f.shell("single", "import @x.jsonl", "", 0, "2 read = 2 written")
	f.want("single", "$4 text :-1", "GET queue", "TTL queue")

	f.redis("plain", "SET exact b PXAT 4000000000123")
	f.shell("plain", "export @y.jsonl --hash_key exact", "", 0, "2 records")
	f.write("y.jsonl", strings.ReplaceAll(strings.Join(f.read("y.jsonl"), "\n"), "2096-", "2095-"))
	for _, command := range []string{"import", "bulk_files --load" + f.loadOptions()} {
		f.redis("slots", "DEL exact")
		f.shell("slots", command+" @y.jsonl", "", 0, "2 read = 1 written + 0 rejected + 1 skipped")
		f.want("slots", "$1 b", "GET exact")
	}
}

// The import writes each change while its input is open.
func (f *keyFiles) stream() {
	for table, sortKey := range map[string]string{"plain": `\\x00h`, "slots": "f"} {
		cmd := exec.CommandContext(f.t.Context(), f.Program, "-t", table, "import", "-", "--format", "jsonl")
		cmd.Env = f.Env
		in, err := cmd.StdinPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			f.t.Fatal(err)
		}
		const change = `{"time":"2027-01-01T00:00:00Z","partition":0,"decree":1,"hash_key":%q,"sort_key":"%s","value":%q}` + "\n"
		for range 5 { // the format is detected from 512 bytes
			fmt.Fprintf(in, change, "h", sortKey, "hash")
		}
		for _, value := range []string{"first", "second"} {
			fmt.Fprintf(in, change, "text", "", value)
			f.AwaitSuccess(f.t, "pegasus-shell -t "+table+" export - --format jsonl", value)
		}
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			f.t.Error(err)
		}
		f.want(table, "$6 second", "GET text")
	}
}

func (f *keyFiles) loadOptions() string {
	return " -p local -r loads -c onebox --overwrite --config " + filepath.Join(f.Cluster.Dir, "replica1", "replica.toml")
}

// changes returns the changes of a table since the token, up to those of a last command.
func (f *keyFiles) changes(table string) string {
	f.redis(table, "SET last change")
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, f.Program, "-t", table, "changes", "--token_file", filepath.Join(f.dir, "token"))
	cmd.Env = f.Env
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		f.t.Fatal(err)
	}
	feed := ""
	for lines := bufio.NewScanner(out); !strings.Contains(feed, `"value":"change"`) && lines.Scan(); {
		feed += lines.Text() + "\n"
	}
	cancel()
	_ = cmd.Wait() // it was killed
	return feed
}

// records returns the sorted export of a table.
func (f *keyFiles) records(table string) []string {
	lines := strings.Split(f.shell(table, "export - --format jsonl", "", 0), "\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return !json.Valid([]byte(line)) })
	slices.Sort(lines)
	return lines
}

func (f *keyFiles) follow() {
	fill := []string{"SET text a", "HSET h f 1", "HEXPIREAT h 4000000000 FIELDS 1 f", "SADD set x y", "LPUSH list 1 2 3", "ZADD board 1 a 2 b", numbered("SADD large", "m%d", 1100)}
	change := []string{"DEL text", "HSET h g 2", "SADD set z", "SREM set x", "LPUSH list 4", "RPOP list", "ZADD board 3 a", "ZREM board b", "SADD large more", "DEL set", "RPUSH set 1"}
	for _, layout := range []string{"plain", "slots", "spread"} {
		source := f.create("source_"+layout, layout)
		f.redis(source, fill...)
		f.shell(source, "export @x.csv --overwrite --token_file @token", "", 0)
		f.shell(source, "export @unmarked.csv --overwrite", "", 0)
		f.redis(source, change...)
		feed := f.changes(source)
		for i, raw := range []string{"", " --raw"} {
			target := f.create(fmt.Sprint("copy_", layout, i), layout)
			f.shell(target, "import @x.csv"+raw, "", 0)
			for range 2 { // changes may repeat
				f.shell(target, "import -"+raw, feed, 0)
				if got, want := f.records(target), f.records(source); !slices.Equal(got, want) {
					f.t.Fatalf("%s%s has %.2000q, want %.2000q", target, raw, got, want)
				}
			}
		}
		f.shell("single", "import @x.csv", "", 0, "must not be imported afterwards")
		f.shell("single", "import -", feed, 2, "another layout")

		// A key that was written in pieces has other records than its source.
		f.shell(layout, "import @unmarked.csv", "", 0)
		f.shell(layout, "import -", linesWith(feed, "board"), 0)
		f.want(layout, ":1 *2 $1 a $1 3", "ZCARD board", "ZRANGE board 0 -1 WITHSCORES")
		f.shell(layout, "import -", linesWith(feed, "large"), 1, `key "large"`, "--token_file")
		f.want(layout, ":1100 :1", "SCARD large", "SISMEMBER large m7")
	}
}

// The feed is refused for each key whose records are not those of its source.
func (f *keyFiles) followRewritten() {
	keys := []struct{ name, change, read, want string }{
		{"events", "XADD events 3-0 f c", "XLEN events", ":1"},
		{"wide", "HDEL wide f7", "HEXISTS wide f7", ":1"},
		{"shrunk", "SADD shrunk b", "SMEMBERS shrunk", "*1 $1 a"},
	}
	for _, layout := range []string{"plain", "slots"} {
		source, first := f.create("whole_source_"+layout, layout), f.create("whole_first_"+layout, layout)
		f.redis(first, "XADD events 1-0 f a", "XADD events 2-0 f b", "XDEL events 1-0", numbered("HSET wide", "f%d v", 1001),
			numbered("SADD shrunk", "m%d", 1100), "MULTI", "DEL shrunk", "SADD shrunk a", "EXEC")
		f.shell(first, "copy_data -a "+source, "", 0) // so that the source itself has rewritten keys
		f.shell(source, "export @x.csv --overwrite --token_file @token", "", 0)
		whole, exact := f.create("whole_copy_"+layout, layout), f.create("whole_exact_"+layout, layout)
		f.shell(source, "copy_data -a "+whole, "", 0)
		f.shell(exact, "import @x.csv", "", 0)
		for _, k := range keys {
			f.redis(source, k.change)
		}
		feed := f.changes(source)
		for _, k := range keys {
			f.shell(whole, "import -", linesWith(feed, k.name), 1, fmt.Sprintf("key %q", k.name), "--token_file")
			f.want(whole, k.want, k.read)
		}
		f.shell(exact, "import -", feed, 0)
		f.want(exact, ":2 :0 :2", "XLEN events", "HEXISTS wide f7", "SCARD shrunk")
	}
}

func linesWith(text, part string) string {
	lines := slices.DeleteFunc(strings.SplitAfter(text, "\n"), func(line string) bool { return !strings.Contains(line, part) })
	return strings.Join(lines, "")
}

func (f *keyFiles) loadCollections() {
	load := " --load" + f.loadOptions()
	source := f.create("load_source", "slots")
	f.fill(source)
	f.shell(source, "export @x.csv", "", 0)
	target := f.create("load_target", "slots")
	f.shell(target, "bulk_files @x.csv"+load, "", 0)
	f.sameState(target, f.state(source))
	f.shell(target, "bulk_files @x.csv --raw"+load, "", 1, "not empty")

	f.write("rows.csv", "hash_key,sort_key,value", "k,f,1")
	f.shell(target, "bulk_files @rows.csv --raw"+load, "", 1, "redis.raw_loads")
	f.shell(target, "set_app_envs redis.raw_loads true", "", 0)
	f.shell(target, "bulk_files @rows.csv --raw"+load, "", 0)
	f.shell(target, "get k f", "", 0, "1")

	// The loaded field makes a hash without a head.
	f.shell("slots", "bulk_files @rows.csv"+load, "", 0)
	f.write("string.csv", "hash_key,value", "k,text")
	f.shell("slots", "bulk_files @string.csv"+load, "", 1, "type hash")
	f.shell("slots", "set_app_envs replica.deny_client_request timeout*read", "", 0)
	f.shell("slots", "bulk_files @rows.csv"+load, "", 0)
}
