package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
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
	_, err := c.Write(appendCommand(nil, words))
	return err
}

func appendCommand(dst []byte, words []string) []byte {
	command := make([][]byte, len(words))
	for i, word := range words {
		command[i] = []byte(word)
	}
	return resp.AppendCommand(dst, command...)
}

// pipeline sends commands at once, and returns the replies before the first error. After an error,
// further replies may be unread.
func (c *redisConn) pipeline(commands ...[]string) (replies []resp.Reply, err error) {
	return c.pipelineUntil(time.Now().Add(testcluster.Timeout), commands...)
}

func (c *redisConn) pipelineUntil(deadline time.Time, commands ...[]string) (replies []resp.Reply, err error) {
	var out []byte
	for _, words := range commands {
		out = appendCommand(out, words)
	}
	if err = c.SetDeadline(deadline); err == nil {
		_, err = c.Write(out)
	}
	for err == nil && len(replies) < len(commands) {
		var r resp.Reply
		if r, err = resp.Read(c.in); r.IsError() {
			err = errorReply(r.Text)
		} else if err == nil {
			replies = append(replies, r)
		}
	}
	return replies, err
}

// last runs a pipeline, and returns its last reply.
func (c *redisConn) last(commands ...[]string) (resp.Reply, error) {
	replies, err := c.pipeline(commands...)
	if err != nil {
		return resp.Reply{}, err
	}
	return replies[len(replies)-1], nil
}

// do runs a command. Of an array it returns the last element.
func (c *redisConn) do(ctx context.Context, words ...string) (content, error) {
	if err := c.send(ctx, words...); err != nil {
		return content{}, err
	}
	return c.reply()
}

func (c *redisConn) reply() (content, error) {
	r, err := resp.Read(c.in)
	for len(r.Items) > 0 {
		last := len(r.Items) - 1
		if failed := slices.IndexFunc(r.Items, resp.Reply.IsError); failed >= 0 {
			last = failed
		}
		r = r.Items[last]
	}
	if r.IsError() {
		return content{}, errorReply(r.Text)
	}
	return content{r.Text != nil, string(r.Text)}, err
}

// redisClient is a client of one Redis port. It pipelines the commands of each partition on one
// connection, and replaces that after a timeout. A connection for each waiting command would
// saturate a small machine with TLS handshakes, and so prolong the outage that a test measures.
type redisClient struct {
	dial func(context.Context) (*redisConn, error)
	open context.Context // ends with the test

	mu        sync.Mutex
	pipelines []*pipeline // by partition
}

func (w *world) newRedisClient(address string, partitions int) *redisClient {
	return &redisClient{
		dial: func(ctx context.Context) (*redisConn, error) { return w.dialRedis(ctx, address) },
		open: w.t.Context(), pipelines: make([]*pipeline, partitions),
	}
}

// perform is the counterpart of the native perform. Every failure of a write counts as an unknown
// outcome.
func (c *redisClient) perform(ctx context.Context, key string, o *op) (err error) {
	p := c.pipeline(key)
	switch o.verb {
	case opGet:
		o.seen, err = p.do(ctx, "GET", key)
		return err
	case opSet:
		_, err = p.do(ctx, "SET", key, o.value)
	case opIncr:
		o.seen, err = p.do(ctx, "INCRBY", key, strconv.FormatInt(o.by, 10))
	default:
		panic("no Redis command for " + o.verb.String())
	}
	if err != nil {
		return fmt.Errorf("%w: %w", clientlib.ErrUnknownOutcome, err)
	}
	return nil
}

func (c *redisClient) pipeline(key string) *pipeline {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &c.pipelines[proto.KeyHash([]byte(key))%uint64(len(c.pipelines))]
	if *p == nil || (*p).retired.Load() {
		*p = newPipeline(c.open, c.dial)
	}
	return *p
}

// pipeline is a connection with several commands in flight.
type pipeline struct {
	commands chan *redisCommand
	open     context.Context
	close    context.CancelCauseFunc
	retired  atomic.Bool // it gets no new commands
}

type redisCommand struct {
	words []string
	done  chan struct{}
	reply content
	err   error
}

func newPipeline(ctx context.Context, dial func(context.Context) (*redisConn, error)) *pipeline {
	p := &pipeline{commands: make(chan *redisCommand)}
	p.open, p.close = context.WithCancelCause(ctx)
	go func() {
		c, err := dial(p.open)
		if err != nil {
			p.close(err)
			return
		}
		context.AfterFunc(p.open, func() { c.Close() })
		const maxInFlight = 1024
		sent := make(chan *redisCommand, maxInFlight)
		go p.receive(c, sent)
		p.close(p.send(c, sent))
	}()
	return p
}

func (p *pipeline) send(c *redisConn, sent chan<- *redisCommand) error {
	defer close(sent)
	for {
		select {
		case <-p.open.Done():
			return nil
		case command := <-p.commands:
			if err := c.send(context.Background(), command.words...); err != nil {
				return err
			}
			sent <- command
		}
	}
}

func (p *pipeline) receive(c *redisConn, sent <-chan *redisCommand) {
	for command := range sent {
		command.reply, command.err = c.reply()
		if reply := errorReply(""); command.err != nil && !errors.As(command.err, &reply) {
			p.close(command.err)
			return
		}
		close(command.done)
	}
}

func (p *pipeline) do(ctx context.Context, words ...string) (content, error) {
	command := &redisCommand{words: words, done: make(chan struct{})}
	for queue := p.commands; ; queue = nil {
		select {
		case queue <- command:
		case <-command.done:
			return command.reply, command.err
		case <-p.open.Done():
			p.retired.Store(true)
			return content{}, context.Cause(p.open)
		case <-ctx.Done():
			if !p.retired.Swap(true) {
				time.AfterFunc(opTimeout, func() { p.close(net.ErrClosed) }) // later commands may still be answered
			}
			return content{}, ctx.Err()
		}
	}
}
