//go:build cgo

package simulated

import (
	"regexp"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/words"
)

// Shell is the main function of pegasus-shell, with the settings of testcluster.ShellEnv.
func (c *cluster) Shell(args []string, stdin string) (string, int) {
	var own clientlib.Options
	c.Complete(&own)
	settings := cli.Settings{Clusters: []cli.Cluster{{Name: "test", Metas: own.Metas}}, Timeout: 20 * time.Second}
	var out strings.Builder
	s := cli.New(cli.Options{
		Load: func(string) (cli.Settings, error) { return settings, nil },
		In:   strings.NewReader(stdin), Out: &out, Err: &out, IgnoreInterrupts: true,
		AdjustClient: func(o *clientlib.Options) { o.Dial, o.Resolve = own.Dial, own.Resolve },
	})
	err := shell.Run(s, c.t.Context(), args)
	s.Close()
	if err != nil {
		s.Say(err)
	}
	*s = cli.Shell{} // see shelltest.Run
	return out.String(), cli.ExitCode(err)
}

var separator = regexp.MustCompile(`\n|; | && `)

// Script runs calls of pegasus-shell up to the first that fails. It knows nothing else of bash.
func (c *cluster) Script(text string) (out string, code int) {
	for _, command := range separator.Split(text, -1) {
		args, err := words.Split(strings.TrimSuffix(command, " 2>&1"))
		if err != nil || len(args) == 0 || args[0] != "pegasus-shell" {
			c.t.Fatalf("a simulated shell cannot run %q", command)
		}
		more, code := c.Shell(args[1:], "")
		out += more
		if code != 0 {
			return out, code
		}
	}
	return out, 0
}
