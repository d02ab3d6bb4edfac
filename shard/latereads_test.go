package shard

import (
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest/fixture"
)

// A lane's result is discarded if the replica is no longer primary when it returns: the next
// primary may have acknowledged writes since.
func TestReadsThatComeBackTooLate(t *testing.T) {
	t.Parallel()
	keys := proto.MultiGetRequest{HashKey: []byte("k")}
	keys.SortKeys.AddBlob(nil)
	for _, leads := range []bool{true, false} {
		cold := false
		s := newSolo(t, disk.NewMem(1), "/log")
		p := s.open(solo1, newColdStore(func([]byte) bool { return cold }, false))
		s.put("k", "v")
		s.finish()
		var reads []int32
		s.turn(func() {
			p.settle()
			cold = true
			reads = append(reads, s.request(proto.CodeGet, solo1, fixture.KeyArgs("k", "")),
				s.request(proto.CodeTTL, solo1, fixture.KeyArgs("k", "")),
				s.request(proto.CodeSortkeyCount, solo1, func(b []byte) []byte { return proto.AppendBlobArg(b, []byte("k")) }),
				s.request(proto.CodeMultiGet, solo1, (&proto.MultiGetRequest{HashKey: []byte("k"), StartInclusive: true}).AppendArgs),
				s.request(proto.CodeMultiGet, solo1, keys.AppendArgs),
				s.request(proto.CodeGetScanner, solo1, (&proto.GetScannerRequest{
					Start: fixture.RawKey("k", ""), StartInclusive: true, Stop: engine.AppendNextHashKey(nil, []byte("k")),
				}).AppendArgs))
		})
		want := proto.ErrOK
		for _, seq := range reads {
			if r, ok := s.replies[seq]; ok {
				t.Fatalf("request %d has not waited for storage: %s", seq, r.Err)
			}
		}
		if !leads {
			want = proto.ErrInvalidState
			s.turn(func() {
				p.assigned.Restore(2)
				p.assigned.Assign(consensus.Config{Ballot: 2, Primary: proto.NodeID{9}})
				p.assigned.adopt()
			})
		}
		s.finish()
		for _, seq := range reads {
			s.want(seq, want)
		}
	}
}

// A range read that takes longer than it may ends with what it has, and says so.
func TestLongReadsEnd(t *testing.T) {
	t.Parallel()
	for _, limit := range []time.Duration{0, time.Nanosecond} {
		cold := false
		s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.Reads.IterationTime = limit })
		p := s.open(solo1, newColdStore(func([]byte) bool { return cold }, false))
		s.put("k", "v")
		s.finish()
		var read int32
		s.turn(func() {
			p.settle()
			cold = true
			read = s.request(proto.CodeMultiGet, solo1, (&proto.MultiGetRequest{HashKey: []byte("k"), StartInclusive: true}).AppendArgs)
		})
		s.finish()
		want := proto.StorageOK
		if limit > 0 {
			want = proto.StorageIncomplete
		}
		r := s.replies[read]
		var got proto.MultiGetResponse
		if err := got.DecodeResult(r.Body); err != nil || got.Error != want {
			t.Errorf("with a limit of %v: %v, want %v; %v", limit, got.Error, want, err)
		}
	}
}

// A replica that is out of service keeps no scans: their iterators would keep its store from being
// closed.
func TestScansOfAFailedReplicaEnd(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	p := s.open(solo1, mem.New(mem.Options{}))
	s.put("k", "1")
	s.put("l", "2")
	s.finish()
	scan := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, BatchSize: 1}
	s.turn(func() { s.request(proto.CodeGetScanner, solo1, scan.AppendArgs) })
	s.finish()
	waiting := func() (n int) {
		s.do(func() { n = p.scanners.Len() })
		return n
	}
	if n := waiting(); n != 1 {
		t.Fatalf("%d scans wait", n)
	}
	s.turn(func() { p.quarantine("for the test") })
	if n := waiting(); n != 0 {
		t.Errorf("%d scans are left", n)
	}
}
