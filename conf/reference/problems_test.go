package reference

import (
	"fmt"
	"testing"

	"pegasus/netcore/health/problem"
)

func TestProblems(t *testing.T) {
	var s Section
	for _, k := range problem.Catalogue() {
		delay := ""
		if k.Grace > 0 {
			delay = fmt.Sprintf(", listed after %.0f seconds", k.Grace.Seconds())
		}
		s.Printf("\n### %s\n\nSeverity: %s%s.\n%s\n\nRemedy: %s\n", k.Name, k.Severity, delay, Prose(k.Meaning), Prose(k.Remedy))
	}
	CheckGenerated(t, "conf/docs/operate/problems.md", s.String())
}
