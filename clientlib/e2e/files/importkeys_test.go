package files

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
)

// keyFiles is a cluster with a table of each layout, and a folder for files.
type keyFiles struct {
	*fixture.World
	t    *testing.T
	port fixture.Redis
	dir  string
}

var layoutTables = []string{"plain", "slots", "single", "spread"}

type keyFilesCase struct {
	name string
	run  func(*keyFiles)
}

func TestImportOfRedisKeys(t *testing.T) {
	runKeyFiles(t, []keyFilesCase{
		{"between layouts", (*keyFiles).betweenLayouts}, {"rows", (*keyFiles).rows}, {"damaged", (*keyFiles).damaged},
		{"strings", (*keyFiles).onlyStrings}, {"resume", (*keyFiles).resume}, {"filters", (*keyFiles).filters}, {"bulk load", (*keyFiles).bulkLoad},
		{"native rows", (*keyFiles).nativeRows}, {"follow", (*keyFiles).follow}, {"stream", (*keyFiles).stream},
		{"follow rewritten keys", (*keyFiles).followRewritten},
	})
}

// A cluster pauses between two loads, so these cases have their own.
func TestBulkLoadOfRedisKeys(t *testing.T) {
	runKeyFiles(t, []keyFilesCase{{"leftovers", (*keyFiles).leftovers}, {"collections", (*keyFiles).loadCollections}})
}

func runKeyFiles(t *testing.T, cases []keyFilesCase) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "plain", Partitions: 2, Replicas: 1}}})
	ports, err := w.Cluster.Redis()
	if err != nil {
		t.Fatal(err)
	}
	w.Script(t, "tables", "pegasus-shell create slots -r 1 -p 2 -e redis.layout=slots\npegasus-shell create single -r 1 -e redis.layout=single\n"+
		"pegasus-shell create spread -r 1 -p 2 -e redis.layout=spread")
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := &keyFiles{World: w, t: t, port: fixture.DialRedis(t, ports[0]), dir: t.TempDir()}
			for _, table := range layoutTables {
				f.redis(table, "FLUSHDB")
			}
			c.run(f)
		})
	}
}

// redis runs commands on a table and returns their replies.
func (f *keyFiles) redis(table string, lines ...string) (replies string) {
	f.port.Must("SELECT", table)
	for _, line := range lines {
		var words []any
		for word := range strings.FieldsSeq(line) {
			words = append(words, word)
		}
		replies += f.port.Must(words...)
	}
	return replies
}

// shell runs a command in which @ stands for the folder. Its output must have all of the texts.
func (f *keyFiles) shell(table, line, input string, code int, texts ...string) string {
	f.t.Helper()
	out, got := f.Exec(f.t, append([]string{"-t", table}, strings.Fields(strings.ReplaceAll(line, "@", f.dir+"/"))...), input)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		f.t.Fatalf("%s: %s: want exit code %d and %q, got %d and\n%.3000s", table, line, code, texts, got, out)
	}
	return out
}

func (f *keyFiles) want(table, replies string, lines ...string) {
	f.t.Helper()
	if got := strings.Join(strings.Fields(f.redis(table, lines...)), " "); got != replies {
		f.t.Errorf("%s: %q: got %s, want %s", table, lines, got, replies)
	}
}

