//go:build system

package onebox

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/netcore/testenv"
)

const envPrivate = "ONEBOX_TEST_PRIVATE"

func TestNetwork(t *testing.T) {
	t.Parallel()
	if os.Getenv(envPrivate) == "" {
		if err := NetworkPossible(); err != nil {
			t.Skip(err)
		}
		if _, err := NewNetwork(); !errors.Is(err, ErrNoNetwork) {
			t.Errorf("this process, which has the machine's network, may make a Network: %v", err)
		}
		again := exec.Command(os.Args[0], "-test.run=^TestNetwork$", "-test.v")
		again.Env = append(os.Environ(), envPrivate+"=1")
		Private(again)
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	network, err := NewNetwork()
	must(t, err)
	defer network.Close()
	o := Options{Dir: t.TempDir(), Bin: fakeBin(t), Network: network}
	must(t, o.ensureDefaults())
	_, err = layOut(&o)
	must(t, err)
	c, err := Open(o.Dir, o.Bin)
	must(t, err)
	c.network, c.spawn = network, newDyingSpawner()
	defer c.Release()
	must(t, network.connect(c.Nodes))
	must(t, c.Start("meta1", "meta2", "meta3"))
	defer c.Stop()
	m1, m2, m3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]

	check := func(when string, from, to *Node, want bool) {
		t.Helper()
		what := fmt.Sprintf("%s: %s reaches %s", when, from.Name, to.Name)
		if want {
			testenv.Eventually(t, what, func() bool { return reaches(network, from, to) })
		} else if reaches(network, from, to) {
			t.Error(what)
		}
	}
	check("whole", m1, m2, true)
	must(t, network.Cut(m1, m2, m3))
	check("m1 cut off", m1, m2, false)
	check("m1 cut off", m3, m1, false)
	check("m1 cut off", m2, m3, true)
	must(t, accepts(deadline(t, Timeout), m1.Address)) // clients do not notice
	must(t, c.Kill("meta1"))
	must(t, c.Start("meta1")) // a new process is where the old one was
	check("m1 cut off and restarted", m1, m2, false)
	must(t, network.Mend())
	check("mended", m1, m2, true)
	must(t, network.CutOneWay(m1, m2))
	check("m1 does not reach m2", m1, m2, false)
	check("answers of m1 do not reach m2", m2, m1, false)
	check("m1 does not reach m2", m1, m3, true)
}

// reaches tells whether a connection from one node's namespace to another node comes about.
func reaches(w *Network, from, to *Node) bool {
	var ok bool
	err := inside(w.space(from), func() error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		a, err := net.ResolveTCPAddr("tcp", to.Address)
		if err != nil {
			return err
		}
		err = unix.Connect(fd, &unix.SockaddrInet4{Port: a.Port, Addr: [4]byte(a.IP.To4())})
		if err != nil && !errors.Is(err, unix.EINPROGRESS) {
			return err
		}
		events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
		n, err := unix.Poll(events, int((300 * time.Millisecond).Milliseconds()))
		ok = n == 1 && events[0].Revents&unix.POLLERR == 0
		return err
	})
	return err == nil && ok
}
