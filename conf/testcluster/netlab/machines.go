package netlab

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
)

// Family says which IP versions machines have.
type Family int

// The families. A machine with IPv6 only lacks even 127.0.0.1.
const (
	IPv4 Family = 1 << iota
	IPv6
	DualStack = IPv4 | IPv6
)

// Machine is an empty test host, for a test that installs servers as an operator would. Like Lab,
// it needs Isolate, and its router is the test process.
type Machine struct {
	Name      string
	Addresses []netip.Addr // IPv4 first

	t     testing.TB
	space string // the process that keeps the network namespace
}

// NewMachines creates the machines db1, db2 and so on, whose names all processes can resolve.
func NewMachines(t testing.TB, n int, family Family) (machines []*Machine) {
	t.Helper()
	if os.Getenv(envIsolated) == "" {
		t.Fatal("NewMachines needs Isolate")
	}
	testenv.Program(t, "nsenter")
	ipCommands(t, exec.Command, "link set lo up")
	testenv.Must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	if family&IPv6 != 0 {
		// Duplicate address detection would delay the first packets by seconds.
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/default/accept_dad", []byte("0"), 0); err != nil {
			t.Skipf("the kernel has no IPv6: %v", err)
		}
		testenv.Must(t, os.WriteFile("/proc/sys/net/ipv6/conf/all/forwarding", []byte("1"), 0))
	}
	hosts := "127.0.0.1 localhost\n::1 localhost\n"
	for i := 1; i <= n; i++ {
		m := newMachine(t, i, family)
		for _, a := range m.Addresses {
			hosts += fmt.Sprintln(a, m.Name)
		}
		machines = append(machines, m)
	}
	file := filepath.Join(t.TempDir(), "hosts")
	testenv.Must(t, os.WriteFile(file, []byte(hosts), 0o644))
	testenv.Must(t, syscall.Mount(file, "/etc/hosts", "", syscall.MS_BIND, ""))
	return machines
}

func newMachine(t testing.TB, i int, family Family) *Machine {
	holder := exec.Command("sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	testenv.Must(t, childprocess.Start(holder))
	t.Cleanup(func() { Kill(holder) })
	m := &Machine{Name: fmt.Sprint("db", i), t: t, space: strconv.Itoa(holder.Process.Pid)}
	ipCommands(t, exec.Command, "link add "+m.Name+" type veth peer name eth0 netns "+m.space, "link set "+m.Name+" up")
	ipCommands(t, m.Command, "link set lo up", "link set eth0 up")
	connect := func(prefix, options string) {
		m.Addresses = append(m.Addresses, netip.MustParseAddr(prefix+"2"))
		ipCommands(t, exec.Command, "address add "+prefix+"1"+options+" dev "+m.Name)
		ipCommands(t, m.Command, "address add "+prefix+"2"+options+" dev eth0", "route add default via "+prefix+"1")
	}
	if family&IPv4 != 0 {
		connect(fmt.Sprintf("10.213.%d.", i), "/24")
	} else {
		ipCommands(t, m.Command, "address del 127.0.0.1/8 dev lo")
	}
	if family&IPv6 != 0 {
		connect(fmt.Sprintf("fd00:213:%d::", i), "/64 nodad")
	}
	return m
}

// Command returns a command that runs on the machine, and ends with the test process at the latest.
func (m *Machine) Command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"--net", "--target", m.space, "--", program}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Kill ends a started command and waits for it.
func Kill(cmd *exec.Cmd) {
	_ = cmd.Process.Kill() // it may have ended
	_ = cmd.Wait()         // the signal is the expected error
}

// Firewall blocks TCP connections to the machine, except to ports or ranges such as "1-9". The
// ports in forServers are closed to the test process, which is the clients' host.
func (m *Machine) Firewall(forAll, forServers []string) {
	m.t.Helper()
	for _, a := range m.Addresses {
		rule := func(format string, args ...any) {
			version := map[bool]string{true: "-4", false: "-6"}[a.Is4()]
			ipCommands(m.t, exec.Command, fmt.Sprintf("%s rule add to %v ipproto tcp ", version, a)+fmt.Sprintf(format, args...))
		}
		for _, ports := range forServers {
			rule("pref 10 iif lo dport %s blackhole", ports)
		}
		for _, ports := range append(forServers, forAll...) {
			rule("pref 20 dport %s lookup main", ports)
			rule("pref 20 sport %s lookup main", ports) // replies of other machines
		}
		rule("pref 30 blackhole")
	}
}

func ipCommands(t testing.TB, command func(string, ...string) *exec.Cmd, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if out, err := command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", line, err, out)
		}
	}
}
