// Pegasus-replica is the replica server: it serves the partitions that the meta group assigns to it.
//
//	pegasus-replica --config FILE [--check-config | --check-host | --disk-gone DIR]
//	pegasus-replica check|local_get|sst_dump|mlog_dump|verify_backup ...    look at the files of a server, see tools.go
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"pegasus/conf"
	"pegasus/conf/authconfig"
	"pegasus/conf/daemon"
	"pegasus/conf/daemon/hangup"
	"pegasus/conf/version"
	"pegasus/engine/rocks"
	"pegasus/netcore/health/debugport"
	"pegasus/netcore/loop/timerslack"
	"pegasus/netcore/timelimit"
	"pegasus/shard"
	"pegasus/shard/internal/limits/membudget"
)

// stopTimeout bounds a clean stop; what it cuts short is replayed from the log at the next start.
const stopTimeout = 30 * time.Second

const usage = `usage: pegasus-replica --config FILE [--check-config | --check-host | --disk-gone DIR]
       pegasus-replica check | local_get | sst_dump | mlog_dump | verify_backup ...

Runs a replica server until SIGTERM or SIGINT. SIGHUP reloads certificates and reopens log files.
The reference of the configuration is conf/pegasus-replica.toml.
The second form runs an offline tool on the files of a server; "pegasus-shell help check" and so on explain them.

flags:
`

func main() {
	if isTool(os.Args) {
		hangup.Restore()
		toolMain(os.Args)
	}
	hangup.Ignore()
	plain, err := shard.ParsePlain(os.Getenv("PEGASUS_PLAIN"))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if !plain.Has(shard.PlainTimers) {
		timerslack.Restart(timerslack.Data)
	}
	config := flag.String("config", "", "configuration `file`")
	check := flag.Bool("check-config", false, "check the configuration file and exit")
	host := flag.Bool("check-host", false, "check whether this machine has what the configuration needs, before the first start, and exit")
	gone := flag.String("disk-gone", "", "say that the disk of a missing data or log `directory` is gone for good, and exit; the server must not run")
	about := flag.Bool("version", false, "print the version and exit")
	flag.Usage = func() {
		fmt.Fprint(flag.CommandLine.Output(), usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	shard.Version, shard.Commit = version.Number(), version.Commit()
	if *about {
		fmt.Printf("%s, RocksDB: %s\n", version.Line("pegasus-replica"), rocks.BuildProfile())
		return
	}
	if *config == "" || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	if *host {
		os.Exit(checkHost(*config))
	}
	if *gone != "" {
		if err := giveUpDisk(*config, *gone, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if err := run(*config, *check, plain); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// start is shard.Start that a signal ends: then there is no node, and no error. A start may take
// long, and loses nothing when the process goes in the middle of it.
func start(ctx context.Context, opts shard.Options) (*shard.Node, error) {
	var node *shard.Node
	ended := make(chan error, 1)
	go func() {
		n, err := shard.Start(opts)
		node = n
		ended <- err
	}()
	select {
	case err := <-ended:
		return node, err
	case <-ctx.Done():
		return nil, nil
	}
}

func run(config string, check bool, plain shard.Plain) error {
	c, err := conf.LoadReplica(config)
	if err != nil {
		return err
	}
	if check {
		if _, err := options(c); err != nil { // creates and dials nothing
			return fmt.Errorf("%s: %w", config, err)
		}
		if err := checkKeys(c); err != nil {
			return fmt.Errorf("%s: %w", config, err)
		}
		warning, err := authconfig.Replica(c).Check()
		if err != nil {
			return fmt.Errorf("%s: %w", config, err)
		}
		if warning != "" {
			fmt.Fprintf(os.Stderr, "%s: warning: %s\n", config, warning)
		}
		fmt.Println(config + ": ok")
		return nil
	}
	conf.UnsetClientVariables()
	serverLog, err := daemon.OpenLog(c.Logging)
	if err != nil {
		return err
	}
	defer serverLog.Close()
	logger := serverLog.Logger
	logger.Info("starting", zap.String("version", version.Number()), zap.String("commit", version.Commit()))
	logger.Info("effective configuration", zap.String("file", config), zap.String("toml", c.String()))
	minHeap := minHeapOf(c)
	logger.Info("memory", zap.Stringer("may_use", conf.Memory()), zap.Stringer("block_cache", c.Store.BlockCache),
		zap.Stringer("row_cache", c.Store.RowCache), zap.Stringer("write_buffer_total", c.Store.WriteBufferTotal),
		zap.Stringer("max_memory", c.Limits.MaxMemory), zap.Stringer("heap_limit", c.HeapLimit(conf.Memory())),
		zap.Stringer("min_heap", conf.Size(minHeap)))

	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	if os.Getenv("GOMEMLIMIT") == "" {
		go membudget.LimitHeap(ctx, int64(c.HeapLimit(conf.Memory())))
	}
	if minHeap > 0 {
		go membudget.PaceCollector(ctx, minHeap)
	}
	fatal := make(chan error, 1)
	opts, err := options(c)
	if err != nil {
		return err
	}
	if opts.Limits.Time, err = timelimit.Parse(os.Getenv(timelimit.EnvExtra)); err != nil {
		return err
	}
	doors, err := authconfig.Replica(c).Open(logger, opts.TimeSource)
	if err != nil {
		return err
	}
	defer doors.Audit.Close()
	go serverLog.ReloadOnHangup(doors)
	opts.TLS, opts.Login, opts.Audit = doors.TLS, doors.Login, doors.Audit
	opts.Logger, opts.ConfigText, opts.Plain = logger, c.String(), plain
	opts.OnFatal = func(err error) {
		select {
		case fatal <- err:
		default:
		}
	}
	var running atomic.Pointer[shard.Node]
	if c.Debug.Listen != "" {
		port, err := debugport.Start(c.Debug.Listen, func() map[string]uint64 {
			if n := running.Load(); n != nil {
				return n.Counters()
			}
			return map[string]uint64{}
		})
		if err != nil {
			return err
		}
		defer port.Close()
	}
	// A thread in a system call keeps its processor until somebody needs it and comes to take it, which takes time. Loops and log
	// lanes are nearly always in one, so there is one for each, and some for lanes, garbage collection and everything else.
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), 2*opts.Shards+4))
	node, err := start(ctx, opts)
	if err != nil {
		logger.Error("cannot start", zap.Error(err))
		return err
	}
	if node == nil {
		logger.Info("told to stop while it was starting")
		return nil
	}
	running.Store(node)
	select {
	case err := <-fatal:
		return fmt.Errorf("event loop ended: %w", err)
	case <-ctx.Done():
	}
	logger.Info("stopping")
	stop, done := context.WithTimeout(context.Background(), stopTimeout)
	defer done()
	return node.Stop(stop)
}
