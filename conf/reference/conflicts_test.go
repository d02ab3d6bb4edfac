package reference

import (
	"testing"

	"pegasus/metasvc/state/conflict"
)

func TestOperationConflicts(t *testing.T) {
	var s Section
	titles := []string{"running ↓ new →"}
	for next := range conflict.Count {
		titles = append(titles, next.String())
	}
	s.Table(titles...)
	for running := range conflict.Count {
		row := []string{running.String()}
		for next := range conflict.Count {
			row = append(row, conflict.Between(running, next).String())
		}
		s.Row(row...)
	}
	CheckGenerated(t, "conf/docs/operate/jobs.md", s.String())
}
