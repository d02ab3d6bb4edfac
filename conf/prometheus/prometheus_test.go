package prometheus

import (
	"os"
	"regexp"
	"testing"
)

// Every alert has a test in which it goes off.
func TestAlertsAreTested(t *testing.T) {
	t.Parallel()
	rules, tests := read(t, "alerts.yml"), read(t, "alerts_test.yml")
	names := regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(rules, -1)
	if len(names) < 10 {
		t.Fatalf("only %d alerts found", len(names))
	}
	for _, m := range names {
		if !regexp.MustCompile(`alertname: ` + m[1] + `\n\s+exp_alerts:\n`).MatchString(tests) {
			t.Errorf("no test in which %s goes off", m[1])
		}
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
