package proto

import (
	"math"
	"testing"
)

func TestClosingNoticeIsALateReplyToOlderClients(t *testing.T) {
	want := ClosingNotice{LastRead: 77}
	frame := want.Append(nil)
	var r Reply
	if n, _, err := ParseReply(frame, len(frame), &r); err != nil || n != len(frame) {
		t.Fatalf("parsed %d of %d bytes: %v", n, len(frame), err)
	}
	if r.Seq != -1 || r.Code() != ErrTimeout {
		t.Errorf("the notice is %v for request %d, want ERR_TIMEOUT for request -1", r.Code(), r.Seq)
	}
	if got, ok := r.ClosingNotice(); !ok || got != want {
		t.Errorf("got %v, %v, want %v", got, ok, want)
	}
	if string(r.Name) != CodeGet.String()+"_ACK" {
		t.Errorf("the notice has the name %s, which the Python client does not know", r.Name)
	}
	for _, ordinary := range []Reply{
		{Err: []byte("ERR_OK"), Name: r.Name, Seq: -1, Body: r.Body},
		{Err: r.Err, Name: r.Name, Seq: -1},
	} {
		if _, ok := ordinary.ClosingNotice(); ok {
			t.Errorf("an ordinary %s for request -1 counts as a notice", ordinary.Err)
		}
	}
}

func TestClosingNoticeSeparatesUnreadRequests(t *testing.T) {
	const top = math.MaxInt32
	for _, c := range []struct {
		lastRead, seq, newest int32
		unread                bool
	}{
		{0, 1, 1, true},
		{5, 4, 7, false},
		{5, 5, 7, false},
		{5, 6, 7, true},
		{5, 7, 7, true},
		{5, 4, 5, false},
		{top - 1, top - 2, 2, false},
		{top - 1, 1, 2, true},
		{1, top, 2, false},
		{top, math.MinInt32, math.MinInt32 + 1, true},
	} {
		if got := (ClosingNotice{c.lastRead}).Unread(c.seq, c.newest); got != c.unread {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
