package clustercmd

import (
	"io"
	"strings"
	"testing"

	"pegasus/clientlib/internal/shell/cli"
)

func TestWarningsOfASuccessfulToolAreShown(t *testing.T) {
	var said strings.Builder
	c := &cli.Call{Shell: &cli.Shell{Opt: cli.Options{Replica: "sh", Err: &said}}}
	if err := Replica(c, t.Context(), io.Discard, "-c", "echo warning >&2"); err != nil || said.String() != "warning\n" {
		t.Errorf("%q, %v", &said, err)
	}
}
