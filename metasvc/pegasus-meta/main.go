// Command pegasus-meta is a meta server. It reads a configuration file, runs until SIGTERM or SIGINT and then stops
// cleanly: the leadership is handed over and every answer under way is sent.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"go.uber.org/zap"

	"pegasus/conf"
	"pegasus/conf/authconfig"
	"pegasus/conf/daemon"
	"pegasus/conf/daemon/hangup"
	"pegasus/conf/providers"
	"pegasus/conf/version"
	"pegasus/engine/encryption"
	"pegasus/metasvc"
	"pegasus/metasvc/core"
	"pegasus/metasvc/core/duplication"
	"pegasus/metasvc/core/split"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/health/debugport"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/timerslack"
)

const usage = `usage: pegasus-meta --config FILE [--check-config | --check-host | --backup FILE | --restore FILE]

Runs a meta server until SIGTERM or SIGINT. SIGHUP reloads certificates and reopens log files.
The reference of the configuration is conf/pegasus-meta.toml.

flags:
`

func main() {
	hangup.Ignore()
	timerslack.Restart(timerslack.Control)
	file := flag.String("config", "", "configuration `file`")
	check := flag.Bool("check-config", false, "check the configuration file and exit")
	host := flag.Bool("check-host", false, "check whether this machine has what the configuration needs, before the first start, and exit")
	restore := flag.String("restore", "", "restore a backup `file` into the empty data directory and exit; do this on every meta server of the group")
	backup := flag.String("backup", "", "write the cluster state that the data directory has to a backup `file` and exit, while the server is stopped; for a group that has lost most of its members")
	about := flag.Bool("version", false, "print the version and exit")
	flag.Usage = func() {
		fmt.Fprint(flag.CommandLine.Output(), usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	if *about {
		fmt.Println(version.Line("pegasus-meta"))
		return
	}
	if *file == "" || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	c, err := conf.LoadMeta(*file)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	conf.UnsetClientVariables()
	opt := options(c)
	if opt.BackupKey, err = backupKey(c.Encryption.BackupKey); err != nil {
		fmt.Fprintf(os.Stderr, "%s: encryption.backup_key: %v\n", *file, err)
		os.Exit(1)
	}
	if *check {
		warning, err := authconfig.Meta(c).Check()
		if err == nil {
			_, err = providers.Open(c.Backup, nil) // creates and dials nothing
		}
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", *file, err)
			os.Exit(1)
		}
		if warning != "" {
			fmt.Fprintf(os.Stderr, "%s: warning: %s\n", *file, warning)
		}
		fmt.Printf("%s: ok\n", *file)
		return
	}
	if *host {
		os.Exit(checkHost(c))
	}
	if *backup != "" {
		text, err := server.Salvage(opt, *backup)
		if err != nil {
			fmt.Fprintln(os.Stderr, "pegasus-meta:", err)
			os.Exit(1)
		}
		fmt.Println(text)
		return
	}
	if *restore != "" {
		text, err := server.Restore(opt, *restore)
		if err != nil {
			fmt.Fprintln(os.Stderr, "pegasus-meta:", err)
			os.Exit(1)
		}
		fmt.Println(text)
		return
	}
	if err := run(c, opt); err != nil {
		fmt.Fprintln(os.Stderr, "pegasus-meta:", err)
		os.Exit(1)
	}
}

func run(c *conf.Meta, opt metasvc.Options) error {
	serverLog, err := daemon.OpenLog(c.Logging)
	if err != nil {
		return err
	}
	defer serverLog.Close()
	log := serverLog.Logger
	log.Info("starting", zap.String("version", version.Number()), zap.String("commit", version.Commit()), zap.String("config", c.String()))
	if limit, err := loop.RaiseFileLimit(); err != nil {
		log.Warn("cannot raise the open file limit", zap.Error(err))
	} else {
		log.Info("open file limit", zap.Int("files", limit))
	}
	// The port is opened so that others could open it too; another daemon on it must be an error, not a rival.
	if err := loop.CheckPortsFree([]string{c.Node.Listen}, log); err != nil {
		return err
	}
	raft, err := loop.Listen(c.Node.RaftListen, log)
	if err != nil {
		return err
	}
	fatal := make(chan error, 1)
	opt.TimeSource = new(timesource.Source)
	doors, err := authconfig.Meta(c).Open(log, opt.TimeSource)
	if err != nil {
		return err
	}
	defer doors.Audit.Close()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	go serverLog.ReloadOnHangup(doors)
	tls, door := doors.TLS, doors.Login
	watching, endWatch := context.WithCancel(context.Background())
	defer endWatch()
	go tls.Watch(watching)
	go door.Watch(watching)
	opt.RaftListen, opt.TLS, opt.Door, opt.Audit, opt.Logger = door.Listen(tls.Listen(raft), journal.Refusal), tls, door, doors.Audit, log
	opt.Agreed = c.Agreed("")
	if opt.BackupKey != nil {
		opt.Agreed = c.Agreed(opt.BackupKey.String())
	}
	opt.MinPasswordLength = c.Login.MinPasswordLength
	opt.Exposed = authconfig.ExposureWarning(c.Security, c.Login, c.Node.Listen)
	if opt.Backup, err = providers.Open(c.Backup, opt.TimeSource); err != nil {
		return err
	}
	opt.OnFatal = func(err error) {
		select {
		case fatal <- err:
		default:
		}
	}
	if c.Debug.Listen != "" {
		port, err := debugport.Start(c.Debug.Listen, nil)
		if err != nil {
			return err
		}
		defer port.Close()
	}
	s, err := metasvc.Start(opt)
	if err != nil {
		return err
	}
	log.Info("serving", zap.String("address", s.Addr()))
	select {
	case sig := <-signals:
		log.Info("stopping", zap.Stringer("signal", sig))
		err = s.Stop()
		log.Info("stopped", zap.Error(err))
		return err
	case err := <-fatal:
		return err
	}
}

// backupKey reads the key in a file; nil without a file.
func backupKey(path string) (*encryption.Key, error) {
	text, err := conf.Secret(path, "")
	if path == "" || err != nil {
		return nil, err
	}
	key, err := encryption.ParseKey(text)
	return &key, err
}

// options are the settings of the file.
func options(c *conf.Meta) metasvc.Options {
	opt := metasvc.Options{
		Options: core.Options{
			ClusterName: c.ClusterName, Level: server.Levels[c.Cluster.LevelOnStart],
			MinLiveNodes: c.Cluster.MinLiveNodes, LivePercentage: c.Cluster.LivePercentage,
			MinReplicas: int32(c.Cluster.MinReplicaCount), MaxReplicas: int32(c.Cluster.MaxReplicaCount),
			HoldSeconds: int64(c.Cluster.HoldSecondsForDropped), Grace: time.Duration(c.FailureDetection.Grace),
			MinWriteReplicas: int32(c.Cluster.MinWriteReplicas), AssignDelay: time.Duration(c.Cluster.AssignDelay),
			AddsPerNode: c.Cluster.AddsPerNode, StaleDelay: time.Duration(c.Cluster.StaleDelay),
			BalancePeriod: time.Duration(c.Cluster.BalancePeriod), Recovering: c.Cluster.Recover == "yes",
			Administrators: c.Login.Administrators, NoProbation: c.Cluster.Probation == "no",
			DeletionDelay: time.Duration(c.Cluster.DeletionDelay),
		},
		Listen: c.Node.Listen, Advertise: c.Node.Advertise, DataDir: c.Node.DataDir, Join: c.Node.Join == "yes",
		Changes: c.Console.Changes == "yes", Config: c.String(), Version: version.Number(), Commit: version.Commit(),
		AnonymousRecords: c.ShowsAnonymousRecords(),
	}
	opt.Duplication = duplication.Options{ID: int32(c.Duplication.ClusterID), Clusters: map[string]duplication.RemoteCluster{}}
	opt.Ranger = metasvc.RangerOptions{Source: c.Ranger.Policies, Interval: time.Duration(c.Ranger.Interval), Legacy: c.Ranger.Legacy}
	opt.ProbeInterval = time.Duration(c.Cluster.ProbeInterval)
	opt.Split = split.Options{
		Auto: c.Split.Auto == "yes", Bytes: int64(c.Split.PartitionSize), Requests: int64(c.Split.PartitionLoad), Partitions: int32(c.Split.MaxPartitions),
	}
	for name, r := range c.Duplication.Cluster {
		opt.Duplication.Clusters[name] = duplication.RemoteCluster{ID: int32(r.ID), Metas: r.Metas, HoldBack: time.Duration(r.HoldBack), Rate: int64(r.Rate)}
	}
	for _, p := range c.Peers {
		opt.Peers = append(opt.Peers, metasvc.Peer{Address: p.Address, Raft: p.Raft})
	}
	return opt
}
