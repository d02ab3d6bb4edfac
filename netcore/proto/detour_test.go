package proto

import (
	"encoding/binary"
	"testing"
)

func TestDetourRoundTrip(t *testing.T) {
	target := NodeID{1, 2, 15: 3}
	for _, user := range []string{"", "ann"} {
		frame, mark := AppendRequest([]byte("earlier"), CodePut, GPID{App: 1, Part: 2}, 3, 4, 5)
		frame = FinishDetour(append(frame, "args"...), mark, user, target)[mark:]
		var req Request
		n, _, err := ParseTHFT(frame, len(frame), &req)
		if err != nil || n != len(frame) || !req.Relayed || req.Target == nil || *req.Target != target ||
			req.Code != CodePut || string(req.User) != user || string(req.Args) != "args" {
			t.Errorf("%d of %d bytes, %v: %+v", n, len(frame), err, req)
		}
		for body := range len(target) {
			binary.BigEndian.PutUint32(frame[16:], uint32(body))
			if _, _, err := ParseTHFT(frame, len(frame), &req); err == nil {
				t.Errorf("a body of %d bytes has no room for the target, and is accepted", body)
			}
		}
	}
}
