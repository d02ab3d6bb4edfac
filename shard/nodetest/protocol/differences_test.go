package protocol

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

// Rows of the differences page are cited by number, so the numbers must be unique and ascending.
func TestDifferencesAreNumbered(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../conf/docs/migrate/differences.md")
	if err != nil {
		t.Fatal(err)
	}
	last := map[string]int{}
	for _, m := range regexp.MustCompile(`(?m)^\| ([A-Z])(\d+) \|`).FindAllStringSubmatch(string(text), -1) {
		n, err := strconv.Atoi(m[2])
		if err != nil {
			t.Fatal(err)
		}
		if n <= last[m[1]] {
			t.Errorf("%s%d stands behind %s%d", m[1], n, m[1], last[m[1]])
		}
		last[m[1]] = n
	}
	if len(last) < 3 {
		t.Errorf("rows of %d kinds found, want data plane, meta server and replica server", len(last))
	}
}
