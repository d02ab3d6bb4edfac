// Command pegasus-onebox runs a local cluster: see package onebox for what it is and `pegasus-onebox help` for its use.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/conf/version"
)

const usage = `pegasus-onebox [flags] COMMAND

  dev             run a development server in the foreground, with Redis on port 6379; see dev --help
  start           create the cluster if needed, start what is not running, wait until everything is up
  stop            shut all daemons down cleanly; data is kept
  status          show daemons and tables; fails when something is down
  kill NODE       crash one daemon (SIGKILL)
  restart NODE    restart one daemon, or start it if it is not running
  wipe            stop everything and delete its data, and the directory too unless other files are in it
  run -- CMD ...  start a temporary cluster on free ports, run CMD with PEGASUS_METAS and PEGASUS_REPLICAS
                  (comma-separated addresses) and PEGASUS_ONEBOX_DIR set, with --redis PEGASUS_REDIS too,
                  stop the cluster, and exit with the status of CMD
  init HOST ...   write the configuration of a cluster on several machines; init --help tells more
  cert ...        issue or revoke the certificate of a user or a server; see cert --help

Without other flags than --dir, --bin and --free-ports, start gives a new cluster the Redis ports 6379, 6380, ...,
or the next free ones, and the Redis database 0: the table db0, with the layout spread. With --redis-layout spread
before the command, dev, start and run have 16 such databases, whatever the other flags. --redis and
--dev-databases are for the other layouts (docs/develop/redis-layouts.md).

With --secure before the command, start and run make a cluster with TLS and logins. What a program needs
to connect is printed; run sets it for CMD.

NODE is meta1, meta2, ..., replica1, replica2, ...

flags:
`

// layoutChoices ends the description of --redis-layout.
var layoutChoices = fmt.Sprintf("spread, with %d partitions each, or single", onebox.SpreadPartitions)

