package deployment

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
)

// site is a cluster that runs the files of init on four machines.
type site struct {
	t        *testing.T
	dir      string
	machines []*netlab.Machine
	hosts    []string // as init got them
	metas    string
	secure   bool
	running  map[string]*exec.Cmd // by the path of the configuration
}

var (
	printedPort  = regexp.MustCompile(`(?m)^ +([\d-]+) +from (\w+)`)
	printedMetas = regexp.MustCompile(`(?m)^metas = \[(.*)\]$`)
)

// install runs init, opens only the ports that it prints, and starts the servers.
func install(t *testing.T, family netlab.Family, named bool, flags ...string) *site {
	s := &site{t: t, dir: t.TempDir(), machines: netlab.NewMachines(t, 4, family), running: map[string]*exec.Cmd{}}
	for _, m := range s.machines {
		host := m.Addresses[0].String()
		if named {
			host = m.Name
		}
		s.hosts = append(s.hosts, host)
	}
	// A relative --data gives each machine its own directory on the shared file system.
	args := append([]string{"init", "--redis-tables", "db0,db1", "--out", s.dir, "--data", "data"}, flags...)
	out, err := exec.Command(onebox.Program(t, "conf/pegasus-onebox"), append(args, s.hosts...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}
	ports := map[string][]string{}
	for _, line := range printedPort.FindAllStringSubmatch(string(out), -1) {
		ports[line[2]] = append(ports[line[2]], line[1])
	}
	for _, m := range s.machines {
		m.Firewall(ports["clients"], ports["servers"])
	}
	s.metas = strings.NewReplacer(`"`, "", " ", "").Replace(printedMetas.FindStringSubmatch(s.read(s.hosts[0], "replica.toml"))[1])
	t.Cleanup(s.stop)
	for i := range s.machines {
		if i < 3 {
			s.start(i, "meta")
		}
		s.start(i, "replica")
	}
	if _, err := os.Stat(s.path(onebox.ShellFile)); err == nil {
		s.secure = true
		s.eventually("--cluster-secret", s.path(onebox.ClusterSecret), "user", "add", "admin", "--new-password-file", s.path(onebox.Password))
	}
	s.awaitOutput(`alive_node_count +: 4`, "nodes")
	return s
}

func (s *site) path(elements ...string) string {
	return filepath.Join(s.dir, filepath.Join(elements...))
}

func (s *site) read(elements ...string) string {
	s.t.Helper()
	text, err := os.ReadFile(s.path(elements...))
	testenv.Must(s.t, err)
	return string(text)
}

func (s *site) start(machine int, role string) {
	config := s.path(s.hosts[machine], role+".toml")
	log, err := os.Create(s.path(s.hosts[machine], role+".log"))
	testenv.Must(s.t, err)
	defer log.Close()
	cmd := s.machines[machine].Command(filepath.Join(onebox.Daemons(s.t), "pegasus-"+role), "--config", config)
	cmd.Stdout, cmd.Stderr = log, log
	testenv.Must(s.t, cmd.Start())
	s.running[config] = cmd
}

// wipe replaces the disk of a replica server.
func (s *site) wipe(machine int) {
	netlab.Kill(s.running[s.path(s.hosts[machine], "replica.toml")])
	testenv.Must(s.t, os.RemoveAll(s.path(s.hosts[machine], "data", "replica")))
	s.start(machine, "replica")
}

func (s *site) stop() {
	for config, cmd := range s.running {
		netlab.Kill(cmd)
		if s.t.Failed() {
			text, _ := os.ReadFile(strings.TrimSuffix(config, "toml") + "log") // an empty log says as much
			s.t.Logf("%s:\n%s", config, text[max(0, len(text)-2000):])
		}
	}
}

func (s *site) tryShell(args ...string) (string, error) {
	cluster := []string{"-c", s.metas}
	if s.secure {
		cluster = []string{"--config", s.path(onebox.ShellFile)}
	}
	out, err := exec.Command(onebox.Program(s.t, "clientlib/pegasus-shell"), append(cluster, args...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

func (s *site) shell(args ...string) string {
	s.t.Helper()
	out, err := s.tryShell(args...)
	testenv.Must(s.t, err)
	return out
}

func (s *site) eventually(args ...string) {
	s.t.Helper()
	s.awaitOutput("", args...)
}

// awaitOutput repeats a command of the shell until it succeeds with a matching output.
func (s *site) awaitOutput(pattern string, args ...string) {
	s.t.Helper()
	testenv.Succeeds(s.t, "the shell", func() error {
		out, err := s.tryShell(args...)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			err = fmt.Errorf("%v printed no %q:\n%s", args, pattern, out)
		}
		return err
	})
}

func (s *site) client(o clientlib.Options) *clientlib.Client {
	o.Metas, o.Timeout = []string{s.metas}, testenv.Timeout
	if s.secure {
		o.TLSFiles, o.User, o.PasswordFile = &clientlib.TLSFiles{Authorities: s.path("ca.pem")}, "admin", s.path(onebox.Password)
	}
	client, err := clientlib.Dial(o)
	testenv.Must(s.t, err)
	s.t.Cleanup(func() { _ = client.Close() }) // always nil
	return client
}
