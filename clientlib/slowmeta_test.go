package clientlib_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// slowConn delays every reply beyond the time after which a client tries the next meta server.
type slowConn struct{ net.Conn }

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err == nil {
		time.Sleep(route.MetaPatience * 3 / 2)
	}
	return n, err
}

// createThrough creates a table, which must not be requested twice, through a custom dialer.
func createThrough(t *testing.T, metas []string, dial func(context.Context, string) (net.Conn, error)) error {
	t.Helper()
	client, err := clientlib.Dial(clientlib.Options{Metas: metas, Dial: dial, Timeout: testenv.Timeout})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	_, err = client.CreateTable(t.Context(), clientlib.TableSpec{Name: "new", Partitions: 1, Replicas: 1})
	return err
}

func TestCreateWaitsForSlowMeta(t *testing.T) {
	t.Parallel()
	err := createThrough(t, clienttest.New(t, 1, 1, 1).Metas(), func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return slowConn{conn}, err
	})
	if err != nil {
		t.Error(err)
	}
}

// createWatcher calls before when a request to create a table is about to be sent.
type createWatcher struct {
	net.Conn
	before func()
}

func (c createWatcher) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(proto.CodeCMCreateApp.String())) {
		c.before()
	}
	return c.Conn.Write(b)
}

// A stopped process answers no ping either, which ends the request before its deadline.
func TestCreateGivesUpOnStoppedMeta(t *testing.T) {
	t.Parallel()
	c := clienttest.New(t, 1, 1, 1)
	err := createThrough(t, c.Metas(), func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return createWatcher{conn, func() { c.Stall(0, true) }}, err
	})
	if !errors.Is(err, clientlib.ErrUnknownOutcome) || errors.Is(err, clientlib.ErrTimeout) {
		t.Errorf("got %v, want an unknown outcome without a timeout", err)
	}
}
