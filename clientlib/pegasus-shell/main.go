// Pegasus-shell administers and queries clusters: see package shell for what it does, `pegasus-shell help` for its use and
// conf/pegasus-shell.toml for its configuration.
//
//	pegasus-shell [-c CLUSTER] [-t TABLE] [COMMAND ...]
package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/conf"
	"pegasus/conf/version"
)

// envMetas holds the addresses of meta servers to use when no cluster is named, as `pegasus-onebox run` sets it.
const envMetas = "PEGASUS_METAS"

func main() {
	p := &program{terminal: isTerminal(os.Stdin) && isTerminal(os.Stdout)}
	o := cli.Options{
		Load: p.load, Place: p.openProvider, In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		Terminal: p.terminal, Colour: p.colour("auto"), ErrTerminal: isTerminal(os.Stderr), ErrConcurrent: true,
		Replica: beside("pegasus-replica"), Version: version.Number(),
	}
	if isTerminal(os.Stdin) {
		o.Hidden = promptSecret
	}
	s := cli.New(o)
	err := shell.Run(s, context.Background(), os.Args[1:])
	s.Close()
	if err != nil {
		s.Say(err)
	}
	os.Exit(cli.ExitCode(err))
}

type program struct {
	terminal  bool
	providers string // configuration file that has them, "" for none
}

// load reads the configuration. Only a file that was asked for must exist.
func (p *program) load(path string) (cli.Settings, error) {
	file := path
	if file == "" {
		file = conf.ShellFile()
	}
	c, err := conf.LoadShell(file)
	if path == "" && errors.Is(err, fs.ErrNotExist) {
		c, err = conf.ShellWithoutFile(), nil
	}
	if err != nil {
		return cli.Settings{}, err
	}
	p.providers = c.Providers
	s := cli.Settings{
		Default: c.DefaultCluster, Providers: c.Providers, Timeout: time.Duration(c.Timeout), Colour: ptr(p.colour(c.Colour)),
		History: c.History.File, HistorySize: c.History.Lines, TLS: map[string]*clientlib.TLSFiles{}, Logins: map[string]cli.Login{},
	}
	for _, k := range c.Clusters {
		s.Clusters = append(s.Clusters, cli.Cluster{Name: k.Name, Metas: k.Metas})
		if k.TLS == "yes" {
			s.TLS[k.Name] = &clientlib.TLSFiles{Authorities: k.Authorities, Certificate: k.Certificate, Key: k.Key, ServerName: k.ServerName}
		}
		if k.User != "" {
			s.Logins[k.Name] = cli.Login{User: k.User, PasswordFile: k.PasswordFile}
		}
	}
	if metas := os.Getenv(envMetas); metas != "" {
		s.Default = metas
	}
	return s, nil
}

func ptr[T any](v T) *T { return &v }

func (p *program) colour(rule string) bool {
	switch rule {
	case "always":
		return true
	case "never":
		return false
	}
	return isTerminal(os.Stdout) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// beside finds a program in the folder of this one, else in PATH; empty if it is in neither.
func beside(name string) string {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), name)); err == nil {
			return path
		}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return ""
	}
	return path
}
