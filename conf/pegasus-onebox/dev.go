package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"pegasus/conf"
	"pegasus/conf/onebox"
)

const devUsage = `pegasus-onebox dev [flags]

Runs a development server in the foreground until Ctrl-C or SIGTERM: one meta server and one replica
server with a Redis port. It keeps one copy of the data and has no authentication.

flags:
`

// dev runs the command dev. global is the parsed flag set of the program, whose --dir, --bin,
// --free-ports and --redis-layout may also precede the command.
func dev(ctx context.Context, global *flag.FlagSet, args []string, out io.Writer) (err error) {
	var o onebox.DevOptions
	f := flag.NewFlagSet("pegasus-onebox dev", flag.ContinueOnError)
	f.StringVar(&o.Dir, "dir", "", "directory that keeps the data (default a temporary one, deleted at exit)")
	f.StringVar(&o.Bin, "bin", binFolder(), "directory with pegasus-meta and pegasus-replica")
	f.StringVar(&o.Listen, "listen", "", "IP address to listen on; 0.0.0.0 or :: for all interfaces, as in a container (default 127.0.0.1)")
	f.StringVar(&o.Advertise, "advertise", "", "`HOST[:PORT]` at which native clients reach the replica port (default the listen address, or 127.0.0.1)")
	f.IntVar(&o.RedisPort, "redis-port", 0, "port for Redis clients (default 6379)")
	f.IntVar(&o.MetaPort, "meta-port", 0, "port that native clients and the shell are given (default 34601)")
	f.IntVar(&o.ReplicaPort, "replica-port", 0, "port that native clients are sent to for data (default 34801)")
	f.BoolVar(&o.FreePorts, "free-ports", false, "use free ports instead of the defaults")
	f.StringVar(&o.RedisLayout, "redis-layout", "", "`layout` of new Redis databases: "+layoutChoices+" (default that of database 0, or single)")
	global.Visit(func(g *flag.Flag) {
		if g.Name != "redis" && g.Name != "dev-databases" && f.Set(g.Name, g.Value.String()) != nil {
			err = fmt.Errorf("dev does not take --%s; `pegasus-onebox start` runs larger or secured clusters", g.Name)
		}
	})
	if err != nil {
		return err
	}
	if args, err = parseMixed(f, args, devUsage, out); err != nil {
		return err
	}
	if len(args) > 0 {
		return fmt.Errorf("dev takes no argument %q; `pegasus-onebox dev --help` shows the flags", args[0])
	}
	f.Visit(func(g *flag.Flag) {
		if port, ok := g.Value.(flag.Getter).Get().(int); ok && (port < 1 || port > 65535) {
			err = fmt.Errorf("--%s %d: want 1 to 65535", g.Name, port)
		} else if g.Name == "dir" && o.Dir == "" {
			err = errors.New(`--dir "": want the directory for the data`)
		}
	})
	if err != nil {
		return err
	}
	// Closing the terminal must also remove the temporary directory, unless nohup is in effect.
	if !signal.Ignored(syscall.SIGHUP) {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	lifetime := "kept"
	if o.Dir == "" {
		if o.Dir, err = os.MkdirTemp("", "pegasus-dev-"); err != nil {
			return fmt.Errorf("%w; name a writable directory with --dir", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(o.Dir)) }()
		lifetime = "deleted at exit; --dir keeps it"
	} else if o.Dir, err = conf.Path("", o.Dir); err != nil {
		return fmt.Errorf("--dir %w", err)
	}
	conf.UnsetClientVariables() // they describe how to connect to some other cluster

	began := time.Now()
	starting, cancel := context.WithTimeout(ctx, onebox.Timeout)
	defer cancel()
	server, err := onebox.StartDev(starting, o)
	if err != nil {
		if ctx.Err() != nil {
			return nil // interrupted; the daemons have been stopped
		}
		return err
	}
	noteShellConfig(out, onebox.RemoveStaleShellConfig(conf.ShellFile(), server.Meta))
	printDev(out, &o, server, lifetime, time.Since(began))
	return errors.Join(server.Wait(ctx), server.Stop())
}

func printDev(out io.Writer, o *onebox.DevOptions, server *onebox.Dev, lifetime string, took time.Duration) {
	var b strings.Builder
	databases := fmt.Sprintf("databases 0 to %d", onebox.DevDatabases-1)
	if server.RedisLayout == onebox.SpreadLayout {
		databases += ", layout " + server.RedisLayout
	} else if o.RedisLayout == "" {
		server.Notes = append(server.Notes, "to develop for a cluster, create the databases with --redis-layout spread")
	}
	for _, l := range [][2]string{
		{"Redis clients", fmt.Sprintf("redis://%s (%s)", server.Redis, databases)},
		{"native clients", fmt.Sprintf("%s (table %s; data at %s)", server.Meta, onebox.DevTable, server.Advertised)},
		{"shell", program(o.Bin, "pegasus-shell") + " -c " + shellWord(server.Meta)},
		{"console", "http://" + server.Meta + "/"},
		{"data and logs", fmt.Sprintf("%s (%s)", o.Dir, lifetime)},
	} {
		fmt.Fprintf(&b, "%-16s%s\n", l[0], l[1])
	}
	for _, note := range server.Notes {
		fmt.Fprintln(&b, "note:", note)
	}
	if ip, err := netip.ParseAddr(strings.Trim(o.Listen, "[]")); err == nil && !ip.IsLoopback() {
		fmt.Fprintf(&b, "warning: listening on %s without authentication; anyone who reaches these ports can read and change everything\n", o.Listen)
		if o.Advertise == "" && ip.IsUnspecified() {
			fmt.Fprintf(&b, "note: native clients that cannot reach %s need --advertise HOST[:PORT]\n", server.Advertised)
		}
	}
	fmt.Fprintf(out, "%sready in %.1f s; Ctrl-C stops it\n", &b, took.Seconds())
}
