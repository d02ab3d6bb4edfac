package core

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/metasvc/internal/journal"
	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv/heldport"
)

// TestScaleOfDaemon has a real meta server, with a third of a core, take in the servers of the
// simulated cluster, which are played over loopback. All must be in at the same time, and stay.
func TestScaleOfDaemon(t *testing.T) {
	const patience, stay = 2 * time.Minute, 10 * time.Second
	servers, partitions := scale(t)
	s := newScaleSim(t, servers, partitions, 100)
	hellos := s.hellos()
	s.measure()
	address, pid := startDaemon(t, s.c.st.AppendSnapshot(nil))

	ctx, end := context.WithTimeout(t.Context(), patience)
	var running sync.WaitGroup
	defer running.Wait()
	defer end()
	running.Go(func() { throttle(ctx, t, pid) })
	crowd := &crowd{address: address, all: int64(servers), whole: make(chan struct{}, 1)}
	began, before := time.Now(), processTime(t, pid)
	for i, x := range s.servers {
		hello := peerFrame(proto.PeerHello, hellos[x.id])
		running.Go(func() { crowd.play(ctx, x, hello, time.Duration(int64(i)*helloPause/int64(servers))) })
	}
	for whole := false; !whole; {
		select {
		case <-crowd.whole:
			whole = true
		case <-time.After(5 * time.Second):
			t.Logf("%d servers are in after %d hellos; the daemon has had %.2f s", crowd.in.Load(), crowd.hellos.Load(), (processTime(t, pid) - before).Seconds())
		case <-ctx.Done():
			t.Fatalf("not all servers are in after %v", patience)
		}
	}
	t.Logf("all servers are in after %.1f s and %d hellos; the daemon has had %.2f s of processor time",
		time.Since(began).Seconds(), crowd.hellos.Load(), (processTime(t, pid) - before).Seconds())
	said, before := crowd.hellos.Load(), processTime(t, pid)
	pause(ctx, stay)
	t.Logf("in the next %v it takes %.2f s", stay, (processTime(t, pid) - before).Seconds())
	if again := crowd.hellos.Load() - said; again > 0 || crowd.in.Load() < crowd.all {
		t.Errorf("%d servers have stayed; %d had to say Hello again", crowd.in.Load(), again)
	}
}

// startDaemon starts a meta server that is a group by itself and has a state, and waits until it
// leads. It is that of PEGASUS_BIN, if that is set.
func startDaemon(t *testing.T, snapshot []byte) (address string, pid int) {
	dir, address, raft := t.TempDir(), heldport.Address(t), heldport.Address(t)
	program, data, config := filepath.Join(os.Getenv("PEGASUS_BIN"), "pegasus-meta"), filepath.Join(dir, "data"), filepath.Join(dir, "meta.toml")
	if os.Getenv("PEGASUS_BIN") == "" {
		program = filepath.Join(dir, "pegasus-meta")
		if out, err := exec.Command("go", "build", "-o", program, "../pegasus-meta").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	if err := journal.Restore(journal.Config{Dir: data, Self: address, Members: []journal.Member{{ID: address, Address: raft}}}, snapshot); err != nil {
		t.Fatal(err)
	}
	// Without probes: nothing listens at the addresses of the played servers.
	text := fmt.Sprintf("[node]\nlisten = %q\ndata_dir = %q\n[[peers]]\naddress = %[1]q\nraft = %[3]q\n[cluster]\nprobe_interval = \"0s\"\n", address, data, raft)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	logs, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	cmd := exec.Command(program, "--config", config)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "GOMAXPROCS=1"), w, w
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended by itself
		_ = cmd.Wait()
		logs.Close()
	})
	var said strings.Builder
	for lines := bufio.NewScanner(logs); lines.Scan(); {
		fmt.Fprintln(&said, lines.Text())
		if strings.Contains(lines.Text(), "became the meta leader") {
			go func() {
				for lines.Scan() { // or it would wait for its log
				}
			}()
			return address, cmd.Process.Pid
		}
	}
	t.Fatalf("the daemon has ended:\n%s", &said)
	return "", 0
}

