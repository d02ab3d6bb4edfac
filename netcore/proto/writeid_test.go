package proto

import (
	"bytes"
	"testing"
)

func TestWriteID(t *testing.T) {
	valid := WriteID{Client: 1 << 63, Seq: 9, Issued: 1e15, Acked: 3, After: 8, Repeat: true}
	args := AppendBlobArg(nil, valid.Append(nil)) // a key that looks like an ID stays a key
	for _, tc := range []struct {
		id     WriteID
		reject ErrCode
	}{
		{WriteID{}, ErrOK},
		{valid, ErrOK},
		{WriteID{Client: 1, Seq: 2, Issued: 1, After: 1, InOrder: true}, ErrOK},
		{WriteID{Client: 1, Seq: 1, Issued: 1, Acked: 1}, ErrInvalidParameters},
		{WriteID{Client: 1, Seq: 1, Issued: 1, After: 1}, ErrInvalidParameters},
		{WriteID{Client: 1, Seq: 1}, ErrInvalidParameters},
	} {
		frame, mark := AppendRequest(nil, CodeRemove, GPID{App: 1}, 1, 0, 0)
		frame = FinishRelayed(append(tc.id.Append(frame), args...), mark, "ann")
		var req Request
		if _, _, err := ParseTHFT(frame, 1<<10, &req); err != nil || req.Reject != tc.reject {
			t.Errorf("%+v: %v, %v", tc.id, err, req.Reject)
		} else if tc.reject == ErrOK && (req.ID != tc.id || !bytes.Equal(req.Args, args)) {
			t.Errorf("%+v arrived as %+v with %q", tc.id, req.ID, req.Args)
		}
	}
}
