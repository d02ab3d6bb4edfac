package onebox

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pegasus/conf"
	"pegasus/netcore/proto"
)

const metaFile, replicaFile = "meta.toml", "replica.toml"

// Site is a cluster on several machines. Each host has a replica server, and by default the first
// ones have a meta server as well.
type Site struct {
	Name  string   // cluster_name
	Hosts []string // names or IP addresses
	Metas int      // 1, 3 or 5; 0 means three, or one where there are fewer than three hosts
	Data  string   // folder of the data, on all machines
	// MetaHosts, if not empty, are the hosts of the meta servers. They need not be among Hosts.
	MetaHosts []string
	// Secure requires TLS and logins. Write then also creates certificates and secrets.
	Secure bool
	// RedisPort, if not 0, is the port for Redis clients on every host. RedisTables are the tables
	// that are the databases 0, 1 and so on.
	RedisPort   int
	RedisTables []string
	// SentinelPort, if not 0, is a port for Sentinel clients on every host. It needs RedisPort.
	SentinelPort int
	// RedisFlush allows FLUSHDB and FLUSHALL.
	RedisFlush bool
	// Zones has the node.zone of each host, or is empty.
	Zones []string
	// AllInterfaces makes the servers listen on every interface, with IPv4 and IPv6. By default a
	// server binds one address of its host.
	AllInterfaces bool
}

// Write writes each server's configuration to a directory below dir that is named after its host.
// Existing files must match what it would write, so hosts can be added without losing manual
// changes. If the MetaGroup has changed, Write updates the lists of meta servers in them.
func (s Site) Write(dir string) error {
	if err := s.check(); err != nil {
		return err
	}
	group, err := s.MetaGroup(dir)
	if err != nil {
		return err
	}
	regroup := group.Changed() || len(s.MetaHosts) > 0
	s.MetaHosts = group.Hosts
	p, files := s.plan(), s.files(dir, group)
	paths := make([]string, 0, len(files))
	for _, path := range slices.Sorted(maps.Keys(files)) {
		text := files[path]
		switch have, err := os.ReadFile(path); {
		case errors.Is(err, fs.ErrNotExist):
			paths = append(paths, path)
		case err != nil:
			return err
		case string(have) != text && (!regroup || p.withMetas(string(have)) != text):
			return fmt.Errorf("%s exists and has other contents: repeat the flags of the first time, or choose another directory with --out", path)
		}
	}
	for _, path := range paths {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(files[path]), 0o644); err != nil {
			return err
		}
		if err := load(path); err != nil {
			return errors.Join(err, os.Remove(path))
		}
	}
	if s.Secure {
		if err := s.secure(dir); err != nil {
			return err
		}
		if err := s.writeShellFile(dir, group); err != nil {
			return err
		}
	}
	if regroup && group.existing {
		return s.updateMetas(dir, group)
	}
	return nil
}

func (s Site) metaHosts() []string {
	if len(s.MetaHosts) > 0 {
		return s.MetaHosts
	}
	return s.Hosts[:max(0, min(s.metas(), len(s.Hosts)))]
}

// AllHosts returns Hosts, followed by the hosts that have only a meta server.
func (s Site) AllHosts() []string { return slices.Concat(s.Hosts, without(s.MetaHosts, s.Hosts)) }

func (s Site) metas() int {
	switch {
	case s.Metas != 0:
		return s.Metas
	case len(s.Hosts) >= 3:
		return 3
	}
	return 1
}

// MetaAddresses returns the addresses that clients connect to.
func (s Site) MetaAddresses() (list []string) {
	for _, m := range s.plan().metas {
		list = append(list, address(m.host, m.serve))
	}
	return list
}

var zoneName = regexp.MustCompile(`^[\w.-]{1,64}$`)

func all(names []string, valid func(string) bool) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !valid(name) })
}

func (s Site) check() error {
	if len(s.Hosts) == 0 {
		return errors.New("no hosts: want the names or addresses of the machines")
	}
	seen := map[string]bool{}
	for _, h := range s.AllHosts() {
		ip := net.ParseIP(h)
		switch {
		case ip.To4() == nil && ip.IsLinkLocalUnicast():
			return fmt.Errorf("host %q: a link-local address needs an interface name, which differs between machines: give another address or the name", h)
		case !isHost(h):
			return fmt.Errorf("host %q: want a name or an address such as 10.0.0.1 or fd00::1, without a port", h)
		case seen[strings.ToLower(h)]:
			return fmt.Errorf("host %q is there twice", h)
		}
		seen[strings.ToLower(h)] = true
	}
	usable := func(port int) bool {
		return port >= 0 && port <= 65535 && !slices.Contains([]int{copyPort, metaPort, raftPort, repPort}, port)
	}
	switch n := s.metas(); {
	case !usable(s.RedisPort):
		return fmt.Errorf("port %d for Redis clients: want 1 to 65535, other than %d, %d, %d and %d", s.RedisPort, copyPort, metaPort, raftPort, repPort)
	case s.SentinelPort != 0 && (!usable(s.SentinelPort) || s.RedisPort == 0 || s.SentinelPort == s.RedisPort):
		return fmt.Errorf("port %d for Sentinel clients: want a port of its own, beside one for Redis clients", s.SentinelPort)
	case s.RedisPort != 0 && (len(s.RedisTables) == 0 || !all(s.RedisTables, proto.ValidTableName)):
		return fmt.Errorf("tables %q for Redis clients: want at least one name of %s", s.RedisTables, proto.TableNameRule)
	case len(s.Zones) > 0 && (len(s.Zones) != len(s.Hosts) || !all(s.Zones, zoneName.MatchString)):
		return fmt.Errorf("zones %q: want a name such as eu-west-1a for each of the %d hosts", s.Zones, len(s.Hosts))
	case len(s.MetaHosts) > 5 || len(slices.Compact(slices.Sorted(slices.Values(s.MetaHosts)))) < len(s.MetaHosts):
		return fmt.Errorf("meta hosts %q: want 1 to 5 different hosts", s.MetaHosts)
	case len(s.MetaHosts) > 0:
	case n != 1 && n != 3 && n != 5:
		return fmt.Errorf("%d meta servers: want 1, 3 or 5, because a majority of them must run", n)
	case n > len(s.Hosts):
		return fmt.Errorf("%d meta servers need as many hosts; there are %d", n, len(s.Hosts))
	}
	return nil
}

