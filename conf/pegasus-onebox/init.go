package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pegasus/conf/onebox"
)

const initUsage = `pegasus-onebox init [flags] HOST HOST HOST ...

Writes the configuration of a cluster on several machines: a directory for each host, with replica.toml
and, for the first ones, meta.toml. HOST is a name that all machines know, or an IP address. Run it
again with more hosts to add servers; it changes no file that exists. To replace a meta server, run it
with the new host in place of the old one, or with --meta-hosts; it then updates the lists of meta servers.

flags:
`

const sentinelPort = 26379

// initialise runs the command init. Flags and hosts may be mixed.
func initialise(args []string, out io.Writer) error {
	var site onebox.Site
	f := flag.NewFlagSet("pegasus-onebox init", flag.ContinueOnError)
	f.StringVar(&site.Name, "cluster", "pegasus", "name of the cluster")
	dir := f.String("out", "", "directory to write to (default the name of the cluster)")
	list := f.String("hosts", "", "file with the hosts, separated by spaces or lines, or lines of /etc/hosts; - is standard input")
	f.IntVar(&site.Metas, "metas", 0, "meta servers, 1, 3 or 5 (default 3, or 1 for fewer than three hosts)")
	metaHosts := f.String("meta-hosts", "", "hosts of the meta servers, separated by commas, in place of the first HOSTs; later runs keep them")
	f.BoolVar(&site.Secure, "secure", false, "require TLS and logins: makes an authority, certificates, secrets and a first administrator, too")
	f.StringVar(&site.Data, "data", "/var/lib/pegasus", "directory of the data on the machines")
	redis := f.Bool("redis", false, "give every replica server a port for Redis clients")
	port := f.Int("redis-port", 6379, "port for Redis clients; implies --redis")
	sentinel := f.Int("redis-sentinel-port", sentinelPort, "port for Sentinel clients, or 0 for none; implies --redis")
	tables := f.String("redis-tables", "db0", "tables that are the Redis databases 0, 1 and so on, separated by commas; implies --redis")
	devDatabases := f.Bool("dev-databases", false, "the Redis databases of dev, db0 to db15, in place of --redis-tables; implies --redis")
	layout := f.String("redis-layout", onebox.SpreadLayout, "`layout` in the commands that create the Redis databases: "+layoutChoices+"; implies --redis")
	f.BoolVar(&site.RedisFlush, "redis-flush", false, "allow FLUSHDB and FLUSHALL, as dev does; implies --redis")
	zones := f.String("zones", "", "rack or availability zone of each host, in their order, separated by commas")
	f.BoolVar(&site.AllInterfaces, "all-interfaces", false, "listen on every interface, with IPv4 and IPv6: for hosts behind NAT, or whose own name resolves to loopback")
	var err error
	if site.Hosts, err = parseMixed(f, args, initUsage, out); err != nil {
		return err
	}
	if err := onebox.CheckRedisLayout(*layout); err != nil {
		return fmt.Errorf("init: %w", err)
	}
	if *list != "" {
		hosts, err := readHosts(*list)
		if err != nil {
			return err
		}
		site.Hosts = append(site.Hosts, hosts...)
	}
	if *metaHosts != "" {
		if site.Metas != 0 {
			return errors.New("init: --metas and --meta-hosts both choose the meta servers; give one of them")
		}
		site.MetaHosts = strings.Split(*metaHosts, ",")
	}
	normalizeHosts(site.Hosts)
	normalizeHosts(site.MetaHosts)
	tablesGiven := false
	f.Visit(func(g *flag.Flag) {
		*redis = *redis || strings.HasPrefix(g.Name, "redis-")
		tablesGiven = tablesGiven || g.Name == "redis-tables"
	})
	if *devDatabases {
		if tablesGiven {
			return errors.New("init: --dev-databases and --redis-tables both name the databases; give one of them")
		}
		*redis, *tables = true, strings.Join(onebox.DevDatabaseNames(), ",")
	}
	if *redis {
		if *port == 0 {
			return errors.New("init: --redis-port 0: want 1 to 65535")
		}
		site.RedisPort, site.RedisTables = *port, strings.Split(*tables, ",")
		if *sentinel != sentinelPort || *port != sentinelPort { // the default yields to --redis-port
			site.SentinelPort = *sentinel
		}
	}
	if *zones != "" {
		site.Zones = strings.Split(*zones, ",")
	}
	if *dir == "" {
		*dir = site.Name
	}
	group, _ := site.MetaGroup(*dir) // Write reports the error
	if err := site.Write(*dir); err != nil {
		return fmt.Errorf("init: %w", err)
	}
	site.MetaHosts = group.Hosts
	if group.Changed() {
		printGroupSteps(out, site, group, *dir)
		return nil
	}
	printNextSteps(out, site, *dir)
	printRedisSteps(out, site, *layout)
	return nil
}

