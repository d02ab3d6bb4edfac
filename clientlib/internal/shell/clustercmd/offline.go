package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/internal/shell/cli"
)

// The offline tools read the files of a replica server: stores, logs, data directories. They are part of
// pegasus-replica, because its formats are known to no other program, it is linked with RocksDB where this one needs no
// cgo, and a server and the tools for its files then have the same version. The shell runs it when it lies beside it.
func OfflineCommands(s *cli.Shell) []*cobra.Command {
	keys := option{name: "config", kind: text, usage: "configuration file of the server, which names the keys of encrypted data"}
	return []*cobra.Command{
		offline(s, "check", "check <data_dir> [data_dir...]", "verify the data directories of a stopped server", keys,
			option{name: "log_dir", kind: text, usage: "log directory; by default log/ in the first data directory"},
			option{name: "deep", kind: boolean, usage: "read and verify every block of every store"}),
		offline(s, "local_get", "local_get <db_path> <hash_key> <sort_key>", "read a record from a store on this machine", keys),
		offline(s, "sst_dump", "sst_dump", "inspect the files of a store", keys,
			option{name: "file", kind: text, usage: "store directory, or one .sst file", needed: true},
			option{name: "command", kind: text, value: "check", usage: "check: verify checksums; scan: print records; raw: print stored bytes; none"},
			option{name: "from", kind: text, usage: "first key in hex"},
			option{name: "to", kind: text, usage: "end key in hex, exclusive"},
			option{name: "read_num", kind: number, usage: "maximum number of records per file, 0 for all"},
			option{name: "show_properties", kind: boolean, usage: "show the properties of the files"},
			option{name: "pegasus_data", kind: boolean, usage: "decode keys and values"}),
		offline(s, "mlog_dump", "mlog_dump", "print the mutation log of a server", keys,
			option{name: "input", letter: "i", kind: text, usage: "log directory of one shard", needed: true},
			option{name: "detailed", letter: "d", kind: boolean, usage: "show the records of each mutation too"},
			option{name: "gpid", letter: "g", kind: text, usage: "this partition only, APP_ID.INDEX"}),
		offline(s, "verify_backup", "verify_backup <root/backup_id>", "read a whole backup and report what is missing or damaged",
			option{name: "config", kind: text, usage: "configuration file of a server that has the provider"},
			option{name: "provider", kind: text, usage: "provider in that file; by default the backup is a directory on this machine"}),
	}
}

type optionKind int

const (
	text optionKind = iota
	boolean
	number
)

// option is an option that is handed on.
type option struct {
	name, letter, value, usage string
	kind                       optionKind
	needed                     bool
}

// offline is a command that runs `pegasus-replica NAME` with the same options and arguments.
func offline(s *cli.Shell, name, use, short string, options ...option) *cobra.Command {
	cmd := s.Command(cli.GroupOffline, use, short, func(c *cli.Call, args []string) error {
		if c.Opt.Replica == "" {
			return ErrNoReplica
		}
		line := []string{name}
		for _, o := range options {
			if f := c.Cmd.Flags().Lookup(o.name); f.Changed {
				line = append(line, "--"+o.name+"="+f.Value.String())
			}
		}
		if c.Out.JSON {
			line = append(line, "--json")
		}
		if c.EscapeAll {
			line = append(line, "--escape_all")
		}
		return Replica(c, c.Ctx, c.Out.W, append(append(line, "--"), args...)...)
	})
	for _, o := range options {
		f := cmd.Flags()
		switch o.kind {
		case text:
			f.StringP(o.name, o.letter, o.value, o.usage)
		case boolean:
			f.BoolP(o.name, o.letter, false, o.usage)
		case number:
			f.Int64P(o.name, o.letter, 0, o.usage)
		}
		if o.needed {
			cli.Needs(cmd, o.name)
		}
	}
	cmd.ValidArgsFunction = nil // files
	return cmd
}

// ErrNoReplica says what the offline commands need.
var ErrNoReplica = errors.New("the offline tools are part of pegasus-replica, which was found neither next to pegasus-shell nor in PATH")

// Replica runs a tool of pegasus-replica. Its exit codes are those of the shell.
func Replica(c *cli.Call, ctx context.Context, out io.Writer, args ...string) error {
	var said strings.Builder
	cmd := ReplicaCommand(c, ctx, args)
	cmd.Stdout, cmd.Stderr = out, &said
	err := cmd.Run()
	if err == nil && said.Len() > 0 { // warnings
		fmt.Fprint(c.Opt.Err, said.String())
	}
	return ReplicaError(c, ctx, err, said.String())
}

// patienceAfterInterrupt is how long a tool may take to remove its temporary files.
const patienceAfterInterrupt = 10 * time.Second

// ReplicaCommand is a tool that is interrupted when ctx ends, and killed only if that is no use.
func ReplicaCommand(c *cli.Call, ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.Opt.Replica, args...)
	cmd.WaitDelay = patienceAfterInterrupt
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	return cmd
}

// ReplicaError is what a tool of pegasus-replica has ended with.
func ReplicaError(c *cli.Call, ctx context.Context, err error, said string) error {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	case errors.As(err, &exit):
		return cli.OfflineError{Code: exit.ExitCode(), Message: strings.TrimSpace(said)}
	}
	return fmt.Errorf("%s: %w", c.Opt.Replica, err)
}