func (f *keyFiles) write(name string, lines ...string) {
	if err := os.WriteFile(filepath.Join(f.dir, name), []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

func (f *keyFiles) read(name string) []string {
	text, err := os.ReadFile(filepath.Join(f.dir, name))
	if err != nil {
		f.t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func numbered(command, format string, n int) string {
	words := []string{command}
	for i := range n {
		words = append(words, fmt.Sprintf(format, i))
	}
	return strings.Join(words, " ")
}

func (f *keyFiles) fill(table string) {
	f.redis(table, "SET text a", "SET {a}:exact b PXAT 4000000000123", "HSET a f 1 g 2", "SADD {a}:set x y z", "ZADD board 10 ann 20 bob",
		"RPUSH list 1 2 3", "XADD stream 1-1 f v", "XGROUP CREATE stream group 0", "PEXPIREAT list 4000000000456",
		numbered("SADD large", "old%d", 1100), "DEL large", numbered("ZADD large", "%[1]d m%[1]d", 1500), "PEXPIREAT large 4000000000789")
}

func (f *keyFiles) state(table string) string {
	return f.redis(table, "DBSIZE", "MGET text", "GET {a}:exact", "PEXPIRETIME {a}:exact", "HGETALL a", "ZRANGE board 0 -1 WITHSCORES",
		"ZCARD board", "LRANGE list 0 -1", "PEXPIRETIME list", "XRANGE stream - +", "XINFO GROUPS stream", "ZRANGE large 0 -1", "PEXPIRETIME large") +
		fmt.Sprint(f.port.Do("SMEMBERS {a}:set")) // an error while it has another type
}

func (f *keyFiles) sameState(table, want string) {
	f.t.Helper()
	if got := f.state(table); got != want {
		f.t.Fatalf("%s has %.600q, want %.600q", table, got, want)
	}
}

// accounted checks that the JSON summary at the end of an output covers a number of rows.
func (f *keyFiles) accounted(out string, rows int) {
	f.t.Helper()
	var sum struct{ Read, Written, Rejected, Skipped int }
	if err := json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])).Decode(&sum); err != nil || sum.Read != rows || sum.Written+sum.Rejected+sum.Skipped != rows {
		f.t.Errorf("want %d rows: %v\n%s", rows, err, out)
	}
}

func (f *keyFiles) betweenLayouts() {
	f.fill("plain")
	want := f.state("plain")
	change := []string{"ZADD board 30 ann", "DEL {a}:set text", "HSET {a}:set f v", "RPUSH text x", "HSET a h 3", "LPUSH list 0", "ZADD large 1 more"}
	for i, name := range []string{"x.jsonl", "x.parquet", "x.csv", "y.csv"} {
		from, to := layoutTables[i], layoutTables[(i+1)%len(layoutTables)]
		f.shell(from, "export @"+name, "", 0)
		f.shell(to, "import @"+name, "", 0)
		f.sameState(to, want)
		f.redis(to, change...)
		changed := f.state(to)
		f.shell(to, "import --no_overwrite @"+name, "", 0, "0 records written")
		f.sameState(to, changed)
		f.shell(to, "import --no_check @"+name, "", 0)
		f.sameState(to, want)
	}
	lines := f.read("x.jsonl")
	f.redis("plain", change...)
	f.accounted(f.shell("plain", "import - --json", strings.Join(lines, "\n"), 0), len(lines))
	f.sameState("plain", want)

	rand.New(rand.NewPCG(1, 2)).Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
	f.write("shuffled.jsonl", lines...)
	f.redis("plain", change...)
	f.shell("plain", "import @shuffled.jsonl --dry_run", "", 0, fmt.Sprintf("%d read", len(lines)))
	f.accounted(f.shell("plain", "import @shuffled.jsonl --json", "", 0), len(lines))
	f.sameState("plain", want)
}

func (f *keyFiles) rows() {
	f.write("rows.csv", "hash_key,sort_key,value,expires", "s,,old,", "{t}h,f,1,", "s,,new,", "{t}h,g,2,2100-01-01T00:00:00Z", "gone,,x,2020-01-01")
	f.write("both.csv", "hash_key,sort_key,value", "k,,1", "k,f,2")
	for _, table := range layoutTables[1:] {
		f.redis(table, "SADD s member", "HSET {t}h e 0", "SET gone 1")
		f.shell(table, "import @rows.csv", "", 0, "5 read = 4 written + 0 rejected + 1 skipped")
		f.want(table, "$3 new :3 *1 :4102444800 :0", "GET s", "HLEN {t}h", "HEXPIRETIME {t}h FIELDS 1 g", "EXISTS gone")
		f.redis(table, "DEL s", "HSET {t}h f mine")
		f.shell(table, "import @rows.csv --no_overwrite", "", 0, "5 read = 1 written")
		f.want(table, "$3 old $4 mine", "GET s", "HGET {t}h f")
		f.redis(table, "SET {t}h text")
		f.shell(table, "import @rows.csv --rejects @bad.csv", "", 5, "2 rejected")
		f.shell(table, "import @both.csv", "", 2, "either a string or a hash", "--raw")
		f.shell(table, "import @both.csv --raw", "", 0)
		raw := ""
		if table == "spread" { // its Redis clients see the raw record of k as a string
			raw = " --raw"
		}
		f.shell(table, "get k f"+raw, "", 0, "2")
		f.shell(table, "multi_del k f"+raw, "", 0)
	}
	f.shell("plain", "import @rows.csv", "", 0)
	f.shell("plain", "get {t}h f", "", 0, "1") // a native hash key stays as it is
}

func (f *keyFiles) damaged() {
	f.redis("plain", "HSET h f one g two", "SADD s x y z", "SET text a")
	f.shell("plain", "export @x.jsonl", "", 0)
	own := regexp.MustCompile(`"hash_key":"(h|s|text)"`) // earlier cases leave internal records
	lines := slices.DeleteFunc(f.read("x.jsonl"), func(line string) bool { return !own.MatchString(line) })
	edited := func(old, with string) {
		all := slices.Clone(lines)
		i := slices.IndexFunc(all, func(line string) bool { return strings.Contains(line, old) })
		all[i] = strings.Replace(all[i], old, with, 1)
		f.write("edited.jsonl", all...)
	}
	for _, table := range []string{"plain", "single"} {
		for old, with := range map[string]string{`"one"`: `"one","expires":"soon"`, `"hash"`: `"hash","expires":"soon"`, `"f"`: `"f`} {
			for _, option := range []string{"", "--no_check"} {
				f.redis(table, "DEL h text", "HSET h mine 1")
				edited(old, with)
				f.accounted(f.shell(table, "import @edited.jsonl --json --rejects @bad.csv "+option, "", 5), len(lines))
				f.want(table, "*2 $4 mine $1 1 $1 a", "HGETALL h", "GET text")
			}
			corrected := f.read("bad.csv")
			for i := range corrected {
				corrected[i] = strings.Replace(corrected[i], with+",", old+",", 1)
				corrected[i] = strings.Replace(corrected[i], with+"}", old+"}", 1)
			}
			f.write("corrected.csv", corrected...)
			f.shell(table, "import @corrected.csv", "", 0)
			f.want(table, "*2 $3 one $3 two", "HVALS h")
		}
	}
	f.write("headless.jsonl", `{"hash_key":"h","sort_key":"\u0000h","value":"ha`, `{"hash_key":"h","sort_key":"f","value":"part"}`)
	f.shell("plain", "import @headless.jsonl --rejects @bad.csv", "", 5, "2 read = 0 written + 2 rejected")
	f.write("short.jsonl", slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return strings.Contains(line, `"y"`) })...)
	f.shell("slots", "import @short.jsonl", "", 2, "should have 3 elements, but the file has 2", "Nothing was written")
	f.shell("slots", "import @short.jsonl --rejects @bad.csv", "", 5, "7 read = 4 written + 3 rejected")
	f.want("slots", ":0 :2", "EXISTS s", "DBSIZE")
	f.write("twice.jsonl", append(lines, lines...)...)
	f.shell("slots", "import @twice.jsonl", "", 2, "separate files")
}

