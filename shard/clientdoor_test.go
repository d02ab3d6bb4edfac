package shard

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"

	"pegasus/netcore/proto"
)

// clientDoor is where clients ask the fake meta, which itself only speaks to servers, for the
// partitions of a table.
type clientDoor struct {
	t  testing.TB
	ln net.Listener

	mu     sync.Mutex
	meta   *fakeMeta
	behind string // its address
}

func newClientDoor(t testing.TB) *clientDoor {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d := &clientDoor{t: t, ln: ln}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { d.serve(conn) })
		}
	})
	t.Cleanup(serving.Wait)
	t.Cleanup(func() { ln.Close() })
	return d
}

// known makes it a server's only meta address, because a client that a stall sends to the fake meta
// is refused there. The connections of servers are passed on.
func (d *clientDoor) known(o *Options) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.behind, o.Metas = o.Metas[0], []string{d.ln.Addr().String()}
}

// passOn connects a server, which has sent its first bytes, with the fake meta.
func (d *clientDoor) passOn(conn net.Conn, first []byte) {
	d.mu.Lock()
	meta, err := net.Dial("tcp", d.behind)
	d.mu.Unlock()
	if err != nil {
		return
	}
	var replies sync.WaitGroup
	replies.Go(func() {
		_, _ = io.Copy(conn, meta) // until either side closes
		conn.Close()
	})
	_, _ = io.Copy(meta, io.MultiReader(bytes.NewReader(first), conn))
	meta.Close()
	replies.Wait()
}

// of says whose tables it tells of.
func (d *clientDoor) of(m *fakeMeta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.meta = m
}

func (d *clientDoor) serve(conn net.Conn) {
	defer conn.Close()
	var in []byte
	buf := make([]byte, 64<<10)
	for {
		got, err := conn.Read(buf)
		if err != nil {
			return
		}
		in = append(in, buf[:got]...)
		var req proto.Request
		n, _, err := proto.ParseTHFT(in, 1<<20, &req)
		if err != nil {
			d.passOn(conn, in)
			return
		}
		if n == 0 {
			continue
		}
		to := req.ReplyTo()
		out, mark := proto.AppendReply(nil, &to, proto.ErrOK, 0)
		out = proto.AppendResult(out, d.answer(&req))
		proto.FinishReply(out, mark)
		conn.Write(out)
		in = in[n:]
	}
}

func (d *clientDoor) answer(req *proto.Request) *proto.QueryCfgResponse {
	resp := &proto.QueryCfgResponse{Err: proto.ErrObjectNotFound}
	d.mu.Lock()
	m := d.meta
	d.mu.Unlock()
	var ask proto.QueryCfgRequest
	if err := proto.UnmarshalArgs(req.Args, &ask); err != nil || req.Code != proto.CodeCMQueryPartitionConfigByIndex || m == nil {
		return resp
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, app := range m.apps {
		if app.AppName != ask.AppName || app.Status != proto.AppAvailable {
			continue
		}
		*resp = proto.QueryCfgResponse{AppID: app.AppID, PartitionCount: app.PartitionCount, IsStateful: true}
		if app.RedisLayout() == proto.LayoutSingle {
			resp.RedisSingle, resp.Shards = true, []proto.ServerShards{} // the flag is encoded only with Shards
		}
		for i := range app.PartitionCount {
			g, at := proto.GPID{App: app.AppID, Part: i}, m.hello.Address
			if m.group != nil {
				at = m.group.nodes[m.parts[g].Primary].Address
			}
			c := proto.PartitionConfiguration{PID: g, Ballot: 1, MaxReplicaCount: 1}
			if ip, err := netip.ParseAddrPort(at.String()); err == nil {
				c.Primary = proto.NewRPCAddress(ip)
			}
			resp.Partitions = append(resp.Partitions, c)
		}
	}
	return resp
}
