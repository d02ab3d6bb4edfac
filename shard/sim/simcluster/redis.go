package simcluster

import (
	"bufio"
	"context"
	"time"

	"pegasus/netcore/resp"
	"pegasus/netcore/testenv/simnet"
)

// RedisConn is a client's connection to a Redis port.
type RedisConn struct {
	*simnet.Conn
	in *bufio.Reader
}

// DialRedis connects to a Server.RedisAddress, for at most a second.
func (c *Cluster) DialRedis(address string) (*RedisConn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := c.clients.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &RedisConn{conn.(*simnet.Conn), bufio.NewReader(conn)}, nil
}

// Send writes commands as one pipeline.
func (r *RedisConn) Send(commands ...[]string) error {
	var out resp.Writer
	for _, words := range commands {
		out.Array(len(words))
		for _, word := range words {
			out.Bulk([]byte(word))
		}
	}
	_, err := r.Write(out.B)
	return err
}

// Receive reads a reply or a push. An error reply is not an error.
func (r *RedisConn) Receive() (resp.Reply, error) { return resp.Read(r.in) }

// Do sends a command and reads its reply.
func (r *RedisConn) Do(words ...string) (resp.Reply, error) {
	if err := r.Send(words); err != nil {
		return resp.Reply{}, err
	}
	return r.Receive()
}
