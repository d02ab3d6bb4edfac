package meter

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"pegasus/conf/reference"
	"pegasus/netcore/testenv"
)

// `make docs` runs this test to write the lists.
func TestAlertsListAllOperations(t *testing.T) {
	const path = "conf/prometheus/alerts.yml"
	text, err := os.ReadFile(testenv.Root(path))
	testenv.Must(t, err)
	ops := map[string][]string{}
	for k := None + 1; k < Kinds; k++ {
		alert := "PegasusReadsSlow"
		if k.Write() {
			alert = "PegasusWritesSlow"
		}
		ops[alert] = append(ops[alert], k.String())
	}
	want := string(text)
	for alert, list := range ops {
		matcher := regexp.MustCompile(`(- alert: ` + alert + `\n(?: {8}.*\n)*? {8}.*\bop=~")[^"]*`)
		if !matcher.MatchString(want) {
			t.Fatalf(`%s has no matcher op=~"..."`, alert)
		}
		want = matcher.ReplaceAllString(want, "${1}"+strings.Join(list, "|"))
	}
	if found := regexp.MustCompile(`\bop *[=!]~? *"\w`).FindAllString(want, -1); len(found) != len(ops) {
		t.Errorf("%s selects operations in %d places, but this test generates %d", path, len(found), len(ops))
	}
	reference.CheckFile(t, path, string(text), want)
}
