package shell

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// manualPages are the pages under conf/docs whose commands TestManual runs. They share one cluster,
// so the pages that take a server out of service come last. redis-pubsub.md leaves a setting on
// table temp, which `create temp` in deployment.md would reject.
var manualPages = strings.Fields(`
	../../README.md README.md start/quick-start.md start/dev-server.md start/first-application.md start/testing.md start/production.md
	concepts/data-model.md concepts/atomicity.md concepts/consistency.md concepts/architecture.md concepts/glossary.md
	develop/go-client.md develop/transactions.md develop/shell.md develop/import-export.md develop/errors.md develop/change-feed.md
	develop/redis-layouts.md develop/redis.md develop/redis-transactions.md develop/redis-failover.md develop/recipes.md
	develop/geo.md migrate/from-redis.md migrate/from-apache-pegasus.md migrate/differences.md
	develop/redis-scripts.md develop/redis-streams.md develop/redis-caching.md develop/redis-debugging.md
	operate/deployment.md operate/addresses.md develop/redis-pubsub.md operate/kubernetes.md operate/sizing.md operate/overload.md operate/latency.md operate/tables.md operate/monitoring.md
	operate/troubleshooting.md operate/storage-providers.md operate/backup.md operate/bulk-load.md operate/split.md
	operate/duplication.md operate/meta-servers.md operate/machines.md operate/integrity.md operate/disks.md operate/network.md operate/clocks.md
	operate/upgrades.md operate/old-releases.md operate/scaling.md operate/jobs.md operate/local-reads.md`)

// scriptPages have ```sh blocks, which other tests run through scripts.
var scriptPages = []string{"operate/backup.md", "operate/bulk-load.md", "operate/split.md", "operate/duplication.md"}

// skippedPages are the pages that TestManual does not run, by prefix.
var skippedPages = []string{
	"reference/", "operate/problems.md", // command synopses, not examples
	"internals/", // tests and benchmarks
	// TestSecureManual runs these on a cluster with TLS and authentication.
	"operate/authentication.md", "operate/authorization.md", "operate/kerberos.md", "operate/tls.md",
	"operate/encryption.md", "operate/threat-model.md",
}

// elsewhere lists, by prefix, the commands that TestManual does not run, with the reason or the test
// that covers them.
var elsewhere = []struct{ begins, reason string }{
	{"go ", "TestToolsFromTheReadme, TestFirstApplication"},
	{"bin/pegasus-onebox ", "controls the user's own cluster; tests of conf/onebox"},
	{"pegasus-onebox start", "takes the usual ports; TestStartGivesOnlyANewClusterDatabase0"},
	{"pegasus-onebox init db1", "TestReplacingAllMetaServersNeedsNoRestart"},
	{"pegasus-shell meta_add", "TestReplacingAllMetaServersNeedsNoRestart"},
	{"pegasus-shell meta_remove", "TestReplacingAllMetaServersNeedsNoRestart"},
	{"pegasus-shell remove_node", "TestDeadServerIsReplacedAndLeavesTheList"},
	{"pegasus-onebox dev", "takes the usual ports and does not end by itself; TestDevThroughMappedPorts"},
	{"sudo ", "changes the machine; make package-test"},
	{"tar ", "needs a package; make package-test"},
	{"for host in", "copies to other machines"},
	{"podman ", "builds an image"},
	{"helm ", "needs Kubernetes"},
	{"kubectl ", "needs Kubernetes"},
	{"pegasus-shell upgrade", "TestUpgrade"},
	{"pegasus-shell user add prometheus", "TestPrometheusScrapesEveryServer"},
	{"pegasus-shell grant prometheus", "TestPrometheusScrapesEveryServer"},
	{"drop TABLE --reserve_seconds", "later pages need the table"},
	{"pegasus-replica --config FILE --disk-gone", "needs a lost disk; tests of shard/internal/storage/datadir"},
	{"pegasus-replica mlog_dump --detailed --input=DIR", "needs undecided writes; TestLastWriteIsSavedBeforeLearning"},
	{"pegasus-meta --config FILE", "needs lost metas; tests of metasvc and clientlib/e2e/faults"},
	{"discard_unknown_table", "needs lost metas; TestLostMetaStateReusesNothing"},
	{"recall APP_ID", "TestEveryCommand"},
	{"restore -a TABLE --time", "TestRestoreTime"},
	{"modify_backup_policy", "TestEveryCommand"},
	{"pause_split", "TestSplit"},
	{"restart_split", "TestSplit"},
	{"cancel_split", "TestSplit"},
	{"start_bulk_load", "TestBulkLoadPage"},
	{"bulk_files", "TestBulkFilesPage"},
	{"pause_bulk_load", "TestEveryCommand"},
	{"restart_bulk_load", "TestEveryCommand"},
	{"cancel_bulk_load", "TestEveryCommand"},
	{"add_dup -r 1", "TestDuplicationThatCannotBegin"},
	{"pegasus-shell -c new", "make apache-test"},
	{"add_dup TABLE new", "make apache-test"},
	{"pegasus-shell export backup.csv", "TestApacheBackup"},
	{"pegasus-shell -t temp redis_import", "TestMovingFromRedis"},
	{"pegasus-shell -t temp redis_export", "TestMovingFromRedis"},
	{"pegasus-shell redis_import --check", "TestMovingFromRedis"},
	{"pegasus-shell -t temp changes", "does not end by itself; TestChanges"},
	{"pegasus-shell  ", "TestSession"},
}

