package perf

import (
	"bufio"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/resp"
)

func TestReplyAfterTheTimeoutIsAFailure(t *testing.T) {
	c := Config{
		Driver: &Redis{Address: fakeRedis(t)}, Conns: 1, Depth: 1, Ops: 20, Timeout: time.Nanosecond,
		Work: Workload{Records: 1, KeySize: 16, ReadShare: 1, Distribution: Uniform},
	}
	r, err := Run(t.Context(), c)
	if err != nil || r.Errors[errLate.Error()] != 20 || r.Unsent() != 0 {
		t.Fatalf("closed load: %v, %+v", err, r)
	}
	c.Rate = 1e6 // every operation is overdue when its turn comes
	if r, err = Run(t.Context(), c); err != nil || r.Ops != 0 || r.Unsent() == 0 {
		t.Fatalf("open load: %v, %+v", err, r)
	}
}

func TestRedisPoolClosesAConnectionThatTimesOut(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	pool := &RedisPool{Command: []string{"GET", "a:" + RedisKey}, Pipeline: 2, Timeout: time.Minute}
	slot := &redisPoolSlot{RedisPool: pool, conn: client, in: bufio.NewReader(client)}
	if _, err := io.WriteString(server, "-BUSY\r\n+OK\r\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := slot.call(&Op{HashKey: []byte("k")}); err == nil || !strings.Contains(err.Error(), "BUSY") || slot.conn == nil {
		t.Fatalf("an error reply must fail the operation and keep the connection: %v, %v", err, slot.conn)
	}
	pool.Timeout = -time.Second
	if _, err := slot.call(&Op{HashKey: []byte("k")}); !os.IsTimeout(err) || slot.conn != nil {
		t.Fatalf("%v, %v", err, slot.conn)
	}
	get := resp.AppendCommand(nil, []byte("GET"), []byte("a:k"))
	if got, err := io.ReadAll(server); err != nil || !slices.Equal(got, slices.Repeat(get, 2)) {
		t.Errorf("the server received %q, %v", got, err)
	}
}