func (s Site) plan() plan {
	p := plan{name: s.Name}
	if s.Secure {
		p.secured = tlsSection("") + loginSection("", DefaultMinPasswordLength)
	}
	for _, h := range s.metaHosts() {
		p.metas = append(p.metas, metaPlan{host: h, serve: metaPort, raft: raftPort})
	}
	for _, h := range s.Hosts {
		p.replicas = append(p.replicas, replicaPlan{host: h, serve: repPort})
	}
	return p
}

// files returns the content of every file by its path.
func (s Site) files(dir string, group MetaGroup) map[string]string {
	const head = `# The %[1]v server of %[2]s. Only settings that differ from the defaults are here.
# conf/pegasus-%[1]v.toml in /usr/share/doc/pegasus explains every key.

cluster_name = %[3]q
`
	p, ports, files := s.plan(), s.optionalPorts(dir), map[string]string{}
	for _, m := range p.metas {
		node := s.node(m.host, m.serve)
		if s.AllInterfaces {
			node += fmt.Sprintf("raft_listen = %q\n", s.listen(m.host, m.raft))
		}
		if group.joins(dir, m.host) {
			node += joinLine
		}
		files[filepath.Join(dir, m.host, metaFile)] = fmt.Sprintf(head, Meta, m.host, s.Name) +
			node + fmt.Sprintf("data_dir = %q\n", filepath.Join(s.Data, "meta")) + p.peers() + p.secured
	}
	for i, r := range p.replicas {
		text := fmt.Sprintf(head, Replica, r.host, s.Name) + fmt.Sprintf("metas = %s\n", p.metaList())
		if ports.copies != 0 { // not last, because scripts append keys of [node] or [redis]
			text += fmt.Sprintf("\n[replication]\ntransfer_listen = %q\n", s.listen(r.host, ports.copies))
		}
		text += s.node(r.host, r.serve) + fmt.Sprintf("data_dirs = [%q]\n", filepath.Join(s.Data, "replica"))
		if ports.shards != 0 {
			text += fmt.Sprintf("shard_port_base = %d # and one more port for each further CPU\n", ports.shards)
		}
		if len(s.Zones) > 0 {
			text += fmt.Sprintf("zone = %q\n", s.Zones[i])
		}
		if s.RedisPort != 0 {
			text += fmt.Sprintf("\n[redis]\nlisten = %q\ntables = [\"%s\"]\n", s.listen(r.host, s.RedisPort), strings.Join(s.RedisTables, `", "`))
			if s.RedisFlush {
				text += "flush = \"yes\"\n"
			}
			if ports.sentinel != 0 {
				text += fmt.Sprintf("sentinel_listen = %q\n", s.listen(r.host, ports.sentinel))
			}
		}
		files[filepath.Join(dir, r.host, replicaFile)] = text + p.secured
	}
	return files
}

// node begins the section [node] of a server.
func (s Site) node(host string, port int) string {
	text := fmt.Sprintf("\n[node]\nlisten = %q\n", s.listen(host, port))
	if s.AllInterfaces {
		text += fmt.Sprintf("advertise = %q\n", address(host, port))
	}
	return text
}

func (s Site) listen(host string, port int) string {
	if s.AllInterfaces {
		host = ""
	}
	return address(host, port)
}

// AuthorityKey, ClusterSecret, Password and ShellFile are the files that Write creates in the
// directory of a secured cluster. AuthorityKey signs further certificates, and must be kept off the
// servers.
const (
	AuthorityKey  = fileAuthorityKey
	ClusterSecret = fileSecret
	Password      = filePassword
	ShellFile     = "shell.toml"
)

// secure creates the files of a secured cluster: those for a server in the directory of its host,
// and all others in dir. Existing files are kept.
func (s Site) secure(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	a, err := openAuthority(dir, s.Name)
	if err != nil {
		return err
	}
	for file, bytes := range map[string]int{fileSecret: secretBytes, filePassword: passwordBytes} {
		if err := createSecret(filepath.Join(dir, file), bytes); err != nil {
			return err
		}
	}
	secret, err := os.ReadFile(filepath.Join(dir, fileSecret))
	if err != nil {
		return err
	}
	for _, h := range s.AllHosts() {
		to := filepath.Join(dir, h)
		if err := os.MkdirAll(to, 0o700); err != nil {
			return err
		}
		err := errors.Join(a.issue(to, []string{h}), createPrivateFile(filepath.Join(to, fileAuthority), a.pem), createPrivateFile(filepath.Join(to, fileSecret), secret))
		if err != nil {
			return err
		}
	}
	return nil
}

func load(path string) error {
	var err error
	if filepath.Base(path) == metaFile {
		_, err = conf.LoadMeta(path)
	} else {
		_, err = conf.LoadReplica(path)
	}
	return err
}
