// Package shelltest runs the shell within the process of a test, so that a simulation outside
// clientlib can use its commands.
package shelltest

import (
	"context"
	"io"
	"strings"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell"
	"pegasus/clientlib/internal/shell/cli"
)

// Run executes a command line, and returns its standard output. adjust completes the options of the
// shell's clients.
func Run(ctx context.Context, metas []string, adjust func(*clientlib.Options), args ...string) (string, error) {
	var out strings.Builder
	s := cli.New(cli.Options{
		Load:         func(string) (cli.Settings, error) { return cli.Settings{Default: strings.Join(metas, ",")}, nil },
		In:           strings.NewReader(""),
		Out:          &out,
		Err:          io.Discard,
		AdjustClient: adjust, IgnoreInterrupts: true,
	})
	defer func() {
		s.Close()
		*s = cli.Shell{} // cobra keeps every completion function, and so the shell and its caller
	}()
	err := shell.Run(s, ctx, args)
	return out.String(), err
}