type command struct {
	o    onebox.Options
	home string // directory of the cluster when none is named
	out  io.Writer
	// The login, where the configuration of the nodes has none for other servers.
	user, password string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := realMain(ctx, os.Args[1:], os.Stdout)
	stop()
	var exit *exec.ExitError
	switch {
	case errors.Is(err, flag.ErrHelp):
	case errors.As(err, &exit):
		os.Exit(max(exit.ExitCode(), 1))
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func realMain(ctx context.Context, args []string, out io.Writer) error {
	c := command{out: out}
	f := flag.NewFlagSet("pegasus-onebox", flag.ContinueOnError)
	f.SetOutput(io.Discard) // a fault is told once, in a line
	help := func() {
		fmt.Fprint(out, usage)
		f.SetOutput(out)
		f.PrintDefaults()
	}
	f.StringVar(&c.o.Dir, "dir", "", "directory of the cluster (default .onebox in a checkout, else ~/.local/share/pegasus-onebox)")
	f.StringVar(&c.o.Bin, "bin", binFolder(), "directory with pegasus-meta and pegasus-replica")
	f.IntVar(&c.o.Metas, "metas", 0, "meta servers, for a new cluster (default 3)")
	f.IntVar(&c.o.Replicas, "replicas", 0, "replica servers, for a new cluster (default 3)")
	f.IntVar(&c.o.Shards, "shards", 0, "event loops per replica server, for a new cluster (default 1)")
	f.StringVar(&c.o.Sync, "sync", "", `when a write is acknowledged, "group" or "os", for a new cluster (default "group")`)
	f.BoolVar(&c.o.FreePorts, "free-ports", false, "use free ports instead of 34601.. and 34801.., for a new cluster")
	f.BoolVar(&c.o.Redis, "redis", false, "Redis ports 6379, 6380.. with the tables temp and stat as databases 0 and 1, for a new cluster")
	f.BoolVar(&c.o.DevDatabases, "dev-databases", false, "--redis with the tables of dev: databases 0 to 15, by default with the layout single, and temp; for a new cluster")
	f.StringVar(&c.o.RedisLayout, "redis-layout", "", "--dev-databases with this `layout`: "+layoutChoices)
	f.BoolVar(&c.o.Steady, "steady", false, "leases of a minute, so that a busy machine causes no failover and a real one takes as long, for a new cluster")
	f.BoolVar(&c.o.Debug, "debug", false, "give every daemon a debug port (profiles and counters), for a new cluster")
	c.o.MinPasswordLength = onebox.DefaultMinPasswordLength
	f.BoolVar(&c.o.Secure, "secure", false, "require TLS and logins, for a new cluster; makes certificates, secrets and a first administrator")
	f.StringVar(&c.user, "user", "", "user to log in as, for a cluster whose servers require it otherwise than --secure has it (default PEGASUS_USER)")
	f.StringVar(&c.password, "password-file", "", "file with the user's password as its only line (default PEGASUS_PASSWORD_FILE)")
	about := f.Bool("version", false, "print the version and exit")
	switch err := f.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		help()
		return err
	case err != nil:
		return fmt.Errorf("%w; `pegasus-onebox help` shows the flags", err)
	}
	if *about {
		fmt.Fprintln(out, version.Line("pegasus-onebox"))
		return nil
	}
	var none error
	c.home = homeOf(c.o.Bin)
	place := c.home
	c.o.SpreadDatabase = f.Arg(0) == "start"
	f.Visit(func(g *flag.Flag) { // 0 is what a flag has that was not given
		if g.Name == "dir" {
			place = c.o.Dir
		}
		if g.Name != "dir" && g.Name != "bin" && g.Name != "free-ports" { // others describe the cluster
			c.o.SpreadDatabase = false
		}
		if g.Value.String() == "0" {
			none = fmt.Errorf("--%s 0: want at least 1", g.Name)
		}
	})
	if none != nil {
		return none
	}
	rest := f.Args()
	if len(rest) == 0 || rest[0] == "help" {
		help()
		return nil
	}
	if rest[0] == "dev" {
		return dev(ctx, f, rest[1:], out)
	}
	if rest[0] == "init" {
		if c.o.DevDatabases { // in the place where start and run take it
			rest = append([]string{"init", "--dev-databases"}, rest[1:]...)
		}
		if c.o.RedisLayout != "" {
			rest = append([]string{"init", "--redis-layout", c.o.RedisLayout}, rest[1:]...)
		}
		return initialise(rest[1:], out)
	}
	var err error
	if c.o.Dir, err = conf.Path("", place); err != nil {
		return fmt.Errorf("--dir %w", err)
	}
	if c.o.Dir == "" {
		return errors.New(`--dir "": want the directory of the cluster`)
	}
	if rest[0] == "cert" {
		return certificate(rest[1:], onebox.AuthorityDir(c.o.Dir), out)
	}
	c.o.Progress = out
	if err := c.logIn(); err != nil {
		return err
	}
	return c.dispatch(ctx, rest[0], rest[1:])
}

func (c *command) dispatch(ctx context.Context, name string, args []string) error {
	takes := map[string]string{"start": "", "stop": "", "status": "", "wipe": "", "kill": " NODE", "restart": " NODE"}
	what, ok := takes[name]
	switch {
	case name == "run":
		return c.run(ctx, args)
	case !ok:
		return fmt.Errorf("unknown command %q; `pegasus-onebox help` lists them", name)
	case len(args) != len(strings.Fields(what)):
		return fmt.Errorf("usage: pegasus-onebox %s%s; flags stand before the command, `pegasus-onebox help` shows them", name, what)
	case name == "start":
		return c.start(ctx)
	}
	cluster, err := onebox.OpenToEnd(c.o.Dir, c.o.Bin)
	ends := name == "stop" || name == "wipe" || name == "kill"
	if cluster == nil && errors.Is(err, os.ErrNotExist) {
		if ends && name != "kill" {
			fmt.Fprintf(c.out, "there is no cluster in %s\n", c.o.Dir)
			return nil
		}
		return fmt.Errorf("there is no cluster in %s; `pegasus-onebox start` creates one", c.o.Dir)
	}
	if err != nil && (cluster == nil || !ends) {
		return err
	}
	defer cluster.Release()
	switch name {
	case "status":
		return cluster.Status(c.out)
	case "stop":
		if err := cluster.Stop(); err != nil {
			return err
		}
		noteShellConfig(c.out, cluster.RemoveFromShellConfig(conf.ShellFile()))
		return c.told(nil, "stopped; the data is kept in "+cluster.Dir)
	case "kill":
		return c.told(cluster.Kill(args[0]), "killed "+args[0])
	case "restart":
		err := cluster.Restart(args[0])
		if path := conf.ShellFile(); err == nil && cluster.Secured() && path != "" { // it may follow a stop
			_, _, err := cluster.AddToShellConfig(path)
			noteShellConfig(c.out, err)
		}
		return c.told(err, args[0]+" is up")
	}
	if err := cluster.Stop(); err != nil {
		return err
	}
	err = errors.Join(cluster.RemoveFromShellConfig(conf.ShellFile()), cluster.Wipe())
	if _, left := os.Stat(cluster.Dir); left == nil {
		return c.told(err, "removed the cluster; other files in "+cluster.Dir+" are kept")
	}
	return c.told(err, "removed "+cluster.Dir)
}

func (c *command) told(err error, done string) error {
	if err == nil {
		fmt.Fprintln(c.out, done)
	}
	return err
}

func (c *command) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, onebox.Timeout)
	defer cancel()
	// A folder that is there keeps its shape: numbers that were not given are taken from it.
	if there, err := onebox.Open(c.o.Dir, c.o.Bin); err == nil {
		if c.o.Metas == 0 {
			c.o.Metas = len(there.Metas())
		}
		if c.o.Replicas == 0 {
			c.o.Replicas = len(there.Replicas())
		}
	}
	cluster, err := onebox.Up(ctx, c.o)
	if err != nil {
		return err
	}
	defer cluster.Release()
	if !cluster.Secured() {
		noteShellConfig(c.out, onebox.RemoveStaleShellConfig(conf.ShellFile(), cluster.Metas()[0]))
		c.next(cluster, "", "http")
		return nil
	}
	c.next(cluster, c.configureShell(cluster), "https")
	return nil
}

