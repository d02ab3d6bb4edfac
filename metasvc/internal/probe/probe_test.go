package probe

import (
	"context"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pegasus/netcore/proto"
)

// serve answers reads of partitions below 3, refuses 3 and 4, and says nothing about the others; a
// silent server says nothing at all.
func serve(t *testing.T, conn net.Conn, silent bool) {
	defer conn.Close()
	var in []byte
	chunk := make([]byte, 100) // so that frames come in pieces
	for {
		n, err := conn.Read(chunk)
		if err != nil {
			return
		}
		in = append(in, chunk[:n]...)
		for {
			var req proto.Request
			used, _, err := proto.ParseTHFT(in, 1<<20, &req)
			if err != nil {
				t.Error(err)
				return
			}
			if used == 0 {
				break
			}
			if key := req.Hash % 8; key != uint64(req.GPID.Part) {
				t.Errorf("partition %v is asked for a key of %d", req.GPID, key)
			}
			code := proto.ErrOK
			if req.GPID.Part >= 3 {
				code = proto.ErrInvalidState
			}
			to := req.ReplyTo()
			out, mark := proto.AppendReply(nil, &to, code, 0)
			if !silent && req.GPID.Part < 5 {
				if _, err := conn.Write(proto.FinishReply(append(out, proto.TStop), mark)); err != nil && err != io.ErrClosedPipe {
					return
				}
			}
			in = in[used:]
		}
	}
}

func TestRound(t *testing.T) { synctest.Test(t, testRound) }

func testRound(t *testing.T) {
	const one, two, down = "answering", "silent", "down"
	var targets []Target
	var want []bool
	for table := range int32(100) { // more than enough that have no answer
		for i := range int32(8) {
			targets = append(targets, Target{GPID: proto.GPID{App: table, Part: i}, Count: 8, Address: one})
			want = append(want, i < 3)
		}
	}
	for _, address := range []string{"", down, two} {
		targets = append(targets, Target{GPID: proto.GPID{App: 2, Part: 1}, Count: 8, Address: address})
		want = append(want, false)
	}
	p := Prober{Dial: func(_ context.Context, address string) (net.Conn, error) {
		if address == down {
			return nil, syscall.ECONNREFUSED
		}
		client, server := net.Pipe()
		go serve(t, server, address == two)
		return client, nil
	}}
	began := time.Now()
	for range 2 {
		for i, got := range p.Round(t.Context(), targets) {
			if got == Answered != want[i] {
				t.Errorf("%+v answered: %v", targets[i], got)
			}
		}
	}
	if took := time.Since(began); took != 2*Timeout {
		t.Errorf("gave up after %v", took)
	}
}
