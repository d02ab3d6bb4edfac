package shell

import (
	"os"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/internal/shell/cli"
)

// refusedExamples need a state that the cluster of TestEveryCommand lacks or cannot hold still,
// such as another server or a running download. The test shows that they are refused for that
// reason.
var refusedExamples = map[string]string{
	"balance":               "ERR_APP_NOT_EXIST", // where a primary is differs from run to run
	"disk_migrate":          "replica(9.0) not found",
	"set_layout":            `there is no table "orders"`,
	"merge":                 `there is no table "orders"`, // a merge takes seconds
	"meta_add":              "start the new member first",
	"meta_remove":           "is not a member",
	"decommission":          "there is no node",
	"remove_node":           "is alive",
	"recover":               "ERR_SERVICE_ALREADY_RUNNING",
	"discard_unknown_table": "no server reports replicas of an unknown table",
	"rotate_token_key":      "logins are off",
	"pause_bulk_load":       "is not executing bulk load",
	"restart_bulk_load":     "is not executing bulk load",
	"cancel_bulk_load":      "is not executing bulk load",
}

// Every command's example is a line of the script that TestEveryCommand runs on a real cluster.
func TestExamplesAreRun(t *testing.T) {
	script, err := os.ReadFile("../../e2e/shell/testdata/commands.txt")
	if err != nil {
		t.Fatal(err)
	}
	outputs := map[string][]string{}
	for _, step := range strings.Split(string(script), "\nrun")[1:] {
		input, output, _ := strings.Cut(step, "\n----\n")
		options, lines, _ := strings.Cut(input, "\n")
		if strings.Contains(options, "stdin") {
			output = "" // a script's exit code is that of its last line
		}
		for line := range strings.SplitSeq(lines, "\n") {
			outputs[line] = append(outputs[line], output)
		}
	}
	variables := strings.NewReplacer("10.0.0.1:34801", "$NODE1", "10.0.0.2:34801", "$NODE2", "10.0.0.3:34801", "$NODE3",
		"10.0.0.4:34801", "$NODE4", "10.0.0.4:34601", "$NEWMETA", "10.0.0.4:34611", "$NEWRAFT", "10.0.1.1:34601", "$METAS",
		"/var/lib/pegasus/replica", "$DATA", "/srv", "$TMP", "/mnt/backup", "$BACKUPS",
		"1767225600000", "$BACKUP_ID", "1767312000", "$DUP_ID")
	for _, front := range []bool{true, false} {
		for _, c := range root(cli.New(cli.Options{}), front).Commands() {
			line := variables.Replace(examples[c.Name()])
			ran := slices.ContainsFunc(outputs[line], func(out string) bool {
				if refusal, ok := refusedExamples[c.Name()]; ok {
					return strings.Contains(out, refusal)
				}
				return !strings.Contains(out, "[exit ")
			})
			if c.Example == "" || !slices.Contains(strings.Fields(line), c.Name()) || !ran {
				t.Errorf("%s: commands.txt does not run the example %q of examples.go with the expected result", c.Name(), line)
			}
		}
	}
}
