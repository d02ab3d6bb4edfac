package split

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
)

// holdRequest starts a proxy to a meta server. When match first accepts a request, the proxy closes
// held and delays all requests until release is called.
func holdRequest(t *testing.T, meta string, match func(request []byte) bool) (addr string, held <-chan struct{}, release func()) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	matched, released := make(chan struct{}), make(chan struct{})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(func() { release(); listener.Close() })
	var mu sync.Mutex
	var done bool
	forward := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", meta)
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }()
		for buf := make([]byte, 1<<16); err == nil; {
			var n int
			if n, err = client.Read(buf); err != nil {
				return
			}
			mu.Lock()
			if !done && match(buf[:n]) {
				done = true
				close(matched)
				<-released
			}
			mu.Unlock()
			_, err = server.Write(buf[:n])
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	return listener.Addr().String(), matched, release
}

// A merge is held at one of its steps while the table is split and written. It then completes, or
// leaves the table as it is; no record is lost either way.
func TestMergeThatMeetsASplitLosesNothing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		step       proto.ReplaceStep // that is held; none: the second query of the table
		split      string
		writable   bool // at that step
		partitions int  // in the end
	}{
		{"during the copy", "", "--wait", true, 1},
		{"before writes are blocked", proto.ReplaceBlock, "--wait", true, 1},
		{"still running at the exchange", proto.ReplaceExchange, "", false, 1},
		{"twice", proto.ReplaceBlock, "--to 8 --wait", true, 8},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := fixture.Start(t, onebox.Options{Steady: true, Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}}})
			table, want := fixture.OpenTemp(t, w, testcluster.Timeout), map[string]string{}
			write := func(first int, value string) {
				for i := first; i < first+20; i++ {
					if err := table.Set(t.Context(), fmt.Append(nil, i), []byte("s"), []byte(value)); err != nil {
						t.Fatal(err)
					}
					want[fmt.Sprint(i, "/s")] = value
				}
			}
			write(0, "before")
			queries := 0
			proxy, held, release := holdRequest(t, w.Cluster.Metas()[0], func(request []byte) bool {
				if c.step != "" {
					return isStep(request, c.step)
				}
				if bytes.Contains(request, []byte(proto.CodeCMQueryPartitionConfigByIndex.String())) && bytes.Contains(request, []byte("\x04temp")) {
					queries++
				}
				return queries == 2
			})
			var out string
			var err error
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				out, err = w.Try(t, "pegasus-shell -c "+proxy+" --timeout 5m merge temp --to 1 --yes")
			}()
			select {
			case <-held:
			case <-ended:
				t.Fatalf("the merge ended before the step: %v\n%s", err, out)
			}
			w.Script(t, "split", "pegasus-shell split temp --yes "+c.split)
			if c.writable {
				write(10, "after")
			}
			release()
			<-ended
			if (err == nil) != (c.partitions == 1) {
				t.Errorf("the merge ended with error %v:\n%s", err, out)
			}
			if got := fixture.Contents(t, w, "temp"); !maps.Equal(got, want) {
				t.Errorf("the table has %v, want %v", got, want)
			}
			if n := fixture.OpenTemp(t, w, testcluster.Timeout).Partitions(); n != c.partitions {
				t.Errorf("%d partitions, want %d", n, c.partitions)
			}
			if out := w.Script(t, "ls", "pegasus-shell ls; pegasus-shell -t temp get_app_envs"); strings.Contains(out, "temp_merg") || strings.Contains(out, proto.EnvBlock) {
				t.Errorf("left behind:\n%s", out)
			}
		})
	}
}
