package redis

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// The offsets of fields in an encoded proto.WriteID.
const (
	idClientAt = 7
	idIssuedAt = idClientAt + 16
)

// idWire is the network of a client. It can change the write IDs that pass, and lose replies.
type idWire struct {
	edit func(id []byte)
	mute atomic.Bool  // the next write with an ID makes its connection discard all replies
	ids  atomic.Int32 // that were sent
	bare atomic.Int32 // increments without an ID
	last atomic.Pointer[idConn]
}

type idConn struct {
	net.Conn
	wire  *idWire
	muted atomic.Bool
}

func (w *idWire) dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	nc, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &idConn{Conn: nc, wire: w}, nil
}

func (c *idConn) Write(frame []byte) (int, error) {
	if i := bytes.Index(frame, (&proto.WriteID{Client: 1}).Append(nil)[:idClientAt]); i >= 0 {
		c.wire.ids.Add(1)
		if c.wire.edit != nil {
			frame = slices.Clone(frame)
			c.wire.edit(frame[i:])
		}
		if c.wire.mute.Swap(false) {
			c.muted.Store(true)
			c.wire.last.Store(c)
		}
	} else if bytes.Contains(frame, []byte(proto.CodeIncr.String())) {
		c.wire.bare.Add(1)
	}
	return c.Conn.Write(frame)
}

func (c *idConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if !c.muted.Load() {
			return n, err
		} else if err != nil {
			return 0, err
		}
	}
}

func openCounters(t *testing.T, client *clientlib.Client) *clientlib.Table {
	t.Helper()
	table, err := client.OpenTable(testcluster.Context(t), "counters")
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func wantIncr(t *testing.T, table *clientlib.Table, key string, want int64) {
	t.Helper()
	if n, err := table.Incr(testcluster.Context(t), []byte(key), nil, 1); err != nil || n != want {
		t.Fatalf("incr of %s: %d, %v; want %d", key, n, err, want)
	}
}

// awaitWriteIDs waits until the replica accepts IDs: it may learn the cluster version late.
func awaitWriteIDs(t *testing.T, table *clientlib.Table, wire *idWire) {
	t.Helper()
	testenv.Eventually(t, "a write keeps its ID", func() bool {
		before := wire.bare.Load()
		if _, err := table.Incr(testcluster.Context(t), []byte("warm"), nil, 1); err != nil {
			t.Fatal(err)
		}
		return wire.bare.Load() == before
	})
}

var counterTable = []onebox.Table{{Name: "counters", Partitions: 1, Replicas: 3}}

func TestIncrIsExecutedOnceAcrossFailover(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	c := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 3, Tables: counterTable})
	wire := &idWire{}
	table := openCounters(t, c.ConnectWith(clientlib.Options{Dial: wire.dial, Timeout: testcluster.Timeout}))
	observer := openCounters(t, c.Connect())
	awaitWriteIDs(t, table, wire)
	loseReply := func(key string, fault func()) {
		wire.mute.Store(true)
		incr := table.Async().Incr([]byte(key), nil, 1)
		testenv.Eventually(t, "the first attempt is executed", func() bool {
			v, _ := observer.Get(testcluster.Context(t), []byte(key), nil) // an error only delays
			return v != nil
		})
		wantIncr(t, observer, key, 2)
		fault()
		if n, err := incr.Wait(testcluster.Context(t)); err != nil || n != 1 {
			t.Errorf("%s: the repeat returned %d, %v; want the original result", key, n, err)
		}
		wantIncr(t, table, key, 3)
	}
	loseReply("broken connection", func() { _ = wire.last.Load().Close() }) // the client may have closed it
	primary := c.Members("counters")[0][0]
	loseReply("killed primary", func() { c.Must(c.Kill(primary.Name)) })
}

func TestReceiptsOnSecuredCluster(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 1, Logins: true, Tables: counterTable})
	const password = "a long enough password"
	ctx, a := testcluster.Context(t), admin.New(c.Connect())
	connect := func(user string, wire *idWire) (table *clientlib.Table) {
		client := c.ConnectWith(clientlib.Options{Dial: wire.dial, User: user, Password: password})
		testenv.Succeeds(t, "the replica knows "+user, func() (err error) {
			if table, err = client.OpenTable(ctx, "counters"); err == nil {
				_, err = table.Get(ctx, []byte("warm"), nil)
			}
			return err
		})
		return table
	}
	for _, user := range []string{"ann", "bob"} {
		c.Must(errors.Join(a.SetPassword(ctx, user, password),
			a.Grant(ctx, admin.Grant{To: user, On: "counters", Rights: []string{"read", "write"}})))
	}
	plain := &idWire{}
	awaitWriteIDs(t, connect("ann", plain), plain)

	t.Run("a receipt belongs to its user", func(t *testing.T) {
		same := &idWire{edit: func(id []byte) { binary.BigEndian.PutUint64(id[idClientAt:], 42) }}
		wantIncr(t, connect("ann", same), "n", 1)
		wantIncr(t, connect("ann", same), "n", 1)
		wantIncr(t, connect("bob", same), "n", 2)
	})
	t.Run("a write with a wrong time is executed without its ID", func(t *testing.T) {
		ahead := &idWire{edit: func(id []byte) {
			issued := id[idIssuedAt:]
			binary.BigEndian.PutUint64(issued, binary.BigEndian.Uint64(issued)+uint64(time.Hour.Microseconds()))
		}}
		wantIncr(t, connect("ann", ahead), "m", 1)
		if ahead.ids.Load() == 0 || ahead.bare.Load() == 0 {
			t.Errorf("%d attempts had an ID, %d had none", ahead.ids.Load(), ahead.bare.Load())
		}
	})
}
