package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/resp"
	"pegasus/netcore/textfile"
)

// redisConn is a connection to a Redis port.
type redisConn struct {
	net.Conn
	in *bufio.Reader
}

// errorReply is a Redis error. It leaves the connection usable.
type errorReply string

func (e errorReply) Error() string { return string(e) }

// dialRedis connects with the TLS settings and the password of the cluster, if it has them.
func (w *world) dialRedis(ctx context.Context, address string) (*redisConn, error) {
	nc, err := w.client.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	c := &redisConn{nc, bufio.NewReader(nc)}
	if !w.Secured() {
		return c, nil
	}
	password, err := textfile.Secret(w.Access().PasswordFile)
	if err == nil {
		_, err = c.do(ctx, "AUTH", w.Access().User, password)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *redisConn) send(ctx context.Context, words ...string) error {
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return err
	}
	command := make([][]byte, len(words))
	for i, word := range words {
		command[i] = []byte(word)
	}
	_, err := c.Write(resp.AppendCommand(nil, command...))
	return err
}

// do runs a command. Of an array it returns the last element.
func (c *redisConn) do(ctx context.Context, words ...string) (content, error) {
	if err := c.send(ctx, words...); err != nil {
		return content{}, err
	}
	return c.reply()
}

func (c *redisConn) reply() (last content, err error) {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return content{}, err
	}
	kind, text := line[0], line[1:len(line)-2]
	switch kind {
	case '-':
		return content{}, errorReply(text)
	case '+', ':':
		return content{true, text}, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		return content{}, err
	}
	if kind == '$' {
		value := make([]byte, n+2)
		_, err = io.ReadFull(c.in, value)
		return content{true, string(value[:n])}, err
	}
	for ; n > 0 && err == nil; n-- {
		last, err = c.reply()
	}
	return last, err
}

// redisPool is a client of one Redis port, with a connection for each concurrent command.
type redisPool struct {
	dial func(context.Context) (*redisConn, error)

	mu   sync.Mutex
	idle []*redisConn
}

// perform is the counterpart of the native perform. Every failure of a write that was sent counts
// as an unknown outcome.
func (p *redisPool) perform(ctx context.Context, key string, o *op) error {
	c, err := p.take(ctx)
	if err != nil {
		return err
	}
	switch o.verb {
	case opGet:
		o.seen, err = c.do(ctx, "GET", key)
	case opSet:
		_, err = c.do(ctx, "SET", key, o.value)
	case opIncr:
		o.seen, err = c.do(ctx, "INCRBY", key, strconv.FormatInt(o.by, 10))
	default:
		panic("no Redis command for " + o.verb.String())
	}
	if reply := errorReply(""); err == nil || errors.As(err, &reply) {
		p.mu.Lock()
		p.idle = append(p.idle, c)
		p.mu.Unlock()
	} else {
		c.Close()
		p.closeIdle() // they have probably failed too
	}
	if err == nil || o.verb == opGet {
		return err
	}
	o.seen = content{}
	return fmt.Errorf("%w: %w", clientlib.ErrUnknownOutcome, err)
}

func (p *redisPool) take(ctx context.Context) (*redisConn, error) {
	p.mu.Lock()
	if last := len(p.idle) - 1; last >= 0 {
		defer p.mu.Unlock()
		c := p.idle[last]
		p.idle = p.idle[:last]
		return c, nil
	}
	p.mu.Unlock()
	return p.dial(ctx)
}

func (p *redisPool) closeIdle() {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.mu.Unlock()
	for _, c := range idle {
		_ = c.SetDeadline(time.Now()) // TLS would wait to send its closing alert
		c.Close()
	}
}