func normalizeHosts(hosts []string) {
	for i, host := range hosts {
		hosts[i] = strings.TrimSpace(host)
		if ip, err := netip.ParseAddr(strings.Trim(hosts[i], "[]")); err == nil {
			hosts[i] = ip.Unmap().String()
		}
	}
}

// printGroupSteps prints the steps that bring a changed meta group into a running cluster.
func printGroupSteps(out io.Writer, site onebox.Site, group onebox.MetaGroup, dir string) {
	shell := "pegasus-shell -c " + shellWord(strings.Join(site.MetaAddresses(), ","))
	if site.Secure {
		shell = "pegasus-shell --config " + filepath.Join(dir, onebox.ShellFile)
	}
	fmt.Fprintf(out, "changed the meta group in %s to %s; next steps (docs/operate/meta-servers.md):\n\n", dir, strings.Join(group.Hosts, ", "))
	if len(group.Added) > 0 {
		fmt.Fprintf(out, `  install the package on each new machine, then copy its configuration there:
    %s
  on %s, with an empty data directory:
    sudo -u pegasus pegasus-meta --check-host --config /etc/pegasus/meta.toml
    sudo systemctl enable --now pegasus-meta
`, copyCommand(site, group.Added, filepath.Clean(dir)), strings.Join(group.Added, ", "))
	}
	fmt.Fprintln(out, "  here:")
	for _, host := range group.Added {
		serve, raft := onebox.MetaEndpoints(host)
		fmt.Fprintf(out, "    %s meta_add %s %s\n", shell, shellWord(serve), shellWord(raft))
	}
	for _, host := range group.Removed {
		serve, _ := onebox.MetaEndpoints(host)
		fmt.Fprintf(out, "    %s meta_remove %s\n", shell, shellWord(serve))
	}
	if len(group.Removed) > 0 {
		fmt.Fprintf(out, "  on %s:\n    sudo systemctl disable --now pegasus-meta\n", strings.Join(group.Removed, ", "))
	}
	fmt.Fprintf(out, "\nStart pegasus-replica on new hosts as usual. If the cluster has never run, remove %s and repeat init instead.\n", dir)
}

