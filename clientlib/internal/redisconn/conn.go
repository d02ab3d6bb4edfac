// Package redisconn connects the shell to a Redis server, with TLS and authentication. It knows
// nothing of tables, or of the meaning of commands.
package redisconn

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/waits"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/netcore/resolver"
	"pegasus/netcore/resp"
)

// Server is a live Redis server.
type Server struct {
	Network, Address string // tcp or unix
	TLS              *tls.Config
	User, Password   string
}

const (
	dialTimeout = 10 * time.Second
	// ioTimeout is the I/O timeout. A server pings its replicas every ten seconds.
	ioTimeout = time.Minute
)

// ErrLost means that a connection to Redis has failed.
var ErrLost = fmt.Errorf("%w", clientlib.ErrSessionReset)

// ErrLogin means that the server rejects the user or the password.
var ErrLogin = errors.New("the login is refused")

// socket applies the I/O timeout, and marks its errors as ErrLost.
type socket struct{ net.Conn }

func (s socket) Read(b []byte) (int, error) {
	_ = s.SetReadDeadline(time.Now().Add(ioTimeout)) // the read reports the same error
	n, err := s.Conn.Read(b)
	return n, lost(err)
}

func (s socket) Write(b []byte) (int, error) {
	_ = s.SetWriteDeadline(time.Now().Add(ioTimeout))
	n, err := s.Conn.Write(b)
	return n, lost(err)
}

func lost(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%w: Redis has closed it", ErrLost)
	}
	return fmt.Errorf("%w: %v", ErrLost, err) // not wrapped, so that it is not mistaken for EOF
}

// Conn is an authenticated connection.
type Conn struct {
	socket
	// In delivers the replies.
	In        *bufio.Reader
	release   func() bool
	beginWait func() (end func())
}

func (s *Server) connect(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := resolver.Process.DialContext(ctx, s.Network, s.Address)
	if err != nil || s.TLS == nil {
		return raw, err
	}
	config := s.TLS.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(s.Address) // a socket's path has none
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // err has the cause
		return nil, err
	}
	return conn, nil
}

// Dial connects. The connection is closed when ctx ends.
func (s *Server) Dial(ctx context.Context) (*Conn, error) {
	silence := "Redis at " + s.Address + " has not answered yet"
	beginWait := func() func() { return waits.Begin(ctx, silence) }
	endWait := beginWait()
	raw, err := s.connect(ctx)
	endWait()
	if err != nil {
		return nil, err
	}
	c := &Conn{socket: socket{raw}, beginWait: beginWait, release: context.AfterFunc(ctx, func() { _ = raw.Close() })}
	c.In = bufio.NewReaderSize(c.socket, 64<<10)
	greeting := wholekey.Words("PING")
	if s.User != "" {
		greeting = wholekey.Words("AUTH", s.User, s.Password)
	} else if s.Password != "" {
		greeting = wholekey.Words("AUTH", s.Password)
	}
	r, err := c.Do(greeting)
	switch {
	case r.IsError() && (len(greeting) > 1 || strings.HasPrefix(string(r.Text), "NOAUTH")):
		err = fmt.Errorf("%w: %s", ErrLogin, r.Text)
	case errors.Is(err, ErrLost) && s.TLS == nil:
		err = fmt.Errorf("%w. If it requires TLS, use an address that begins with rediss://", err)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close ends the connection.
func (c *Conn) Close() {
	c.release()
	_ = c.socket.Close() // no pending write matters
}

// Send sends commands without reading their replies.
func (c *Conn) Send(commands ...wholekey.Command) error {
	var out []byte
	for _, words := range commands {
		out = resp.AppendCommand(out, words...)
	}
	_, err := c.Write(out)
	return err
}

// Reply reads the reply to a command; to is its name. An error reply is also returned as an error.
func (c *Conn) Reply(to string) (resp.Reply, error) {
	r, err := resp.Read(c.In)
	if err == nil && r.IsError() {
		err = fmt.Errorf("%s is refused: %s", to, r.Text)
	}
	return r, err
}

// Do sends a command and reads its reply.
func (c *Conn) Do(words wholekey.Command) (resp.Reply, error) {
	defer c.beginWait()()
	if err := c.Send(words); err != nil {
		return resp.Reply{}, err
	}
	return c.Reply(string(words[0]))
}

// ParseInfo parses the fields of a reply to INFO.
func ParseInfo(info resp.Reply) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(string(info.Text)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			all[name] = value
		}
	}
	return all
}

// Keyspace returns the number of keys in each database that has any, given the fields of INFO.
func Keyspace(info map[string]string) map[int]int64 {
	all := map[int]int64{}
	for name, value := range info {
		var keys int64
		if db, notNumber := strconv.Atoi(strings.TrimPrefix(name, "db")); notNumber == nil {
			_, _ = fmt.Sscanf(value, "keys=%d", &keys) // without the number the database still counts
			all[db] = keys
		}
	}
	return all
}

// Setting returns the value of a configuration parameter. It is "" if the server refuses, as
// hosted services do.
func (c *Conn) Setting(name string) (value string, err error) {
	r, err := c.Do(wholekey.Words("CONFIG", "GET", name))
	if r.IsError() {
		return "", nil
	}
	return string(r.At(1).Text), err
}
