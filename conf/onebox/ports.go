package onebox

import (
	"errors"
	"math/rand/v2"
	"net/netip"

	"golang.org/x/sys/unix"

	"pegasus/conf/onebox/portlock"
)

// reservation holds ports for one cluster against other oneboxes of the same machine.
//
// Asking the kernel for port 0 and closing the listener is not enough: the daemons bind later, they are killed and
// restarted, and as they listen with SO_REUSEPORT two clusters on one port would not even notice. So a port is held by
// a lock on a file, and comes from below the range that the kernel gives to outgoing connections.
type reservation struct{ locks []portlock.Lock }

const (
	firstFreePort = 20000
	lastFreePort  = 32000
	portAttempts  = 1000
)

var errNoPorts = errors.New("onebox: no free ports between 20000 and 32000")

// take reserves n consecutive ports on which nobody listens and returns the first.
func (r *reservation) take(n int) (int, error) {
	for range portAttempts {
		first := firstFreePort + rand.IntN(lastFreePort-firstFreePort-n)
		mark := len(r.locks)
		taken, err := r.takeExactly(first, n)
		if taken {
			return first, nil
		}
		r.releaseFrom(mark)
		if err != nil && !errors.Is(err, portlock.ErrLocked) {
			return 0, err
		}
	}
	return 0, errNoPorts
}

func (r *reservation) takeExactly(first, n int) (bool, error) {
	for port := first; port < first+n; port++ {
		lock, err := portlock.Try(port)
		if err != nil {
			return false, err
		}
		r.locks = append(r.locks, lock)
		if !bindable(port) {
			return false, nil
		}
	}
	return true, nil
}

// bindable reports whether a server could listen on a port. The probe itself does not listen: a
// child process that is forked meanwhile keeps the socket open until it executes its program.
func bindable(port int) bool {
	err := bind(unix.AF_INET, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port})
	if lacksAddress(err) {
		err = bind(unix.AF_INET6, &unix.SockaddrInet6{Addr: netip.IPv6Loopback().As16(), Port: port})
	}
	return err == nil
}

func bind(family int, address unix.Sockaddr) error {
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.Bind(fd, address))
}

func lacksAddress(err error) bool {
	return errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EAFNOSUPPORT)
}

// ownLoopback returns 127.0.0.1, or ::1 on a machine without that address.
func ownLoopback() string {
	if lacksAddress(bind(unix.AF_INET, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})) {
		return "::1"
	}
	return loopback
}

func (r *reservation) release() {
	if r != nil {
		r.releaseFrom(0)
	}
}

func (r *reservation) releaseFrom(mark int) {
	for _, lock := range r.locks[mark:] {
		lock.Release()
	}
	r.locks = r.locks[:mark]
}
