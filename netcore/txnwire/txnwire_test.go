package txnwire

import (
	"bytes"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

var (
	sampleOps = []Op{
		{Kind: Check, Key: []byte("c"), Check: proto.CheckIntGreater, Value: []byte("7")},
		{Kind: Get, Key: []byte("g")},
		{Kind: Put, Key: []byte("p"), Expire: math.MaxUint32, Value: bytes.Repeat([]byte("v"), 200)},
		{Kind: Delete, Key: []byte("d")},
		{Kind: Incr, Key: []byte("i"), Increment: math.MinInt64},
	}
	sampleRecords = []Record{
		{},
		{Exists: true, Value: []byte{}},
		{Exists: true, Expire: math.MaxUint32, Value: []byte("v")},
	}
)

func encodeOps(ops []Op) (l Ops) {
	for _, op := range ops {
		l = l.Append(&op)
	}
	return l
}

func sampleRequest() Request {
	return Request{If: encodeOps(sampleOps[:1]), Then: encodeOps(sampleOps[1:3]), Else: encodeOps(sampleOps[3:]), Age: time.Second}
}

func sampleReply() []byte {
	reply := Reply{Outcome: Else, Key: []byte("k")}
	for _, r := range sampleRecords {
		reply.Results = reply.Results.Append(r)
	}
	return reply.Append(nil)
}

func opsOf(r *Request) (ops []Op) {
	for _, list := range r.Lists() {
		for op := (Op{}); list.Next(&op); {
			ops = append(ops, op)
		}
	}
	return ops
}

func recordsOf(l Records) (records []Record) {
	for r := (Record{}); l.Next(&r); {
		records = append(records, r)
	}
	return records
}

func TestRequestRoundTrip(t *testing.T) {
	sent := sampleRequest()
	var got Request
	if err := got.DecodeArgs(sent.AppendArgs(nil)); err != nil || !reflect.DeepEqual(got, sent) {
		t.Fatalf("got %v, %v", got, err)
	}
	if ops := opsOf(&got); !reflect.DeepEqual(ops, sampleOps) {
		t.Errorf("got %v", ops)
	}
}

func TestReservationFollowsTheBlob(t *testing.T) {
	sent := sampleRequest()
	plain, _ := proto.DecodeBlobArg(sent.AppendArgs(nil))
	sent.Reservation, sent.Hold = 1<<63+1, time.Second
	var got Request
	if err := got.DecodeArgs(sent.AppendArgs(nil)); err != nil || !reflect.DeepEqual(got, sent) {
		t.Errorf("got %v, %v", got, err)
	}
	// Release 1.6.0 reads the arguments with DecodeBlobArg.
	if blob, err := proto.DecodeBlobArg(sent.AppendArgs(nil)); err != nil || !reflect.DeepEqual(blob, plain) {
		t.Errorf("an earlier release finds %x, %v", blob, err)
	}
}

func TestReplyRoundTrip(t *testing.T) {
	var got Reply
	if err := got.Decode(sampleReply()); err != nil || got.Outcome != Else || string(got.Key) != "k" {
		t.Fatalf("got %v, %v", got, err)
	}
	if records := recordsOf(got.Results); !reflect.DeepEqual(records, sampleRecords) {
		t.Errorf("got %v", records)
	}
}

func TestHomeKeyIsTheFirstKey(t *testing.T) {
	r := sampleRequest()
	for want, r := range map[string]Request{"c": r, "g": {Then: r.Then, Else: r.Else}, "d": {Else: r.Else}, "": {}} {
		if got := r.HomeKey(); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Validation relies on this to tell a malformed list from its end.
func TestTruncatedOpStaysInList(t *testing.T) {
	for _, op := range sampleOps {
		whole := encodeOps([]Op{op})
		for n := range len(whole) {
			if list := whole[:n]; list.Next(&Op{}) || len(list) != n {
				t.Errorf("kind %d: %d of %d bytes leave %d", op.Kind, n, len(whole), len(list))
			}
		}
	}
}

func TestDamagedInputDoesNotPanic(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	damage := func(b []byte) []byte {
		for range rnd.IntN(4) {
			b[rnd.IntN(len(b))] = byte(rnd.Uint32())
		}
		if rnd.IntN(2) == 0 {
			b = b[:rnd.IntN(len(b))]
		}
		return b
	}
	for range 20_000 {
		r := sampleRequest()
		opsOf(&Request{If: damage(encodeOps(sampleOps))})
		if r.DecodeArgs(damage(r.AppendArgs(nil))) == nil {
			opsOf(&r)
		}
		if reply := (Reply{}); reply.Decode(damage(sampleReply())) == nil {
			recordsOf(reply.Results)
		}
	}
}
