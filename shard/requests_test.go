package shard

import (
	"fmt"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

func (c *testClient) code(code proto.Code, args func([]byte) []byte) proto.ErrCode {
	c.t.Helper()
	r := c.call(code, part0, 0, args)
	return r.Code()
}

func (c *testClient) batch(r proto.Reply) proto.ScanResponse {
	c.t.Helper()
	var m proto.ScanResponse
	if r.Code() != proto.ErrOK {
		c.t.Fatalf("scan: %s", r.Err)
	}
	if err := m.DecodeResult(r.Body); err != nil || m.Error != proto.StorageOK {
		c.t.Fatalf("scan: %v, %v", err, m.Error)
	}
	return m
}

func fill(cl *testClient, app, partitions int32, n int, value string) {
	cl.t.Helper()
	for i := range n {
		cl.put(app, partitions, fmt.Sprint("k", i), "s", fmt.Sprint(value, i))
	}
}

func checkFill(cl *testClient, app, partitions int32, n int, value string) {
	cl.t.Helper()
	for i := range n {
		if v, ok := cl.get(app, partitions, fmt.Sprint("k", i), "s"); !ok || v != fmt.Sprint(value, i) {
			cl.t.Fatalf("key %d of table %d is %q, want %q", i, app, v, fmt.Sprint(value, i))
		}
	}
}

// waitServed waits until every partition answers a get.
func waitServed(t *testing.T, addr string, partitions int32) {
	t.Helper()
	cl := dialNode(t, addr)
	for i := range partitions {
		testenv.Eventually(t, "partition answers", func() bool {
			r := cl.call(proto.CodeGet, proto.GPID{App: 1, Part: i}, 0, keyArgs("x", "y"))
			return r.Code() == proto.ErrOK
		})
	}
}

func redisArgs(hashKey string, words ...string) func([]byte) []byte {
	var list [][]byte
	for _, w := range words {
		list = append(list, []byte(w))
	}
	m := proto.RedisRequest{HashKey: []byte(hashKey), Commands: resp.AppendCommand(nil, list...)}
	return m.AppendArgs
}

// admin sends an RPC of the admin plane to a node and decodes its answer.
func askAdmin[T any](t testing.TB, addr string, code proto.Code, req any) (answer T) {
	t.Helper()
	cl := dialNode(t, addr)
	defer cl.conn.Close()
	r := cl.call(code, proto.GPID{}, 0, func(b []byte) []byte { return proto.AppendArgs(b, req, 1) })
	if r.Code() != proto.ErrOK {
		t.Fatalf("%v: %s", code, r.Err)
	}
	if err := proto.UnmarshalArgs(r.Body, &answer); err != nil {
		t.Fatalf("%v: %v", code, err)
	}
	return answer
}

// remote runs a remote command on a node.
func remote(t testing.TB, addr, cmd string, args ...string) string {
	t.Helper()
	return askAdmin[string](t, addr, proto.CodeCLICall, &proto.Command{Cmd: cmd, Arguments: args})
}
