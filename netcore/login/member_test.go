package login

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/testenv"
)

const (
	ours   = "the secret of this cluster"
	theirs = "the secret of another one"
)

// journal collects log messages.
type journal struct {
	mu    sync.Mutex
	lines []string
}

func (j *journal) log(text, subject string, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, fmt.Sprint(text, " ", subject, " ", err))
}

// has counts the lines with a text.
func (j *journal) has(text string) (n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, l := range j.lines {
		if strings.Contains(l, text) {
			n++
		}
	}
	return n
}

func plainly(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}

const refused = "REFUSED"

// serve echoes the first five bytes of each connection, and returns its address.
func serve(t *testing.T, d *Authenticator) string {
	t.Helper()
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln := d.Listen(inner, func(string) []byte { return []byte(refused) })
	var all sync.WaitGroup
	all.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			all.Go(func() {
				defer conn.Close()
				b := make([]byte, 5)
				if _, err := io.ReadFull(conn, b); err == nil {
					_, _ = conn.Write(b)
				}
			})
		}
	})
	t.Cleanup(func() {
		ln.Close()
		all.Wait()
	})
	return inner.Addr().String()
}

// hello sends "hello" to a server from serve and returns the reply.
func hello(t *testing.T, d *Authenticator, address string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	conn, err := d.Dialer(plainly)(ctx, address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("hello")); err != nil {
		return "", err
	}
	b, err := io.ReadAll(conn)
	return string(b), err
}

// All servers reach each other while they are switched one by one to allow logins, and then to
// require them. A server without the secret gets an error that says so.
func TestServersOfACluster(t *testing.T) {
	const off, allowed, required = access.Off, access.Allowed, access.Required
	type server struct {
		mode   access.Mode
		secret string
	}
	for _, c := range []struct {
		name     string
		from, to *server // nil: of an earlier release
		answer   string  // or a part of the error's text
		noted    string  // which side logs a warning about the missing login: "from", "to" or both
	}{
		{"off to off", &server{off, ours}, &server{off, ours}, "hello", ""},
		{"off to allowed", &server{off, ours}, &server{allowed, ours}, "hello", "to"},
		{"earlier release to allowed", nil, &server{allowed, ours}, "hello", "to"},
		{"allowed to off", &server{allowed, ours}, &server{off, ours}, "hello", "from"},
		{"allowed to earlier release", &server{allowed, ours}, nil, "hello", "from"},
		{"allowed to allowed", &server{allowed, ours}, &server{allowed, ours}, "hello", ""},
		{"allowed to required", &server{allowed, ours}, &server{required, ours}, "hello", ""},
		{"required to allowed", &server{required, ours}, &server{allowed, ours}, "hello", ""},
		{"required to required", &server{required, ours}, &server{required, ours}, "hello", ""},
		{"off to required", &server{off, ours}, &server{required, ours}, refused, ""},
		{"required to earlier release", &server{required, ours}, nil, "does not support logins on this port", ""},
		{"another secret to allowed", &server{allowed, theirs}, &server{allowed, ours}, "hello", "from to"},
		{"another secret to required", &server{required, theirs}, &server{required, ours}, "does not accept the cluster's secret", ""},
		{"no secret to required", &server{allowed, ""}, &server{required, ours}, refused, ""},
		{"required to one without secret", &server{required, ours}, &server{allowed, ""}, "does not know the cluster's secret", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var from, to journal
			door := func(s *server, j *journal) *Authenticator {
				if s == nil {
					return nil
				}
				return doorOf(t, Settings{Mode: s.mode, Secret: s.secret, Log: j.log})
			}
			d, address := door(c.from, &from), serve(t, door(c.to, &to))
			for range 2 {
				got, err := hello(t, d, address)
				if err != nil {
					got = err.Error()
				}
				if !strings.Contains(got, c.answer) {
					t.Errorf("got %q, want %q", got, c.answer)
				}
			}
			count := func(side string) int { return strings.Count(c.noted, side) }
			if n := from.has("only works until it is required"); n != count("from") {
				t.Errorf("who connects has noted that %d times: %q", n, from.lines)
			}
			if n := to.has("will be rejected"); n != count("to") {
				t.Errorf("who is connected to has noted that %d times: %q", n, to.lines)
			}
		})
	}
}

// An admitted but unauthenticated server is counted until its connection closes.
func TestUnknownServersAreCounted(t *testing.T) {
	d := doorOf(t, Settings{Mode: access.Allowed, Secret: ours})
	first, err := d.Admit("10.0.0.1:1", nil)
	second, err2 := d.Admit("10.0.0.2:1", nil)
	known, err3 := d.Admit("10.0.0.3:1", member)
	if err := errors.Join(err, err2, err3); err != nil || d.UnauthenticatedPeers() != 2 {
		t.Fatalf("%d unknown servers, %v", d.UnauthenticatedPeers(), err)
	}
	known.End()
	first.End()
	first.End()
	if d.UnauthenticatedPeers() != 1 {
		t.Errorf("%d unknown servers after one has left", d.UnauthenticatedPeers())
	}
	second.End()
	if _, err := d.Admit("10.0.0.1:1", &access.Principal{Name: "ann"}); !errors.Is(err, ErrNoMember) || d.UnauthenticatedPeers() != 0 {
		t.Errorf("a user may speak as a server: %v; %d unknown servers", err, d.UnauthenticatedPeers())
	}
}

// A client from another cluster is a member if both share the secret, and is otherwise served
// without a login. It does not keep retrying the secret.
func TestOtherClusters(t *testing.T) {
	for _, c := range []struct {
		name    string
		to      *Settings
		unknown int // connections without a login
		failed  int // logins
		redials int
	}{
		{"the same secret", &Settings{Mode: access.Allowed, Secret: ours}, 0, 0, 0},
		{"another secret", &Settings{Mode: access.Allowed, Secret: theirs}, 3, 1, 1},
		{"no logins", &Settings{Mode: access.Off}, 0, 0, 1},
		{"earlier release", nil, 0, 0, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			var log journal
			var there *Authenticator
			if c.to != nil {
				c.to.Log = log.log
				there = doorOf(t, *c.to)
			}
			address := serve(t, there)
			here := doorOf(t, Settings{Mode: access.Required, Secret: ours})
			unknown, dials := 0, 0
			dial := here.DialRemoteCluster(func(ctx context.Context, address string) (net.Conn, error) {
				dials++
				return plainly(ctx, address)
			})
			for range 3 {
				conn, err := dial(t.Context(), address)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := conn.Write([]byte("hello")); err != nil {
					t.Fatal(err)
				}
				b := make([]byte, 5)
				if _, err := io.ReadFull(conn, b); err != nil || string(b) != "hello" {
					t.Errorf("%q, %v", b, err)
				}
				conn.Close()
				unknown += log.has("does not authenticate")
			}
			if dials != 3+c.redials {
				t.Errorf("%d dials for 3 connections, want %d", dials, 3+c.redials)
			}
			// The server logs a failed login after it has sent the refusal.
			testenv.Eventually(t, "the failed login in the log", func() bool { return log.has("could not log in") >= c.failed })
			if n := log.has("could not log in"); n != c.failed || unknown != c.unknown {
				t.Errorf("%d logins failed, %d connections without: %q", n, unknown, log.lines)
			}
		})
	}
}
