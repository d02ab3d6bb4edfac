package shell

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

const (
	recipesPage      = "conf/docs/develop/recipes.md"
	transactionsPage = "conf/docs/develop/redis-transactions.md"
	cachingPage      = "conf/docs/develop/redis-caching.md" // its transcript is that of redis-cli -3

	// The databases of a development server.
	spreadDatabase = "0"
	tempDatabase   = "16"
)

// exchange is a command of a transcript, with the lines that redis-cli prints for its reply.
type exchange struct {
	line    int
	command string
	reply   []string
}

// exchangesOf extracts a page's transcripts. A transcript is an indented block in which each
// command begins with "redis> " and is followed by its reply. A command elsewhere is an error,
// because no test would run it.
func exchangesOf(text string) (list []exchange, err error) {
	indent := "" // of the current transcript
	for i, line := range strings.Split(text, "\n") {
		content := strings.TrimLeft(line, " ")
		if command, ok := strings.CutPrefix(content, "redis> "); ok {
			indent = strings.TrimSuffix(line, content)
			if len(indent) < 4 {
				return nil, fmt.Errorf("line %d: the transcript is not indented", i+1)
			}
			list = append(list, exchange{line: i + 1, command: command})
		} else if reply, ok := strings.CutPrefix(line, indent); ok && indent != "" && content != "" {
			last := &list[len(list)-1]
			last.reply = append(last.reply, reply)
		} else {
			indent = ""
		}
	}
	return list, nil
}

// slowNote is the duration that redis-cli prints after a reply that took half a second or more.
var slowNote = regexp.MustCompile(`(?m)^\(\d+\.\d+s\)\n`)

// compareReplies returns the first difference between the exchanges and the output of redis-cli.
func compareReplies(exchanges []exchange, output string) error {
	rest := slowNote.ReplaceAllString(output, "")
	for _, e := range exchanges {
		want, ok := strings.Join(e.reply, "\n")+"\n", false
		if rest, ok = strings.CutPrefix(rest, want); !ok {
			return fmt.Errorf("line %d: %s\nthe page shows:\n%sredis-cli prints from here on:\n%s", e.line, e.command, want, rest)
		}
	}
	if rest != "" {
		return fmt.Errorf("after the last reply on the page, redis-cli prints:\n%s", rest)
	}
	return nil
}

// replay runs the exchanges on one connection, which starts in the given database, after emptying
// all databases. The pages write the server's address as 10.0.0.1 and 6379; all else must match
// exactly.
func replay(t *testing.T, cli, server, database string, exchanges []exchange, flags ...string) error {
	r := fixture.DialRedis(t, server)
	r.Must("SELECT", database)
	r.Must("FLUSHALL")
	r.Must("FUNCTION", "FLUSH")

	host, port, err := net.SplitHostPort(server)
	if err != nil {
		t.Fatal(err)
	}
	var input strings.Builder
	for _, e := range exchanges {
		input.WriteString(e.command + "\n")
	}
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, cli, append([]string{"--no-raw", "-h", host, "-p", port, "-n", database}, flags...)...)
	cmd.Stdin = strings.NewReader(input.String())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("redis-cli: %v\n%s", err, out)
	}
	placeholders := strings.NewReplacer(`"`+host+`"`, `"10.0.0.1"`, `"`+port+`"`, `"6379"`)
	return compareReplies(exchanges, placeholders.Replace(string(out)))
}

// TestRedisTranscripts runs the transcripts of the README and the manual on the databases of a
// development server. The recipes must also work on a table without a layout.
func TestRedisTranscripts(t *testing.T) {
	t.Parallel()
	cli := testenv.Program(t, "redis-cli")
	w := fixture.Start(t, onebox.Options{
		Metas: 1, Replicas: 1, Steady: true, SmallLog: true, RedisLayout: onebox.SpreadLayout,
		Tables: []onebox.Table{
			{Name: "temp", Partitions: 8, Replicas: 1},
			{Name: "places", Partitions: 1, Replicas: 1},
			{Name: "places_geo", Partitions: 1, Replicas: 1},
		},
	})
	servers, err := w.Cluster.Redis()
	w.Cluster.Must(err)
	testenv.Succeeds(t, "the server names itself as the master", func() error {
		if reply := fixture.DialRedis(t, servers[0]).Ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"); !strings.HasPrefix(reply, "*2") {
			return errors.New(reply)
		}
		return nil
	})

	pages, err := fs.Glob(os.DirFS(testenv.Root()), "conf/docs/*/*.md")
	w.Cluster.Must(err)
	var replayed []string
	for _, page := range append(pages, "conf/docs/README.md", "README.md") {
		text, err := os.ReadFile(testenv.Root(page))
		w.Cluster.Must(err)
		exchanges, err := exchangesOf(string(text))
		if err != nil {
			t.Errorf("%s: %v", page, err)
		}
		if len(exchanges) == 0 {
			continue
		}
		replayed = append(replayed, page)
		t.Run(page, func(t *testing.T) {
			if page == cachingPage { // on a slow machine, the server may add a flush of the cache
				testenv.Succeeds(t, "the transcript", func() error {
					return replay(t, cli, servers[0], spreadDatabase, exchanges, "-3", "--show-pushes", "yes")
				})
				return
			}
			testenv.Must(t, replay(t, cli, servers[0], spreadDatabase, exchanges))
			if page == recipesPage {
				testenv.Must(t, replay(t, cli, servers[0], tempDatabase, exchanges))
			}
		})
	}
	for _, page := range []string{recipesPage, transactionsPage} {
		if !slices.Contains(replayed, page) {
			t.Errorf("%s has no transcript", page)
		}
	}
}

func TestTranscriptDifferencesAreFound(t *testing.T) {
	exchanges, err := exchangesOf("Text\n\n    redis> PING\n    PONG\n    redis> EXEC\n    1) 1) OK\n       2) OK\n\n    other code\n")
	want := []exchange{{3, "PING", []string{"PONG"}}, {5, "EXEC", []string{"1) 1) OK", "   2) OK"}}}
	if err != nil || !reflect.DeepEqual(exchanges, want) {
		t.Fatalf("got %v, %v; want %v", exchanges, err, want)
	}
	for output, equal := range map[string]bool{
		"PONG\n1) 1) OK\n   2) OK\n":           true,
		"PONG\n(0.52s)\n1) 1) OK\n   2) OK\n":  true,
		"PONG!\n1) 1) OK\n   2) OK\n":          false,
		"PONG\n1) 1) OK\n":                     false,
		"PONG\n1) 1) OK\n   2) OK\n   3) OK\n": false,
	} {
		if err := compareReplies(exchanges, output); (err == nil) != equal {
			t.Errorf("%q: %v", output, err)
		}
	}
	if _, err := exchangesOf("```text\nredis> PING\nPONG\n```\n"); err == nil {
		t.Error("a transcript that is not indented was accepted")
	}
}