func readHosts(path string) ([]string, error) {
	if path == "-" {
		return onebox.ReadHosts(os.Stdin)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	hosts, err := onebox.ReadHosts(file)
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return hosts, err
}

// printNextSteps prints the remaining steps as commands to paste into a terminal.
func printNextSteps(out io.Writer, site onebox.Site, dir string) {
	metas := site.MetaAddresses()
	meta := "each machine"
	if len(metas) < len(site.AllHosts()) {
		meta = strings.Join(site.MetaHosts, ", ")
	}
	replica := "each machine"
	if len(site.Hosts) < len(site.AllHosts()) {
		replica = strings.Join(site.Hosts, ", ")
	}
	fmt.Fprintf(out, `wrote the configuration of %d meta and %d replica servers to %s; next steps:

%s  install the package on each machine, then copy its configuration there:
    %s
  on %s:
    sudo -u pegasus pegasus-meta --check-host --config /etc/pegasus/meta.toml
    sudo systemctl enable --now pegasus-meta
  then on %s:
    sudo -u pegasus pegasus-replica --check-host --config /etc/pegasus/replica.toml
    sudo systemctl enable --now pegasus-replica
`, len(metas), len(site.Hosts), dir, firewallStep(site.Ports(dir)), copyCommand(site, site.AllHosts(), filepath.Clean(dir)), meta, replica)
	if !site.Secure {
		fmt.Fprintf(out, "  from any of them:\n    pegasus-shell -c %s\n", shellWord(strings.Join(metas, ",")))
		return
	}
	at := func(file string) string { return filepath.Join(dir, file) }
	fmt.Fprintf(out, `  here, add the first administrator, whose password is in %s, and connect:
    pegasus-shell --config %s --cluster-secret %s user add admin --new-password-file %s
    pegasus-shell --config %s

keep %s where no server can read it: it signs certificates
`, at(onebox.Password), at(onebox.ShellFile), at(onebox.ClusterSecret), at(onebox.Password), at(onebox.ShellFile), at(onebox.AuthorityKey))
}

func firewallStep(ports []onebox.PortRange) string {
	text := "  open these TCP ports (docs/operate/addresses.md):\n"
	for _, p := range ports {
		numbers := strconv.Itoa(p.First)
		switch {
		case p.First == 0:
			numbers, p.Purpose = "all", p.Purpose+", until you set replication.transfer_listen on each host"
		case p.Last != p.First:
			numbers += "-" + strconv.Itoa(p.Last)
		}
		text += fmt.Sprintf("    %-12s from %-20s %s\n", numbers, p.Peers, p.Purpose)
	}
	return text
}

// shellWord quotes addresses with brackets, which a shell would take for a pattern.
func shellWord(addresses string) string {
	if strings.Contains(addresses, "[") {
		return "'" + addresses + "'"
	}
	return addresses
}

func printRedisSteps(out io.Writer, site onebox.Site, layout string) {
	if site.RedisPort == 0 {
		return
	}
	fmt.Fprintf(out, "\nRedis clients connect to port %d of any host. Create their databases in the shell:\n", site.RedisPort)
	replicas := ""
	if len(site.Hosts) < 3 { // the default of three would be refused
		replicas = fmt.Sprintf(" -r %d", len(site.Hosts))
	}
	options, effect := fmt.Sprintf("-p %d -e redis.layout=spread", onebox.SpreadPartitions), "answers as one Redis and grows by splitting"
	if layout == "single" {
		options, effect = "-e redis.layout=single", "has one partition; docs/develop/redis-layouts.md says how to let it grow"
	}
	for _, table := range site.RedisTables {
		fmt.Fprintf(out, "    create %s %s%s\n", table, options, replicas)
	}
	fmt.Fprintf(out, "Such a table %s.\n", effect)
	fmt.Fprintln(out, "docs/start/production.md says how to add a database later, and what else differs from `pegasus-onebox dev`.")
}

// copyCommand returns the command that copies each machine's files to it.
func copyCommand(site onebox.Site, machines []string, dir string) string {
	hosts, target := strings.Join(machines, " "), "root@$host:/etc/pegasus/"
	if strings.Contains(hosts, ":") {
		target = `"root@[$host]:/etc/pegasus/"`
	}
	if !site.Secure {
		return fmt.Sprintf("for host in %s; do scp %s/$host/*.toml %s; done", hosts, dir, target)
	}
	return fmt.Sprintf(`for host in %s; do
      scp -p %s/$host/* %s
      ssh root@$host 'cd /etc/pegasus && chmod 640 server.key cluster.secret && chgrp pegasus server.key cluster.secret && chmod 644 *.pem *.toml'
    done`, hosts, dir, target)
}