func (f *keyFiles) onlyStrings() {
	f.write("strings.csv", "hash_key,value", "k,text", "other,1")
	f.redis("plain", "SADD k member")
	f.shell("plain", "import @strings.csv --no_overwrite", "", 0, "1 already existed")
	f.want("plain", ":1", "SCARD k")
	f.shell("plain", "import @strings.csv", "", 0, "2 read = 2 written")
	f.want("plain", "$4 text :1 :0", "GET k", "DEL k", "EXISTS k")

	f.redis("plain", "SETRANGE long 1500000 x", "SADD set member") // longer than a write
	f.shell("plain", "export @x.csv", "", 0)
	f.redis("plain", "DEL long")
	f.shell("plain", "import @x.csv", "", 0)
	f.want("plain", ":1500001", "STRLEN long")
}

// The limit on rejected rows interrupts the import after some keys.
func (f *keyFiles) resume() {
	for i := range 100 {
		f.redis("plain", fmt.Sprintf("SADD k%02d a b", i))
	}
	f.shell("plain", "export @x.jsonl", "", 0)
	lines := slices.DeleteFunc(f.read("x.jsonl"), func(line string) bool { return strings.Contains(line, `"k99","sort_key":"a"`) })
	f.write("x.jsonl", lines...)
	const command = "import @x.jsonl --json --no_check --resume @state --rejects @bad.csv "
	f.shell("single", command+"--rate 200 --max_rejects 1", "", 1, "max_rejects")
	f.redis("single", "SADD k00 later")
	f.accounted(f.shell("single", command, "", 5), len(lines))
	f.want("single", ":99 :3 :2", "DBSIZE", "SCARD k00", "SCARD k98")
}

func (f *keyFiles) filters() {
	f.redis("plain", "SADD s name other", "SET text name")
	f.shell("plain", "set native name Ann", "", 0)
	for _, filter := range []string{"--sort_key_filter_type exact --sort_key_filter_pattern name", "--hash_key s --to o", "--value_filter_type prefix --value_filter_pattern set"} {
		f.shell("plain", "export - "+filter, "", 2, `part of the Redis key "s"`)
		f.shell("plain", "export - --raw "+filter, "", 0, "\ns,")
	}
	f.redis("plain", "SREM s name")
	if out := f.shell("plain", "export - --sort_key_filter_type exact --sort_key_filter_pattern name", "", 0, "native,name,Ann"); strings.Count(out, "\n") != 2 {
		f.t.Errorf("want one record:\n%s", out)
	}
}

func (f *keyFiles) bulkLoad() {
	load := f.loadOptions()
	f.write("rows.csv", "hash_key,sort_key,value", "s,,text", "h,f,1")
	f.redis("slots", "HSET h e 0")
	f.shell("slots", "bulk_files @rows.csv --load"+load, "", 0, "2 read = 2 written")
	f.want("slots", "$4 text :2", "GET s", "HLEN h")

	f.redis("plain", "SADD h member")
	f.shell("plain", "export @x.csv", "", 0)
	f.shell("single", "bulk_files @x.csv"+load, "", 2, "use `import`")
	f.shell("plain", "bulk_files @x.csv"+load, "", 2, "use `import`")
	f.shell("plain", "bulk_files @rows.csv --load"+load, "", 1, `Redis key "h"`, "set")
	f.want("plain", "*1 $6 member :1", "SMEMBERS h", "DBSIZE")
}
