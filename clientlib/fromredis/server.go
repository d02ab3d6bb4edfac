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
	"pegasus/shard/resp"
)

// Server is a live Redis.
type Server struct {
	Network, Address string // tcp or unix
	TLS              *tls.Config
	User, Password   string
}

const (
	dialPatience = 10 * time.Second
	// silence is how long a server may say nothing. It pings its replicas every ten seconds.
	silence = time.Minute
)

// errLost is a connection to Redis that has failed.
var errLost = fmt.Errorf("%w", clientlib.ErrSessionReset)

// ErrLogin is a server that wants another user or password.
var ErrLogin = errors.New("the login is refused")

// socket gives up on a silent server, and marks its errors as errLost.
type socket struct{ net.Conn }

func (s socket) Read(b []byte) (int, error) {
	_ = s.SetReadDeadline(time.Now().Add(silence)) // the read has the error, too
	n, err := s.Conn.Read(b)
	return n, lost(err)
}

func (s socket) Write(b []byte) (int, error) {
	_ = s.SetWriteDeadline(time.Now().Add(silence))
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
	return fmt.Errorf("%w: %v", errLost, err) // not wrapped, lest it pass for the end of a file
}

// conn is a connection that has logged in.
type conn struct {
	socket
	in      *bufio.Reader
	release func() bool
}

// dial connects. The connection is closed when ctx ends.
func (s *Server) dial(ctx context.Context) (*conn, error) {
	plain := &net.Dialer{Timeout: dialPatience}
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
	case r.kind == '-' && (len(greeting) > 1 || strings.HasPrefix(string(r.text), "NOAUTH")):
		err = fmt.Errorf("%w: %s", ErrLogin, r.text)
	case errors.Is(err, errLost) && s.TLS == nil:
		err = fmt.Errorf("%w. If it wants TLS, its address begins with rediss://", err)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) close() {
	c.release()
	_ = c.Close() // nothing that was sent is waited for
}

func (c *conn) send(commands ...command) error {
	var out []byte
	for _, words := range commands {
		out = resp.AppendCommand(out, words...)
	}
	_, err := c.Write(out)
	return err
}

// reply reads that to a command, of which only the name is needed.
func (c *conn) reply(to string) (reply, error) {
	r, err := readReply(c.in, 0)
	if err == nil && r.kind == '-' {
		err = fmt.Errorf("%s is refused: %s", to, r.text)
	}
	return r, err
}

func (c *conn) do(words command) (reply, error) {
	if err := c.send(words); err != nil {
		return reply{}, err
	}
	return c.reply(string(words[0]))
}

// facts are the lines of INFO.
func facts(info reply) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(string(info.text)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			all[name] = value
		}
	}
	return all
}

// Survey is what a server tells of itself.
type Survey struct {
	Keys    map[int]int64 // by database
	Cluster bool          // it is a node of Redis Cluster, and has a part of the keys
}

// Survey asks the server.
func (s *Server) Survey(ctx context.Context) (Survey, error) {
	c, err := s.dial(ctx)
	if err != nil {
		return Survey{}, err
	}
	defer c.close()
	info, err := c.do(words("INFO"))
	all := facts(info)
	survey := Survey{Keys: map[int]int64{}, Cluster: all["cluster_enabled"] == "1"}
	for name, value := range all {
		var keys int64
		if db, notNumber := strconv.Atoi(strings.TrimPrefix(name, "db")); notNumber == nil {
			_, _ = fmt.Sscanf(value, "keys=%d", &keys) // without the number the database still counts
			survey.Keys[db] = keys
		}
	}
	if err == nil && all["master_repl_offset"] == "" {
		err = errors.New("it takes no replicas: INFO has no master_repl_offset. Name a Redis that has the keys, not a sentinel or a proxy")
	}
	return survey, err
}
