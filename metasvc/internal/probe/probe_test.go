package probe

import (
	"io"
	"net"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv/heldport"
)

// server answers reads of partitions below 3, refuses 3 and 4, and says nothing about the others; a
// silent one says nothing at all.
func server(t *testing.T, silent bool) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go serve(t, conn, silent)
		}
	}()
	return l.Addr().String()
}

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

func TestRound(t *testing.T) {
	one, two := server(t, false), server(t, true)
	var targets []Target
	var want []bool
	for table := range int32(100) { // more than enough that have no answer
		for i := range int32(8) {
			targets = append(targets, Target{GPID: proto.GPID{App: table, Part: i}, Count: 8, Address: one})
			want = append(want, i < 3)
		}
	}
	for _, address := range []string{"", heldport.Address(t), two} {
		targets = append(targets, Target{GPID: proto.GPID{App: 2, Part: 1}, Count: 8, Address: address})
		want = append(want, false)
	}
	var p Prober
	began := time.Now()
	for range 2 {
		for i, got := range p.Round(t.Context(), targets) {
			if got == Answered != want[i] {
				t.Errorf("%+v answered: %v", targets[i], got)
			}
		}
	}
	if took := time.Since(began); took < 2*Timeout {
		t.Errorf("gave up after %v", took)
	}
}