// example is a command on a page.
type example struct {
	text  string
	shell bool     // the page omits "pegasus-shell" before it
	shown []string // the output that the page shows
}

var firstWords = regexp.MustCompile(`^(bin/)?(pegasus-(shell|onebox|meta|replica)|make|go|sudo|tar|for|podman|helm|kubectl) `)

// commandsOf extracts a page's commands: those in indented blocks, and inline code that is a command
// with arguments. It skips fenced blocks.
func commandsOf(t *testing.T, page, text string, shell map[string]bool) (list []example) {
	fenced, answers := false, false
	code := regexp.MustCompile("`([^`]+)`")
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		block, indented := strings.CutPrefix(line, "    ")
		block = strings.TrimSpace(block)
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			fenced = !fenced
			if script := line == "```" || line == "```sh"; fenced && script && !slices.Contains(scriptPages, page) {
				t.Errorf("%s: no test runs its fenced script; indent the commands, or name the block's language", page)
			}
		case fenced:
		case !indented:
			answers = false
			for _, m := range code.FindAllStringSubmatch(line, -1) {
				switch word, _, more := strings.Cut(m[1], " "); {
				case firstWords.MatchString(m[1]):
					list = append(list, example{text: m[1]})
				case more && shell[word]:
					list = append(list, example{text: m[1], shell: true})
				}
			}
		case strings.HasPrefix(block, "$ "):
			list, answers = append(list, example{text: block[2:]}), true
		case strings.HasPrefix(block, "> "):
			list = append(list, example{text: block[2:], shell: true})
		case answers && block != "":
			last := &list[len(list)-1]
			last.shown = append(last.shown, block)
		case firstWords.MatchString(block):
			list = append(list, example{text: block})
		}
	}
	return list
}

// reader follows the manual on a cluster of its own.
type reader struct {
	*fixture.World
	t    *testing.T
	dir  string // working directory
	node string

	sources string
}

// fill replaces a command's placeholders and drops its optional parts.
func (r *reader) fill(text string) string {
	for _, optional := range []string{`\[[^][]*\]`, `\[[^][]*\]`, `,\.\.\.`} {
		text = regexp.MustCompile(optional).ReplaceAllString(text, "")
	}
	return strings.NewReplacer("10.0.0.1:34601", r.Cluster.Metas()[0], "10.0.0.", "127.0.0.", "HOST:PORT", r.node, "ADDRESS", r.node, "TABLE", "temp",
		"PROVIDER", "local", "NEW_NAME", "anew", "COMMAND", "set", "help GROUP", "help data", "disk2:/data", "disk2:"+r.dir).Replace(text)
}

