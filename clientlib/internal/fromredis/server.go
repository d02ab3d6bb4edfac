package fromredis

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

// errLost means that a connection to Redis has failed.
var errLost = fmt.Errorf("%w", clientlib.ErrSessionReset)

// ErrLogin means that the server rejects the user or the password.
var ErrLogin = errors.New("the login is refused")

// socket applies the I/O timeout, and marks its errors as errLost.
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
		return fmt.Errorf("%w: Redis has closed it", errLost)
	}
	return fmt.Errorf("%w: %v", errLost, err) // not wrapped, so that it is not mistaken for EOF
}

// conn is an authenticated connection.
type conn struct {
	socket
	in      *bufio.Reader
	release func() bool
}

// dial connects. The connection is closed when ctx ends.
func (s *Server) dial(ctx context.Context) (*conn, error) {
	plain := &net.Dialer{Timeout: dialTimeout}
	dial := plain.DialContext
	if s.TLS != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: s.TLS}).DialContext
	}
	raw, err := dial(ctx, s.Network, s.Address)
	if err != nil {
		return nil, err
	}
	c := &conn{socket: socket{raw}, release: context.AfterFunc(ctx, func() { _ = raw.Close() })}
	c.in = bufio.NewReaderSize(c.socket, 64<<10)
	greeting := words("PING")
	if s.User != "" {
		greeting = words("AUTH", s.User, s.Password)
	} else if s.Password != "" {
		greeting = words("AUTH", s.Password)
	}
	r, err := c.do(greeting)
	switch {
	case r.IsError() && (len(greeting) > 1 || strings.HasPrefix(string(r.Text), "NOAUTH")):
		err = fmt.Errorf("%w: %s", ErrLogin, r.Text)
	case errors.Is(err, errLost) && s.TLS == nil:
		err = fmt.Errorf("%w. If it requires TLS, use an address that begins with rediss://", err)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) close() {
	c.release()
	_ = c.Close() // no pending write matters
}

func (c *conn) send(commands ...command) error {
	var out []byte
	for _, words := range commands {
		out = resp.AppendCommand(out, words...)
	}
	_, err := c.Write(out)
	return err
}

// reply reads the reply to a command; to is its name, for errors.
func (c *conn) reply(to string) (resp.Reply, error) {
	r, err := resp.Read(c.in)
	if err == nil && r.IsError() {
		err = fmt.Errorf("%s is refused: %s", to, r.Text)
	}
	return r, err
}

func (c *conn) do(words command) (resp.Reply, error) {
	if err := c.send(words); err != nil {
		return resp.Reply{}, err
	}
	return c.reply(string(words[0]))
}

// parseInfo parses the fields of a reply to INFO.
func parseInfo(info resp.Reply) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(string(info.Text)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			all[name] = value
		}
	}
	return all
}

// Survey is the server's description of itself.
type Survey struct {
	Keys    map[int]int64 // by database
	Cluster bool          // it is a Redis Cluster node, which has only some of the keys
}

// Survey queries the server with INFO.
func (s *Server) Survey(ctx context.Context) (Survey, error) {
	c, err := s.dial(ctx)
	if err != nil {
		return Survey{}, err
	}
	defer c.close()
	info, err := c.do(words("INFO"))
	all := parseInfo(info)
	survey := Survey{Keys: map[int]int64{}, Cluster: all["cluster_enabled"] == "1"}
	for name, value := range all {
		var keys int64
		if db, notNumber := strconv.Atoi(strings.TrimPrefix(name, "db")); notNumber == nil {
			_, _ = fmt.Sscanf(value, "keys=%d", &keys) // without the number the database still counts
			survey.Keys[db] = keys
		}
	}
	if err == nil && all["master_repl_offset"] == "" {
		err = errors.New("it does not accept replicas: INFO has no master_repl_offset. Name a Redis that has the keys, not a sentinel or a proxy")
	}
	return survey, err
}