// next prints a line for each thing that one can do now.
func (c *command) next(cluster *onebox.Cluster, shell, scheme string) {
	self := "pegasus-onebox"
	if len(os.Args) > 0 {
		self = os.Args[0]
	}
	if c.o.Dir != c.home {
		self += " --dir " + c.o.Dir
	}
	metas := strings.Join(cluster.Metas(), ",")
	if shell == "" {
		shell = program(c.o.Bin, "pegasus-shell") + " -c " + metas
	}
	last := cluster.Nodes[len(cluster.Nodes)-1].Name // a replica server
	fmt.Fprintf(c.out, "\nthe cluster is up; next steps:\n")
	steps := [][2]string{{"connect a client", metas}}
	if redis, _ := cluster.Redis(); len(redis) > 0 { // the start has read the same files
		steps = append(steps, [2]string{"connect a Redis client", strings.Join(redis, ",")})
	}
	for _, l := range append(steps, [][2]string{
		{"open a shell", shell},
		{"watch it in a browser", scheme + "://" + cluster.Metas()[0] + "/"},
		{"check its status", self + " status"},
		{"run a benchmark", program(c.o.Bin, "pegasus-bench") + " --metas " + metas + " --table temp --preload"},
		{"crash a node", self + " kill " + last},
		{"restart it", self + " restart " + last},
		{"read its log", "tail -f " + filepath.Join(cluster.Dir, last, "replica.log")},
		{"change its configuration", "edit " + filepath.Join(cluster.Dir, last, "replica.toml") + ", then restart the node"},
		{"stop the cluster, keep the data", self + " stop"},
		{"delete the cluster", self + " wipe"},
	}...) {
		fmt.Fprintf(c.out, "  %-33s%s\n", l[0], l[1])
	}
}

func (c *command) run(ctx context.Context, args []string) (err error) {
	if len(args) > 0 && args[0] == "--" {
		args = args[1:]
	}
	if len(args) == 0 {
		return errors.New("run needs a command: pegasus-onebox run -- CMD ...")
	}
	if c.o.Dir, err = os.MkdirTemp("", "onebox-"); err != nil {
		return err
	}
	c.o.FreePorts, c.o.DieWithParent, c.o.Progress = true, true, io.Discard
	up, cancel := context.WithTimeout(ctx, onebox.Timeout)
	cluster, err := onebox.Up(up, c.o)
	cancel()
	if err != nil {
		return err
	}
	defer cluster.Release()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(),
		"PEGASUS_METAS="+strings.Join(cluster.Metas(), ","),
		"PEGASUS_REPLICAS="+strings.Join(cluster.Replicas(), ","),
		"PEGASUS_ONEBOX_DIR="+cluster.Dir)
	if redis, err := cluster.Redis(); err != nil {
		return err
	} else if len(redis) > 0 {
		cmd.Env = append(cmd.Env, "PEGASUS_REDIS="+strings.Join(redis, ","))
	}
	if cluster.Secured() {
		cmd.Env = append(cmd.Env, c.environment(cluster)...)
	}
	failed := cmd.Run()
	if err := cluster.Stop(); err != nil {
		return errors.Join(failed, err)
	}
	if failed != nil {
		fmt.Fprintf(os.Stderr, "the logs of the cluster are in %s\n", cluster.Dir)
		return failed
	}
	return errors.Join(cluster.Wipe(), os.RemoveAll(c.o.Dir)) // what CMD left in it goes, too
}