// run executes a command at a terminal and confirms its prompts. Make targets take too long, so
// they only have to exist.
func (r *reader) run(c example) {
	r.t.Helper()
	line := r.fill(c.text)
	if c.shell {
		line = "pegasus-shell " + line
	}
	if target, ok := strings.CutPrefix(line, "make "); ok {
		line = "make -C " + r.sources + " -n " + target
	}
	if args, ok := strings.CutPrefix(line, "redis-cli "); ok {
		r.runRedis(args, c.shown)
		return
	}
	testenv.Succeeds(r.t, line, func() error {
		x := startTerminal(r.t, r.Env, "bash", "-c", "cd "+r.dir+" && "+line)
		sure := false
		out := x.await(r.t, 0, "end", func(lines []string, _ string, ended bool) bool {
			if !sure && strings.HasSuffix(strings.Join(lines, ""), "[y/N]") {
				sure = true
				x.keys(r.t, "y\r")
			}
			return ended
		})
		err := x.cmd.Wait()
		if err != nil && (strings.HasSuffix(line, " health") || strings.Contains(out, "a conflicting job is already running")) {
			return errors.New(out) // a user would wait
		}
		if err != nil {
			r.t.Errorf("%s: %v\n%s", line, err, out)
		}
		for _, s := range c.shown {
			if !strings.Contains(out, s) {
				r.t.Errorf("%s: want %s, got\n%s", line, s, out)
			}
		}
		return nil
	})
}

// runRedis runs redis-cli in a subtest, which is skipped if the program is missing.
func (r *reader) runRedis(args string, shown []string) {
	r.t.Run("redis-cli", func(t *testing.T) {
		servers, err := r.Cluster.Redis()
		if err != nil {
			t.Fatal(err)
		}
		sub := *r
		sub.t = t
		sub.run(example{text: testenv.Program(t, "redis-cli") + " -u redis://" + servers[0] + " " + args, shown: shown})
	})
}

// A new page is either run or explicitly skipped.
func TestEveryPageIsListed(t *testing.T) {
	pages, err := fs.Glob(os.DirFS(testenv.Root("conf", "docs")), "*/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal(pages, err)
	}
	for _, page := range pages {
		skipped := slices.ContainsFunc(skippedPages, func(prefix string) bool { return strings.HasPrefix(page, prefix) })
		if !skipped && !slices.Contains(manualPages, page) {
			t.Errorf("add %s to manualPages", page)
		}
	}
}

