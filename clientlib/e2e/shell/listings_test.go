package shell

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// onTerminal returns the screen after a command.
func onTerminal(t *testing.T, w *fixture.World, line string) string {
	t.Helper()
	return startTerminal(t, w.Env, w.Program, strings.Fields(line)...).
		await(t, 0, "end", func(_ []string, _ string, ended bool) bool { return ended })
}

func TestListingsOnATerminal(t *testing.T) {
	t.Parallel()
	w, _ := layoutWorld(t)
	long := strings.Repeat("long_name_", 6)
	w.Succeeds(t, "pegasus-shell create -r 1 "+long+"; pegasus-shell drop none --yes")
	const size, rate = ` +[\d.]+ [KMGT]?i?B`, ` +[\d.]+k?`
	for _, c := range []struct{ line, want string }{
		{"ls", `\nsingle +\d+ +available +single +1 +1` + size + rate + rate + `\n`},
		{"ls -a -d", `\n` + long + `\n +\d+ +available +none +4 +1(?s:.*)\nslots +4 +0 +0 +0\n(?s:.*)kept until.*\nnone `},
		{"nodes", `:\d+ +alive +14 +14` + size + rate + rate + size + `\n`},
		{"nodes -d -u -q -i 10", `memory +block_cache +memtables(?s:.*)redis_write/s`},
		{"app_stat -i 10", `\nsingle` + size + strings.Repeat(rate, 8) + `\n`},
		{"app_stat -i 10 -a slots", `\n +3 +127\S+` + size + strings.Repeat(rate, 5) + `\n`},
		{"app_stat -i 10 -q", `redis_read/s(?s:.*)write_cu`},
		{"app_stat -i 10 -u", `\nslots` + size + size + rate + rate + size + `\n`},
		{"server_stat -i 10", `reads/s +writes/s`},
		{"server_info", `:\d+ +meta +\d\.\d.*\n.*:\d+ +replica +\d\.\d`},
	} {
		var screen string
		testenv.Eventually(t, c.line+" shows "+c.want, func() bool { // servers report sizes every few seconds
			previous := screen
			screen = onTerminal(t, w, c.line)
			unknown := !strings.HasPrefix(c.line, "ls -a") && slices.Contains(strings.Fields(screen), "-")
			matches := regexp.MustCompile(c.want).MatchString(screen) && !unknown
			if !matches && screen != previous {
				t.Logf("%s:\n%s", c.line, screen)
			}
			return matches
		})
		for line := range strings.SplitSeq(screen, "\n") {
			if utf8.RuneCountInString(line) > report.Width {
				t.Errorf("%s is too wide:\n%s", c.line, screen)
			}
		}
	}
	for _, line := range []string{"nodes -d", "server_info -t replica-server"} {
		if screen, piped := onTerminal(t, w, line+" --wide"), w.Succeeds(t, "pegasus-shell "+line); len(strings.Fields(screen)) < 2 ||
			strings.Fields(screen)[0] != strings.Fields(piped)[0] {
			t.Errorf("%s --wide shows\n%s\nand a pipe gets\n%s", line, screen, piped)
		}
	}
}

// figures returns the rows of all tables in the JSON of a command.
func figures(t *testing.T, w *fixture.World, line string) (rows []map[string]any) {
	t.Helper()
	var parts map[string]json.RawMessage
	if err := json.Unmarshal([]byte(w.Succeeds(t, "pegasus-shell -j "+line)), &parts); err != nil {
		t.Fatal(err)
	}
	for _, part := range parts {
		var table []map[string]any
		if json.Unmarshal(part, &table) == nil {
			rows = append(rows, table...)
		}
	}
	return rows
}

func TestStatisticsReadExportedMetrics(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Steady: true, Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}})
	apacheOnly := []string{"expired", "filtered", "abnormal", "mem_idx_mb"} // see develop/shell.md
	for _, line := range []string{"app_stat -i 10", "app_stat -a temp -i 10", "server_stat -i 10", "nodes -u -q -i 10", "app_disk temp -d"} {
		testenv.Eventually(t, line+" has a figure in every column", func() bool {
			rows := figures(t, w, line)
			complete := len(rows) > 0
			for _, row := range rows {
				for column, figure := range row {
					if (figure == nil) != slices.Contains(apacheOnly, column) {
						t.Logf("%s: %s is %v", line, column, figure)
						complete = false
					}
				}
			}
			return complete
		})
	}
	for setting, request := range map[string]string{"replica.write_throttling": "set k s v", "replica.read_throttling": "exist k s"} {
		for column, rule := range map[string]string{"delayed": "0*delay*20", "rejected": "0*reject*20"} {
			w.Succeeds(t, "pegasus-shell -t temp set_app_envs "+setting+" '"+rule+"'")
			testenv.Eventually(t, setting+" shows in "+column, func() bool {
				out := w.Succeeds(t, "(while :; do pegasus-shell -t temp "+request+" || :; done >/dev/null 2>&1) & load=$!\n"+
					"pegasus-shell -j app_stat -i 1100; kill $load")
				var stat struct {
					Rows []map[string]any `json:"app_stat"`
				}
				if err := json.Unmarshal([]byte(out), &stat); err != nil {
					t.Fatal(err, out)
				}
				other := map[string]string{"delayed": "rejected", "rejected": "delayed"}[column]
				return stat.Rows[0][column] != 0.0 && stat.Rows[0][other] == 0.0
			})
		}
		w.Succeeds(t, "pegasus-shell -t temp del_app_envs "+setting)
	}
	w.Succeeds(t, "pegasus-shell -t temp set k s v; pegasus-shell start_manual_compact temp")
	testenv.Eventually(t, "the compacted file is counted", func() bool { return figures(t, w, "app_stat -u")[0]["file_num"] == 1.0 })
}
