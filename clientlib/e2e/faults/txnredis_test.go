package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"pegasus/clientlib/e2e/redisapp"
	"pegasus/conf/testcluster"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// appTimeout is short, so that a client soon leaves a paused server. It also closes connections
// whose commands wait for a failover.
const appTimeout = 3 * time.Second

// transientReplies begin the error replies that a fault explains.
var transientReplies = []string{"ERR ERR_TIMEOUT", "ERR ERR_BUSY", "LOADING", "MASTERDOWN", "TRYAGAIN"}

// appClient implements redisapp.Client. After a failure it connects to the next server.
type appClient struct {
	world *world
	table string
	ports []string
	next  int // index of ports
	conn  *redisConn
}

func (w *world) newAppClient(table string, firstServer int) *appClient {
	ports, err := w.Redis()
	w.Must(err)
	return &appClient{world: w, table: table, ports: ports, next: firstServer}
}

func (c *appClient) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// send runs a pipeline. Its error wraps errInterrupted if a fault explains it.
func (c *appClient) send(ctx context.Context, commands ...redisapp.Command) (replies []resp.Reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, appTimeout)
	defer cancel()
	if c.conn == nil {
		c.next++
		if c.conn, err = c.world.dialRedis(ctx, c.ports[c.next%len(c.ports)]); err == nil {
			_, err = c.conn.do(ctx, "SELECT", c.table)
		}
	}
	if err == nil {
		deadline, _ := ctx.Deadline()
		replies, err = c.conn.pipelineUntil(deadline, commands...)
	}
	if err == nil {
		return replies, nil
	}
	c.close()
	var reply errorReply
	if errors.As(err, &reply) {
		err = fmt.Errorf("%w to %s: %v", redisapp.ErrRefused, commands[len(replies)][0], err)
		if !slices.ContainsFunc(transientReplies, func(s string) bool { return strings.HasPrefix(string(reply), s) }) {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w: %w", errInterrupted, err)
}

func (c *appClient) Do(ctx context.Context, commands ...redisapp.Command) (texts [][]string, _ error) {
	replies, err := c.send(ctx, commands...)
	for _, reply := range replies {
		texts = append(texts, asStrings(reply))
	}
	return texts, err
}

func (c *appClient) Update(ctx context.Context, keys []string, change func([]string) []redisapp.Command) (bool, error) {
	read, err := c.Do(ctx, append([]string{"WATCH"}, keys...), append([]string{"MGET"}, keys...))
	if err != nil {
		return false, err
	}
	replies, err := c.send(ctx, slices.Concat([][]string{{"MULTI"}}, change(read[1]), [][]string{{"EXEC"}})...)
	if err != nil {
		return false, err
	}
	exec := replies[len(replies)-1]
	if i := slices.IndexFunc(exec.Items, resp.Reply.IsError); i >= 0 {
		return false, fmt.Errorf("command %d of a transaction: %s", i+1, exec.Items[i].Text)
	}
	return !exec.IsNull(), nil
}

func asStrings(reply resp.Reply) (texts []string) {
	if reply.Kind != '*' || reply.IsNull() {
		return []string{string(reply.Text)}
	}
	for _, item := range reply.Items {
		texts = append(texts, string(item.Text))
	}
	return texts
}

// withAppClient repeats f until no fault interrupts it.
func (l *txnLoad) withAppClient(table string, f func(context.Context, redisapp.Client) error) {
	l.t.Helper()
	c := l.site.newAppClient(table, 0)
	defer c.close()
	var err error
	testenv.Succeeds(l.t, "a Redis client of "+table, func() error {
		err = f(testcluster.Context(l.t), c)
		if errors.Is(err, errInterrupted) || errors.Is(err, redisapp.ErrChanging) {
			return err
		}
		return nil
	})
	if err != nil {
		l.t.Fatalf("the Redis application in %s: %v", table, err)
	}
}

func (l *txnLoad) openApp() {
	l.t.Helper()
	l.withAppClient(table, func(ctx context.Context, c redisapp.Client) (err error) {
		l.app, err = redisapp.Open(ctx, c, l.lists.tick)
		return err
	})
}

// appClients returns the workers of the Redis application, spread over the servers.
func (l *txnLoad) appClients(pace time.Duration) (clients []*txnClient) {
	if l.app == nil {
		return nil
	}
	for i, worker := range l.app.Workers() {
		c := l.site.newAppClient(l.table.Name(), i)
		clients = append(clients, &txnClient{
			name: worker.Name, pace: pace, close: c.close,
			step: func(ctx context.Context, r *rand.Rand) error { return worker.Step(ctx, c, r) },
		})
	}
	return clients
}

func (l *txnLoad) checkApp(table string, s redisapp.Span) {
	l.t.Helper()
	l.withAppClient(table, func(ctx context.Context, c redisapp.Client) error { return l.app.Check(ctx, c, s) })
}