// newReader starts a cluster, and prepares the files that the manual's commands name.
func newReader(t *testing.T, o onebox.Options) *reader {
	w := fixture.Start(t, o)
	r := &reader{World: w, t: t, dir: t.TempDir(), node: w.Cluster.Replicas()[2], sources: testenv.Root()}
	config := fmt.Sprintf("timeout = \"30s\"\n[[clusters]]\nname = \"onebox\"\nmetas = [%q]\n", w.Cluster.Metas()[0])
	for name, text := range map[string]string{
		"shell.toml": config, "photo.jpg": "\xff\xd8\x00", "commands.txt": "ls\nuse temp\n",
		"mapping.json": `{"hash_key": "${0}", "values": [{"sort_key": "name", "value": "${1}"}, {"sort_key": "city", "value": "${2}"}]}`,
		"users.csv":    "id,name,city,balance,until\n1,Ann,Zürich,12.5,\n2,Zoë,Tōkyō,-3,2100-12-31\n", "bin/pegasus-shell": "#!/bin/sh\nexec " + w.Program + ` "$@"` + "\n",
	} {
		path := filepath.Join(r.dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	// A copy, because the program looks for its cluster beside itself.
	if out, err := exec.Command("cp", onebox.Program(t, "conf/pegasus-onebox"), filepath.Join(r.dir, "bin")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, server := range []string{"metasvc/pegasus-meta", "shard/pegasus-replica"} {
		if err := os.Symlink(onebox.Program(t, server), filepath.Join(r.dir, "bin", filepath.Base(server))); err != nil {
			t.Fatal(err)
		}
	}
	w.Env = append(w.Env, "PEGASUS_SHELL_CONFIG="+filepath.Join(r.dir, "shell.toml"), "PATH="+filepath.Join(r.dir, "bin")+":"+os.Getenv("PATH"))
	return r
}

// TestQuickStart runs the examples of the first pages on the cluster that those pages start.
func TestQuickStart(t *testing.T) {
	t.Parallel()
	r := newReader(t, onebox.Options{Metas: 1, SpreadDatabase: true})
	for _, page := range []string{"README.md", "conf/docs/start/quick-start.md"} {
		text, err := os.ReadFile(testenv.Root(page))
		r.Cluster.Must(err)
		for _, c := range commandsOf(t, page, string(text), nil) {
			if strings.HasPrefix(c.text, "bin/pegasus-shell ") {
				r.run(c)
			}
		}
	}
}

// TestManual runs the manual's commands as they are written.
func TestManual(t *testing.T) {
	t.Parallel()
	r := newReader(t, onebox.Options{Metas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 8, Replicas: 3}}})
	r.Succeeds(t, "pegasus-shell create db0 -p 16 -e redis.layout=spread")
	names, _ := r.Exec(t, []string{"__complete", ""}, "")
	shell := map[string]bool{}
	for l := range strings.Lines(names) {
		name, _, _ := strings.Cut(l, "\t")
		shell[name] = true
	}
	used := map[string]bool{}
	for _, page := range manualPages {
		text, err := os.ReadFile(filepath.Join(r.sources, "conf", "docs", page))
		if err != nil {
			t.Fatal(err)
		}
		if page == "operate/jobs.md" {
			r.askServers(string(text))
			continue
		}
	commands:
		for _, c := range commandsOf(t, page, string(text), shell) {
			for _, e := range elsewhere {
				if strings.HasPrefix(c.text+"\n", e.begins) {
					used[e.begins] = true
					continue commands
				}
			}
			if strings.HasPrefix(c.text, "pegasus-onebox ") && strings.HasSuffix(c.text, " start") {
				t.Fatalf("%s: %q would leave a cluster running; add it to elsewhere", page, c.text)
			}
			r.run(c)
		}
	}
	for _, e := range elsewhere {
		if !used[e.begins] {
			t.Errorf("no page has the command %q", e.begins)
		}
	}
	if photo, err := os.ReadFile(filepath.Join(r.dir, "copy.jpg")); err != nil || string(photo) != "\xff\xd8\x00" {
		t.Errorf("the photo came back as %q, %v", photo, err)
	}
}

// askServers sends the remote commands of the jobs page to the meta leader. Each must succeed once
// the jobs before it have ended.
func (r *reader) askServers(page string) {
	client, err := r.Cluster.Client()
	if err != nil {
		r.t.Fatal(err)
	}
	defer client.Close()
	a, leader := admin.New(client), r.Cluster.Metas()[0]
	r.run(example{text: "add_backup_policy -p NAME -b PROVIDER -a TABLE", shell: true})
	r.run(example{text: "decommission HOST:PORT", shell: true}) // a job that does not end: there is no other server for its replicas
	requests := regexp.MustCompile("(?m)^\\| (`[^|]*`) \\|").FindAllStringSubmatch(page[strings.Index(page, "\n## Remote commands"):], -1)
	for _, cell := range requests {
		for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(cell[1], -1) {
			// TestUpgrade, TestDeadServerIsReplacedAndLeavesTheList
			if strings.HasPrefix(m[1], "upgrade") || strings.HasPrefix(m[1], "node.remove") {
				continue
			}
			testenv.Succeeds(r.t, m[1], func() error {
				words := strings.Fields(strings.ReplaceAll(r.fill(m[1]), "ID", r.idFor(a, m[1])))
				answer, err := a.Command(context.Background(), leader, words[0], words[1:]...)
				if err != nil {
					r.t.Fatal(err)
				}
				var is struct{ Error string }
				if err := json.Unmarshal([]byte(answer), &is); err != nil {
					r.t.Fatalf("%s: %v: %s", m[1], err, answer)
				}
				if is.Error != "ok" {
					return errors.New(answer)
				}
				return nil
			})
		}
	}
}

// idFor returns the ID of the newest backup for a backup command, and otherwise that of the newest
// decommission job. The newest job of all may be a backup that the policy has started meanwhile.
func (r *reader) idFor(a admin.Admin, request string) string {
	jobs, err := a.Jobs(r.t.Context())
	jobs = slices.DeleteFunc(jobs, func(j admin.Job) bool { return j.Kind != "decommission" })
	backups, errB := a.Backups(r.t.Context())
	if err != nil || errB != nil || len(jobs)*len(backups) == 0 {
		r.t.Fatal(jobs, err, backups, errB)
	}
	if strings.HasPrefix(request, "backup") {
		return strconv.FormatInt(backups[0].ID, 10)
	}
	return strconv.FormatInt(jobs[0].ID, 10)
}