// throttle stops a process for the rest of each period in which it has had its share, as the quota
// of a container does. What it takes beyond that is taken off the next one.
func throttle(ctx context.Context, t *testing.T, pid int) {
	const share, period = 3, 100 * time.Millisecond
	for allowed := processTime(t, pid); ctx.Err() == nil; {
		end := time.Now().Add(period)
		allowed = min(allowed, processTime(t, pid)) + period/share
		for time.Now().Before(end) && ctx.Err() == nil {
			if left := allowed - processTime(t, pid); left > 0 {
				pause(ctx, max(left, time.Millisecond))
				continue
			}
			_ = syscall.Kill(pid, syscall.SIGSTOP) // if it has ended, the servers notice
			pause(ctx, time.Until(end))
			_ = syscall.Kill(pid, syscall.SIGCONT)
		}
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// processTime is the processor time of another process.
func processTime(t *testing.T, pid int) time.Duration {
	const scheduled = 2 // see clock_getcpuclockid(3)
	var ts unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|scheduled), &ts); err != nil {
		t.Error(err)
	}
	return time.Duration(ts.Nano())
}

// crowd are the played servers.
type crowd struct {
	address    string
	all        int64
	in, hellos atomic.Int64
	whole      chan struct{} // told when all are in
}

func peerFrame(kind proto.PeerKind, msg any) []byte {
	b, mark := proto.AppendPeerFrame(nil, kind, 0, 1)
	return proto.FinishPeerFrame(proto.Marshal(b, msg), mark)
}

// play has a server come again and again, as shard/internal/network/metalink does.
func (c *crowd) play(ctx context.Context, x *simServer, hello []byte, first time.Duration) {
	for pause(ctx, first); ctx.Err() == nil; pause(ctx, time.Duration(helloPause)) {
		if conn, err := net.DialTimeout("tcp", c.address, time.Duration(helloPatience)); err == nil {
			c.session(ctx, x, conn, hello)
			conn.Close()
		}
	}
}

// session lasts until the leader refuses something, or is silent for too long.
func (c *crowd) session(ctx context.Context, x *simServer, conn net.Conn, hello []byte) {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c.hellos.Add(1)
	frames := &frameReader{conn: conn}
	var ack proto.NodeHelloAck
	x.tries++
	if !frames.exchange(hello, helloPatience<<min(x.tries-1, patienceGrows), proto.PeerHelloAck, &ack) || ack.Err != proto.ErrOK {
		return
	}
	x.tries, x.teller, frames.revision = 0, loadreport.DeltaEncoder{}, ack.Revision
	defer c.in.Add(-1)
	if c.in.Add(1) == c.all {
		select {
		case c.whole <- struct{}{}:
		default:
		}
	}
	for beat := int64(0); ctx.Err() == nil; beat++ {
		var out []byte
		if beat%(statusPeriod/beaconPeriod) == 0 {
			status := *x.status
			x.teller.Encode(&status)
			out = peerFrame(proto.PeerStatus, &status)
		}
		out = append(out, peerFrame(proto.PeerBeacon, &proto.NodeBeacon{Node: x.id, Incarnation: 1, Revision: frames.revision})...)
		var ack proto.NodeBeaconAck
		sent := time.Now()
		if !frames.exchange(out, helloPatience, proto.PeerBeaconAck, &ack) || ack.Err != proto.ErrOK {
			return
		}
		pause(ctx, time.Duration(beaconPeriod)-time.Since(sent))
	}
}

type frameReader struct {
	conn     net.Conn
	in       []byte
	revision int64 // the newest that the leader has sent
}

// exchange writes frames and waits for one of a kind.
func (r *frameReader) exchange(out []byte, patience int64, kind proto.PeerKind, answer any) bool {
	_ = r.conn.SetDeadline(time.Now().Add(time.Duration(patience))) // else the write fails too
	if _, err := r.conn.Write(out); err != nil {
		return false
	}
	for {
		var f proto.PeerFrame
		n, need, err := proto.ParsePeer(r.in, 16<<20, &f)
		r.in = r.in[n:]
		switch {
		case err != nil:
			return false
		case n == 0:
			r.in = slices.Grow(r.in, max(need-len(r.in), 256))
			if n, err = r.conn.Read(r.in[len(r.in):cap(r.in)]); err != nil {
				return false
			}
			r.in = r.in[:len(r.in)+n]
		case f.Kind == kind:
			return proto.Unmarshal(f.Body, answer) == nil
		case f.Kind == proto.PeerAssign:
			var m proto.Assignments
			if proto.Unmarshal(f.Body, &m) != nil {
				return false
			}
			r.revision = max(r.revision, m.Revision)
		}
	}
}
