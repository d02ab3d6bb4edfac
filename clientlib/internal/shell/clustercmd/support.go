package clustercmd

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/waits"
	"pegasus/clientlib/support"
)

func SupportCommands(s *cli.Shell) []*cobra.Command {
	var o support.Options
	var output string
	const short = "write an archive with the versions, configuration, state, problems, logs and profiles of all servers, without secrets or records"
	cmd := s.Command(cli.GroupCluster, "support_bundle [file]", short, func(c *cli.Call, args []string) error {
		if len(args) > 0 && output != "" {
			return cli.Usagef("name the archive either as an argument or with --output")
		}
		if o.CPUProfile < 0 || o.CPUProfile > time.Minute {
			return cli.Usagef("--cpu_profile=%v: want 0s to 1m", o.CPUProfile)
		}
		for _, address := range o.Servers {
			if _, _, err := net.SplitHostPort(address); err != nil {
				return cli.Usagef("--servers: %q is not host:port", address)
			}
		}
		name := cmp.Or(output, "pegasus-support-"+time.Now().UTC().Format("20060102-150405")+".tar.gz")
		if len(args) > 0 {
			name = args[0]
		}
		return supportBundle(c, name, o)
	})
	f := cmd.Flags()
	f.StringVarP(&output, "output", "o", "", "the archive; default: pegasus-support-TIME.tar.gz")
	f.DurationVar(&o.CPUProfile, "cpu_profile", 3*time.Second, "how long to profile each server; 0s: no CPU profiles")
	f.StringSliceVar(&o.Servers, "servers", nil, "replica servers to include even if no meta leader names them")
	return []*cobra.Command{cli.Note(cmd, cli.NoteLog)}
}

func supportBundle(c *cli.Call, name string, o support.Options) error {
	a, err := c.Admin()
	if err != nil {
		return err
	}
	o.Timeout, o.Version = c.Timeout, c.Opt.Version
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	endWait := waits.Begin(c.Ctx, "collecting state and profiles from the servers")
	m, err := support.Write(c.Ctx, file, a, o)
	endWait()
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	for _, missing := range m.Missing {
		fmt.Fprintf(c.Opt.Err, "warning: %s is missing: %s\n", missing.Path, missing.Error)
	}
	return c.Out.Object(fmt.Sprintf("wrote %s: %d files, %d missing", name, m.Files, len(m.Missing)),
		"file", name, "files", m.Files, "missing", len(m.Missing))
}
