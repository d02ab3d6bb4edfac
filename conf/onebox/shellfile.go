package onebox

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pegasus/conf"
	"pegasus/netcore/disk/atomicfile"
	"pegasus/netcore/textfile"
)

// Each secured cluster gets a section in the shell's configuration, so that it is usable at once.
// Stopping the cluster removes the section, which would hide a plain cluster from the shell.

const shellHead = "# Clusters that pegasus-shell knows. conf/pegasus-shell.toml in the sources, or in /usr/share/doc/pegasus,\n# explains every key.\n"

var notInName = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// shellName returns the cluster's name in the shell's configuration.
func (c *Cluster) shellName() string {
	name := strings.Trim(notInName.ReplaceAllString(filepath.Base(c.Dir), "-"), ".-")
	if name == "" || len(name) > 64 {
		return "onebox"
	}
	return name
}

func (c *Cluster) shellPart() string {
	return fmt.Sprintf("\n# Written by pegasus-onebox, which removes it with the cluster.\n%s", shellCluster(c.shellName(), c.Metas(), c.Access()))
}

// A file that lists clusters replaces the shell's built-in cluster "onebox". Unless the file defines
// that name itself, it therefore gets a second section for the secured cluster that started last.
const (
	localName   = "onebox"
	aliasHeader = "\n# Written by pegasus-onebox: the secured local cluster that was started last.\n"
)

var anyAlias = regexp.MustCompile(regexp.QuoteMeta(aliasHeader) + `\[\[clusters\]\]\n(\w+ = .*\n)*`)

func (c *Cluster) shellAlias() string {
	return aliasHeader + shellCluster(localName, c.Metas(), c.Access())
}

// shellCluster returns the section for a cluster in the shell's configuration.
func shellCluster(name string, metas []string, a Access) string {
	return fmt.Sprintf("[[clusters]]\nname = %q\nmetas = [\"%s\"]\ntls = \"yes\"\ntls_authorities = %q\nuser = %q\npassword_file = %q\n",
		name, strings.Join(metas, `", "`), a.Authorities, a.User, a.PasswordFile)
}

// AddToShellConfig adds a secured cluster to a configuration file of the shell, and returns its name
// there. chosen reports whether it is the shell's default cluster.
func (c *Cluster) AddToShellConfig(path string) (name string, chosen bool, err error) {
	name = c.shellName()
	have, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", false, err
	}
	before := string(textfile.Text(have))
	text := anyAlias.ReplaceAllString(before, "")
	if !strings.Contains(text, c.shellPart()) {
		text = strings.TrimRight(cmp.Or(text, shellHead), "\n") + "\n" + c.shellPart()
	}
	if text != before {
		if err := writeShell(path, text); err != nil {
			return "", false, err
		}
	}
	s, err := conf.LoadShell(path)
	if err != nil {
		return "", false, err
	}
	if !slices.ContainsFunc(s.Clusters, func(t conf.ShellTarget) bool { return t.Name == localName }) {
		if err := writeShell(path, text+c.shellAlias()); err != nil {
			return "", false, err
		}
	}
	return name, s.DefaultCluster == name || s.DefaultCluster == "" && s.Clusters[0].Name == name, nil
}

// RemoveFromShellConfig removes the cluster from a configuration file of the shell.
func (c *Cluster) RemoveFromShellConfig(path string) error {
	return removeSections(path, func(section string) bool { return section == c.shellPart() || section == c.shellAlias() })
}

// RemoveStaleShellConfig removes the secured local clusters that had the address of a plain meta
// server from a configuration file of the shell. They ended without a stop, as in a reboot.
func RemoveStaleShellConfig(path, meta string) error {
	return removeSections(path, func(section string) bool {
		return strings.Contains(section, strconv.Quote(meta)) && unedited.MatchString(section)
	})
}

var (
	anySection = regexp.MustCompile(`\n# Written by pegasus-onebox.*\n\[\[clusters\]\]\n(\w+ = .*\n)*`)
	unedited   = regexp.MustCompile(`\]\nname = .*\nmetas = .*\ntls = "yes"\ntls_authorities = .*\nuser = "` + adminName + `"\npassword_file = .*\n$`)
)

// removeSections removes the selected ones of the sections that this package wrote.
func removeSections(path string, selected func(section string) bool) error {
	have, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	text := anySection.ReplaceAllStringFunc(string(have), func(section string) string {
		if selected(section) {
			return ""
		}
		return section
	})
	switch {
	case err != nil || text == string(have):
		return err
	case strings.TrimSpace(text) == strings.TrimSpace(shellHead):
		return os.Remove(path)
	default:
		return writeShell(path, text)
	}
}

// writeShell replaces the file, if the shell can read the new one.
func writeShell(path, text string) error {
	if real, err := filepath.EvalSymlinks(path); err == nil { // configuration files are often symbolic links
		path = real
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	tmp := filepath.Join(filepath.Dir(path), ".shell-"+rand.Text()+".toml") // oneboxes share the file
	return atomicfile.Replace(atomicfile.Local{Perm: 0o600}, path, tmp, func(f *os.File) error {
		if _, err := f.WriteString(text); err != nil {
			return err
		}
		if _, err := conf.LoadShell(tmp); err != nil {
			return errors.New(strings.ReplaceAll(err.Error(), tmp, path))
		}
		return nil
	})
}
