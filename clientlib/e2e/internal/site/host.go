package site

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/BurntSushi/toml"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
)

// Role is a kind of server.
type Role string

// The roles.
const (
	Meta    Role = "meta"
	Replica Role = "replica"
)

// programs is the host's link to the folder with the installed programs.
const programs = "usr/bin"

// Host is a machine with its own network namespace. All hosts share a file system, so each has a
// root directory, to which its scripts and settings are redirected from /etc/pegasus,
// /var/lib/pegasus and /var/log/pegasus.
type Host struct {
	Name    string
	Machine *netlab.Machine

	site    *Site
	root    string
	servers map[Role]*server
}

type server struct {
	*os.Process
	ended chan struct{}
}

// AddHost appends a host to Hosts. It has the programs, and no configuration.
func (s *Site) AddHost() *Host {
	s.t.Helper()
	h := &Host{site: s, root: s.t.TempDir(), servers: map[Role]*server{}}
	h.Readdress()
	for _, dir := range []string{"/etc/pegasus", "/var/lib/pegasus", "/usr"} {
		testenv.Must(s.t, os.MkdirAll(h.Path(dir), 0o700))
	}
	testenv.Must(s.t, os.Symlink(onebox.Daemons(s.t), h.Path(programs)))
	s.t.Cleanup(h.shutDown)
	s.Hosts = append(s.Hosts, h)
	return h
}

// Readdress gives a host without running servers the next unused name and address. Its files stay
// as they are.
func (h *Host) Readdress() {
	s := h.site
	s.mu.Lock()
	defer s.mu.Unlock()
	h.Machine, s.machines = s.machines[0], s.machines[1:]
	address := h.Machine.Addresses[0].String()
	h.Name = h.Machine.Name
	if s.ByAddress {
		h.Name = address
	}
	s.named[h.Name], s.named[address] = h, h
}

// Address returns the address of a server's client port.
func (h *Host) Address(r Role) string {
	return net.JoinHostPort(h.Name, map[Role]string{Meta: "34601", Replica: "34801"}[r])
}

// Path returns the real path of a file of the host, such as /etc/pegasus/ca.pem.
func (h *Host) Path(path string) string { return filepath.Join(h.root, path) }

// Config returns the real path of a server's configuration file.
func (h *Host) Config(r Role) string { return h.Path("/etc/pegasus/" + string(r) + ".toml") }

// Has reports whether the host has a configuration for that kind of server.
func (h *Host) Has(r Role) bool {
	_, err := os.Stat(h.Config(r))
	return err == nil
}

var hostPath = regexp.MustCompile(`(^|[\s"'=:])(/(?:etc|var/lib|var/log)/pegasus)`)

func (h *Host) redirect(text string) string {
	return hostPath.ReplaceAllString(text, "${1}"+h.root+"${2}")
}

// Install copies the host's files from the output of init, and applies the settings of Options.
func (h *Host) Install() {
	s := h.site
	s.t.Helper()
	s.Run(fmt.Sprintf("scp -p %s/%s/* root@%[2]s:/etc/pegasus/", Cluster, h.Name))
	for r, settings := range map[Role]string{Meta: s.Meta, Replica: s.Replica} {
		if settings != "" && h.Has(r) {
			h.Set(r, settings)
		}
	}
}

// Set merges TOML text into a server's configuration: whole sections, or lines such as
// `node.join = "yes"`. A list replaces the old one.
func (h *Host) Set(r Role, settings string) {
	h.site.t.Helper()
	var changes map[string]any
	testenv.Must(h.site.t, toml.Unmarshal([]byte(h.redirect(settings)), &changes))
	h.edit(r, func(config map[string]any) { merge(config, changes) })
}

func merge(into, from map[string]any) {
	for key, value := range from {
		old, isSection := into[key].(map[string]any)
		if section, ok := value.(map[string]any); ok && isSection {
			merge(old, section)
		} else {
			into[key] = value
		}
	}
}

// Unset removes a section, or a key such as "node.join", from a server's configuration.
func (h *Host) Unset(r Role, key string) {
	h.site.t.Helper()
	h.edit(r, func(config map[string]any) {
		if section, name, nested := strings.Cut(key, "."); nested {
			config, _ = config[section].(map[string]any)
			key = name
		}
		delete(config, key)
	})
}

