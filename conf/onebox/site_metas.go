package onebox

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pegasus/conf"
)

// MetaGroup is the meta group of a Site, compared with the files of an earlier Write.
type MetaGroup struct {
	Hosts []string
	// Added and Removed are empty for a new cluster.
	Added, Removed []string

	existing bool // the directory has files of this cluster
}

// Changed reports whether the running cluster needs meta_add or meta_remove.
func (g MetaGroup) Changed() bool { return len(g.Added)+len(g.Removed) > 0 }

// MetaGroup returns the group that Write configures in dir. Without MetaHosts, it is the group that
// the files in dir have; a member that is no longer among Hosts is replaced by the next host.
func (s Site) MetaGroup(dir string) (MetaGroup, error) {
	previous := s.previousMetas(dir)
	if len(previous) == 0 {
		return MetaGroup{Hosts: s.metaHosts()}, nil
	}
	g := MetaGroup{Hosts: s.MetaHosts, existing: true}
	if len(g.Hosts) == 0 {
		if s.Metas != 0 && s.Metas != len(previous) {
			return g, fmt.Errorf("--metas %d: the cluster in %s has %d meta servers; name the new group with --meta-hosts", s.Metas, dir, len(previous))
		}
		spare := without(s.Hosts, previous)
		for _, host := range previous {
			if _, err := os.Stat(filepath.Join(dir, host, replicaFile)); err == nil && !slices.Contains(s.Hosts, host) {
				if len(spare) == 0 {
					return g, fmt.Errorf("%s has a meta server, but is not among the hosts: add a host that replaces it, or name the new group with --meta-hosts", host)
				}
				host, spare = spare[0], spare[1:]
			}
			g.Hosts = append(g.Hosts, host)
		}
	}
	g.Added, g.Removed = without(g.Hosts, previous), without(previous, g.Hosts)
	if len(g.Removed) == len(previous) {
		return g, fmt.Errorf("the new meta group has none of the members %s, so its servers could not find the cluster: replace them in two steps", strings.Join(previous, ", "))
	}
	return g, nil
}

// MetaEndpoints returns the address and the Raft address of the meta server on a host of a Site.
func MetaEndpoints(host string) (serve, raft string) {
	return address(host, metaPort), address(host, raftPort)
}

func without(hosts, others []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return slices.Contains(others, h) })
}

// previousMetas returns the meta hosts that most configurations of replica servers list, so that
// one edited file does not make the others look wrong. Write reports the files that disagree.
func (s Site) previousMetas(dir string) (hosts []string) {
	var metas []string
	files, most := map[string]int{}, 0
	for _, h := range s.Hosts {
		path := filepath.Join(dir, h, replicaFile)
		text, _ := os.ReadFile(path)
		line := string(metasLine.Find(text))
		c, err := conf.LoadReplica(path)
		if err != nil || line == "" { // without the key, c.Metas is only the default
			continue
		}
		files[line]++
		if files[line] > most {
			metas, most = c.Metas, files[line]
		}
	}
	for _, meta := range metas {
		host, _, _ := net.SplitHostPort(meta)
		hosts = append(hosts, host)
	}
	return hosts
}

const joinLine = "join = \"yes\"\n"

// joins reports whether the meta server of a host enters a running group.
func (g MetaGroup) joins(dir, host string) bool {
	text, err := os.ReadFile(filepath.Join(dir, host, metaFile))
	if err != nil {
		return slices.Contains(g.Added, host)
	}
	return strings.Contains(string(text), joinLine)
}

var (
	metasLine  = regexp.MustCompile(`(?m)^metas = \[.*\]$`)
	peerTables = regexp.MustCompile(`(\n\[\[peers\]\]\naddress = ".*"\nraft = ".*"\n)+`)
)

// withMetas replaces the list of meta servers in a generated configuration file.
func (p *plan) withMetas(text string) string {
	return peerTables.ReplaceAllLiteralString(metasLine.ReplaceAllLiteralString(text, "metas = "+p.metaList()), p.peers())
}

// updateMetas writes a changed group to the existing files. That includes hosts that are not
// listed, because they may be listed again.
func (s Site) updateMetas(dir string, g MetaGroup) error {
	for _, host := range g.Removed {
		path := filepath.Join(dir, host, metaFile)
		if err := os.Rename(path, path+".removed"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	paths, err := fs.Glob(os.DirFS(dir), "*/*.toml")
	if err != nil {
		return err
	}
	p := s.plan()
	for _, path := range paths {
		path = filepath.Join(dir, path)
		have, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		text := p.withMetas(string(have))
		if text != string(have) && strings.Contains(text, fmt.Sprintf("\ncluster_name = %q\n", s.Name)) {
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeShellFile creates ShellFile. In an existing one, it only sets this cluster's meta servers,
// and only if they have changed.
func (s Site) writeShellFile(dir string, g MetaGroup) error {
	path := filepath.Join(dir, ShellFile)
	cluster := shellCluster(s.Name, s.MetaAddresses(), Access{fileAuthority, adminName, filePassword})
	have, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return createPrivateFile(path, []byte("# For pegasus-shell --config. Files are relative to this one.\n\n"+cluster))
	case err != nil || g.existing && !g.Changed():
		return err
	}
	entry := regexp.MustCompile(`(?m)^(name = "` + regexp.QuoteMeta(s.Name) + `"\r?\n)metas = \[.*\]`)
	p, text := s.plan(), string(have)
	switch {
	case entry.MatchString(text):
		text = entry.ReplaceAllString(text, "${1}metas = "+p.metaList())
	case g.existing:
		return nil // the operator's own entry finds the group through a remaining member
	default:
		text += "\n" + cluster
	}
	return writeShell(path, text)
}
