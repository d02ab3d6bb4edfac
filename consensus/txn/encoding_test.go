package txn

import (
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

var (
	sampleID      = ID{math.MaxUint64, 7}
	sampleLocks   = []Lock{{Hash: 4, Write: true}, {Hash: math.MaxUint64}}
	sampleRequest = Request{
		Kind: KindLock, ID: sampleID, Hash: 3, Timestamp: -1, Count: 8, Home: 5, Locks: sampleLocks, Wait: time.Minute,
		Age: time.Second, Token: 9, Payload: []byte("reads"), Prepared: true,
		Guard: true, Lifetime: time.Hour, Reservation: Reservation{11, time.Second},
	}
	sampleResponse = Response{Status: Refused, Err: proto.ErrBusy, Count: 8, Timestamp: 1 << 60, Token: 9, Result: []byte("result")}
	sampleIntent   = append(encodeIntentHeader(sampleID, 5, sampleLocks), "effects"...)
	sampleDecision = encodeDecision(sampleID, []Range{{0, 4}, {300, 512}})
)

func expect(t *testing.T, got any, err error, want any) {
	t.Helper()
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestEncodingsRoundTrip(t *testing.T) {
	var request Request
	expect(t, &request, request.Decode(sampleRequest.Append(nil)), &sampleRequest)
	var response Response
	expect(t, &response, response.Decode(sampleResponse.Append(nil)), &sampleResponse)
	r, err := decodeRecord(sampleIntent)
	expect(t, r, err, storedRecord{mark: markIntent, id: sampleID, home: 5, locks: sampleLocks, effects: []byte("effects")})
	r, err = decodeRecord(sampleDecision)
	expect(t, r, err, storedRecord{mark: markDecision, id: sampleID, participants: []Range{{0, 4}, {300, 512}}})
}

func TestNarrowedIntentKeepsTheLockOfTheWholePartition(t *testing.T) {
	intent := encodeIntentHeader(sampleID, 5, []Lock{WholePartition})
	narrowed, err := Narrow(intent, func(uint64) bool { return false }, func([]byte) []byte { return nil })
	expect(t, narrowed, err, intent)
}

// A cut before the opaque end of an encoding is an error, and no damage causes a panic.
func TestTruncatedEncodingsFailAndDamageCausesNoPanic(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	record := func(b []byte) error {
		_, err := decodeRecord(b)
		return err
	}
	for _, c := range []struct {
		whole  []byte
		opaque string
		decode func([]byte) error
	}{
		{sampleRequest.Append(nil), "reads", new(Request).Decode},
		{sampleResponse.Append(nil), "result", new(Response).Decode},
		{sampleIntent, "effects", record},
		{sampleDecision, "", record},
	} {
		for n := range len(c.whole) - len(c.opaque) {
			if c.decode(c.whole[:n]) == nil {
				t.Errorf("%d bytes of %x decode", n, c.whole)
			}
		}
		for range 2000 {
			b := slices.Clone(c.whole[:1+rng.IntN(len(c.whole))])
			b[rng.IntN(len(b))] = byte(rng.Uint32())
			_ = c.decode(b)
		}
	}
}

func TestReadRecords(t *testing.T) {
	stored := map[uint32][]byte{}
	read := func() ([]Record, error) { return ReadRecords(func(slot uint32) []byte { return stored[slot] }) }
	list, err := read()
	expect(t, list, err, []Record(nil))
	stored[directorySlot], stored[minSlots] = Directory(minSlots).Content, sampleIntent
	list, err = read()
	expect(t, list, err, []Record{Directory(minSlots), {minSlots, sampleIntent}})
	for _, bad := range []Record{{1, []byte("?")}, Directory(maxSlots), {directorySlot, []byte{1}}} {
		stored = map[uint32][]byte{directorySlot: Directory(1).Content}
		stored[bad.Slot] = bad.Content
		if _, err := read(); err == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}