func (h *Host) edit(r Role, change func(config map[string]any)) {
	s := h.site
	s.t.Helper()
	var config map[string]any
	testenv.Must(s.t, toml.Unmarshal([]byte(s.Read(h.Config(r))), &config))
	change(config)
	var text strings.Builder
	encoder := toml.NewEncoder(&text)
	encoder.Indent = ""
	testenv.Must(s.t, encoder.Encode(config))
	s.Write(h.Config(r), text.String())
}

// Try is Site.Try on the host, in its root directory.
func (h *Host) Try(words ...string) (string, error) {
	return h.site.execute(h.Machine.Command, h.root, h.Name, h.redirect(strings.Join(words, " ")))
}

// Run is Try for a script that must succeed.
func (h *Host) Run(words ...string) string {
	h.site.t.Helper()
	h.site.t.Log(h.Name+"$", strings.Join(words, " "))
	out, err := h.Try(words...)
	testenv.Must(h.site.t, err)
	return out
}

// Start starts a server, and does not wait until it serves. A server that exits stays down.
func (h *Host) Start(r Role) {
	h.site.t.Helper()
	h.site.t.Log(h.Name+": start", r)
	testenv.Must(h.site.t, h.start(r))
}

// Stop ends a server with SIGTERM, if it runs.
func (h *Host) Stop(r Role) {
	h.site.t.Helper()
	h.site.t.Log(h.Name+": stop", r)
	testenv.Must(h.site.t, h.stop(r, syscall.SIGTERM))
}

// Kill ends a server with SIGKILL, if it runs.
func (h *Host) Kill(r Role) {
	h.site.t.Helper()
	h.site.t.Log(h.Name+": kill", r)
	testenv.Must(h.site.t, h.stop(r, syscall.SIGKILL))
}

// Restart is Stop and Start.
func (h *Host) Restart(r Role) {
	h.site.t.Helper()
	h.Stop(r)
	h.Start(r)
}

// PID returns the process ID of a server, or 0 if it does not run.
func (h *Host) PID(r Role) int {
	if p := h.server(r); p != nil {
		return p.Pid
	}
	return 0
}

// Log returns the output of all runs of a server.
func (h *Host) Log(r Role) string {
	text, _ := os.ReadFile(h.Path(string(r) + ".log")) // missing before the first start
	return string(text)
}

func (h *Host) server(r Role) *server {
	h.site.mu.Lock()
	defer h.site.mu.Unlock()
	return h.servers[r]
}

func (h *Host) start(r Role) error {
	h.site.mu.Lock()
	defer h.site.mu.Unlock()
	if h.servers[r] != nil {
		return nil
	}
	log, err := os.OpenFile(h.Path(string(r)+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := h.Machine.Command(h.Path(programs+"/pegasus-"+string(r)), "--config", h.Config(r))
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(append(os.Environ(), testcluster.LongLimits), h.site.Env...)
	if err := childprocess.Start(cmd); err != nil {
		return err
	}
	p := &server{cmd.Process, make(chan struct{})}
	h.servers[r] = p
	go func() {
		_ = cmd.Wait() // the log has the reason
		h.site.mu.Lock()
		defer h.site.mu.Unlock()
		delete(h.servers, r)
		close(p.ended)
	}()
	return nil
}

func (h *Host) stop(r Role, signal syscall.Signal) error {
	p := h.server(r)
	if p == nil {
		return nil
	}
	if err := p.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-p.ended:
		return nil
	case <-time.After(testenv.Timeout):
		return fmt.Errorf("the %s server of %s does not stop", r, h.Name)
	}
}

var crashReport = regexp.MustCompile(`(?m)^(panic: |fatal error: |SIG[A-Z]+: )(.*\n){0,30}`)

func (h *Host) shutDown() {
	t := h.site.t
	for _, r := range []Role{Replica, Meta} {
		log := h.Log(r)
		if err := h.stop(r, syscall.SIGKILL); err != nil {
			t.Error(err)
		}
		if report := crashReport.FindString(log); report != "" {
			t.Errorf("the %s server of %s has crashed:\n%s", r, h.Name, report)
		}
		if log != "" && (t.Failed() || t.Skipped()) { // the gate skips a test that has timed out
			t.Logf("the end of the %s log of %s:\n%s", r, h.Name, log[max(0, len(log)-2000):])
		}
		if dir := os.Getenv(netlab.EnvLogs); dir != "" {
			h.site.Write(filepath.Join(dir, t.Name(), h.Name+"-"+string(r)+".log"), log)
		}
	}
}
