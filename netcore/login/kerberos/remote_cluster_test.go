//go:build system

package kerberos

import (
	"context"
	"net"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/login/kerberos/kerberostest"
	"pegasus/netcore/proto"
)

// apache imitates an Apache Pegasus server: it offers only Kerberos, and does not reply to requests
// that it rejects. came receives each authenticated user.
func apache(t *testing.T, m *Mechanism, came chan<- string) (address string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	server := login.NewServer(m)
	serve := func(c net.Conn) {
		defer c.Close()
		var dialog login.Dialog
		var in []byte
		deaf := false
		for buf := make([]byte, 64<<10); ; {
			n, err := c.Read(buf)
			if err != nil {
				return
			}
			for in = append(in, buf[:n]...); ; {
				var req proto.Request
				n, _, err := proto.ParseTHFT(in, 1<<20, &req)
				if err != nil || n == 0 {
					break
				}
				var q proto.NegotiationRequest
				if err := proto.UnmarshalArgs(req.Args, &q); err != nil {
					return
				}
				in = in[n:]
				answer, who, err := server.Answer(&dialog, &q)
				if deaf = deaf || err != nil; deaf {
					continue
				}
				if who != nil {
					came <- who.Name
				}
				to := req.ReplyTo()
				out, mark := proto.AppendReply(nil, &to, proto.ErrOK, 0)
				if _, err := c.Write(proto.FinishReply(proto.AppendResult(out, answer), mark)); err != nil {
					return
				}
			}
		}
	}
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go serve(c)
		}
	}()
	return ln.Addr().String()
}

// A server that duplicates to a secured Apache Pegasus cluster logs in there, although it first
// tries its own cluster secret.
func TestAbroad(t *testing.T) {
	realm := kerberostest.New(t, service)
	t.Setenv("KRB5_CONFIG", realm.Config())
	m, err := New(realm.Keytab(service), service, nil)
	if err != nil {
		t.Fatal(err)
	}
	k, err := NewClient(realm.Keytab(service), service)
	if err != nil {
		t.Fatal(err)
	}
	came := make(chan string, 1)
	address := apache(t, m, came)
	door, err := login.NewAuthenticator(login.Settings{Mode: access.Allowed, Secret: "0123456789abcdef0123", Abroad: k})
	if err != nil {
		t.Fatal(err)
	}
	dial := door.DialRemoteCluster(func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	for range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		c, err := dial(ctx, address)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
		select {
		case name := <-came:
			if name != "pegasus" {
				t.Errorf("came in as %q", name)
			}
		default:
			t.Error("did not log in")
		}
	}
}
