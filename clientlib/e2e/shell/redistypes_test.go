package shell

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/redisrecords"
	"pegasus/netcore/testenv"
)

// interceptedConn shows each write to a function before it sends it.
type interceptedConn struct {
	net.Conn
	before func([]byte)
}

func (c interceptedConn) Write(b []byte) (int, error) {
	c.before(b)
	return c.Conn.Write(b)
}

// A string becomes a hash after the shell has read its type, just before the write is sent.
func TestWritesOfStringsSpareAHashThatAppearsMeanwhile(t *testing.T) {
	t.Parallel()
	w, port := layoutWorld(t)
	l, ctx := openLayout(t, w, port, "single"), t.Context()
	for _, c := range []struct {
		key, command string
		write        func(redisrecords.Table, []byte) error
	}{
		{"del", "DEL", func(r redisrecords.Table, key []byte) error { return r.Del(ctx, key, nil) }},
		{"range", "DEL", func(r redisrecords.Table, key []byte) error { return r.DelScanned(ctx, key, [][]byte{nil}) }},
		{"set", "SET", func(r redisrecords.Table, key []byte) error { return r.SetTTL(ctx, key, nil, []byte("v"), 0) }},
		{"expire", "PEXPIRE", func(r redisrecords.Table, key []byte) error {
			_, err := r.Expire(ctx, key, nil, time.Hour)
			return err
		}},
	} {
		l.run(c.key, text)
		sending, replaced := make(chan struct{}, 1), make(chan struct{})
		client, err := clientlib.Dial(clientlib.Options{Metas: w.Cluster.Metas(), Dial: func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			return interceptedConn{conn, func(b []byte) {
				if bytes.Contains(b, []byte("\r\n"+c.command+"\r\n")) {
					sending <- struct{}{}
					<-replaced
				}
			}}, err
		}})
		testenv.Must(t, err)
		t.Cleanup(func() { client.Close() })
		table, err := client.OpenTable(ctx, l.name)
		testenv.Must(t, err)
		result := make(chan error, 1)
		go func() { result <- c.write(redisrecords.Table{Stored: table}, []byte(c.key)) }()
		select {
		case <-sending:
		case err := <-result:
			t.Fatalf("%s has sent no %s: %v", c.key, c.command, err)
		}
		l.run(c.key, "DEL K; HSET K a 1")
		close(replaced)
		if err := <-result; !errors.As(err, new(*redisrecords.WrongType)) {
			t.Errorf("%s: error %v, want a refusal of the hash", c.key, err)
		}
		if got := l.redis.Ask("HGET", c.key, "a") + l.redis.Ask("TTL", c.key); got != "$1\r\n1\r\n:-1\r\n" {
			t.Errorf("%s: the field and the TTL of the hash are %q", c.key, got)
		}
	}
}
