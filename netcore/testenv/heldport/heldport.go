// Package heldport reserves TCP ports for tests and benchmarks whose servers start, or restart, on a port chosen
// in advance. A port that was merely found free may be taken by a concurrent test by then.
//
// Each port is reserved by a socket that is bound to it and does not listen. The kernel never
// assigns such a port as an ephemeral port, but a server can bind it explicitly, any number of
// times, if it sets SO_REUSEADDR, as package net does.
package heldport

import (
	"errors"
	"fmt"
	"net"
	"strconv"

	"golang.org/x/sys/unix"
)

// TB is the part of *testing.T and *testing.B that Take uses.
type TB interface {
	Helper()
	Fatal(args ...any)
	Cleanup(func())
}

const attempts = 100

// Take reserves n consecutive ports on 127.0.0.1 until the test ends, and returns the first.
func Take(t TB, n int) (first int) {
	t.Helper()
	first, free, err := Reserve(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(free)
	return first
}

// Reserve is Take outside of tests. The ports are reserved until free is called, once.
func Reserve(n int) (first int, free func(), err error) {
	for range attempts {
		var held []int
		if first, held, err = take(n); err == nil {
			return first, func() { release(held) }, nil
		}
		release(held)
	}
	return 0, nil, fmt.Errorf("cannot reserve %d consecutive ports: %w", n, err)
}

// Address reserves one port and returns it as host:port.
func Address(t TB) string {
	t.Helper()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(Take(t, 1)))
}

func take(n int) (first int, held []int, err error) {
	for i := range n {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return 0, held, err
		}
		held = append(held, fd)
		at := &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}
		if i > 0 {
			at.Port = first + i
		}
		// Without SO_REUSEADDR it fails where others hold the port.
		if err := errors.Join(unix.Bind(fd, at), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)); err != nil {
			return 0, held, err
		}
		if i == 0 {
			name, err := unix.Getsockname(fd)
			if err != nil {
				return 0, held, err
			}
			first = name.(*unix.SockaddrInet4).Port
		}
	}
	return first, held, nil
}

func release(held []int) {
	for _, fd := range held {
		_ = unix.Close(fd)
	}
}
