//go:build system

package onebox

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// Without a meta leader, running servers are still shown as up, and the error names the missing
// ones.
func TestStatusWithoutLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Metas: 2, Replicas: 1})
	if err := c.Kill("meta1"); err != nil {
		t.Fatal(err)
	}
	var status strings.Builder
	// The other meta server may go on leading for a moment.
	testenv.Succeeds(t, "an error that names the missing server", func() error {
		status.Reset()
		if err := c.Status(&status); err == nil || !strings.Contains(err.Error(), c.Metas()[0]) {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
	for _, n := range c.Nodes {
		want := "serving"
		if n.Name == "meta1" {
			want = "down"
		}
		line := status.String()[strings.Index(status.String(), n.Name):]
		if line, _, _ = strings.Cut(line, "\n"); !strings.HasSuffix(line, want) {
			t.Errorf("%q, want it %s", line, want)
		}
	}
}
