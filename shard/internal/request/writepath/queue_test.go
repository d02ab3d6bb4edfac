package writepath

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// A queue that never gets empty gives every write its own arguments, and keeps no others for long.
func TestQueueKeepsArguments(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var q Queue
	added, gone, longest := 0, 0, 0
	for range 20_000 {
		if q.Len() < 2 || q.Len() < 50 && rng.IntN(2) == 0 {
			if !q.Add(&session.Call{}, proto.CodeIncr, []byte("arguments of "+strconv.Itoa(added)), 50) {
				t.Fatalf("refused with %d queued", q.Len())
			}
			added++
		} else {
			n := 1 + rng.IntN(q.Len()-1)
			q.Drop(n)
			gone += n
		}
		for i := range q.Len() {
			if got, want := string(q.Args(q.At(i))), "arguments of "+strconv.Itoa(gone+i); got != want {
				t.Fatalf("write %d has %q, want %q", i, got, want)
			}
		}
		longest = max(longest, q.Bytes())
	}
	if most := 50 * 2 * len("arguments of 20000"); added-gone != q.Len() || longest > 2*most {
		t.Errorf("%d added, %d gone, %d left; %d bytes of arguments at most", added, gone, q.Len(), longest)
	}
}

func TestQueueIsBounded(t *testing.T) {
	var q Queue
	large := make([]byte, maxQueueBytes/2)
	for i, tc := range []struct {
		args []byte
		most int
		want bool
	}{{large, 2, true}, {large, 2, true}, {nil, 2, false}, {large, 3, false}, {[]byte("x"), 3, true}} {
		if got := q.Add(&session.Call{}, proto.CodePut, tc.args, tc.most); got != tc.want {
			t.Errorf("write %d is taken: %v, want %v", i, got, tc.want)
		}
	}
	q.Drop(3)
	if q.Len() != 0 || q.Bytes() != 0 {
		t.Errorf("%d writes and %d bytes left", q.Len(), q.Bytes())
	}
	for q.Add(&session.Call{}, proto.CodePut, large[:maxCopiedArgBytes], 1000) {
	}
	if q.Bytes() != maxQueueBytes {
		t.Errorf("ordinary writes fill %d bytes", q.Bytes())
	}
	if !q.Add(&session.Call{}, proto.CodeRedisWrite, make([]byte, maxQueueBytes+1), 1000) {
		t.Error("the first large write is refused")
	}
}
